package pagedjoin

import (
	"math/bits"
	"slices"

	"github.com/millrace/millrace/internal/state/joinpage"
	"github.com/millrace/millrace/internal/util/splitmix"
	"github.com/millrace/millrace/model/coder"
)

// A group is the rows of one join key. Its head is decoded between open and close.
//
// A side is a list (list.go) or a linear hash table. The latter gains one page at a time, by splitting the pages in turn, and
// loses one by the inverse. A row's page follows from its hash and the number of pages, so the head needs no directory.
type group struct {
	joinpage.Head
	*scratch
	store *store
	key   string
	hash  uint64

	// pending has added rows of pendingSide that Head and the pages lack. They are stored together, because each write copies
	// a page.
	pending     []joinpage.Row
	pendingSide int
}

// scratch is the memory that all groups of a task share.
type scratch struct {
	rows    []joinpage.Row
	encoded []byte
	hashed  string
	placed  []placedRow
}

// A placedRow is the position of a pending row, and its page.
type placedRow struct{ page, position int }

// pageBytes is the mean size above which a side gains a page. Copying a page costs a fraction of reading it from the spill
// store. The size is not part of the stored format.
const pageBytes = 512

// maxInlineBytes is the size above which even a single row leaves the head, which each change of the other side rewrites.
const maxInlineBytes = 4 * pageBytes

// hashValue is part of the stored format, as is the hash of any key.
var hashValue, _ = coder.HashOf[string]()

// open reads the head of a key that is about to change.
func (g *group) open(key string, hash uint64) {
	g.decode(key, hash, g.store.readForUpdate(hash, joinpage.Key{JoinKey: key}))
}

func (g *group) decode(key string, hash uint64, head string) {
	g.key = key
	g.hash = hash
	if head != "" {
		err := g.Head.Decode(head)
		if err == nil {
			return
		}
		g.store.fail(joinpage.Key{JoinKey: key}, err)
	}
	g.Head = joinpage.Head{Sides: [2]joinpage.Side{{Pages: 1}, {Pages: 1}}}
}

// close writes the head, or removes a key without rows. Pages merge only here, so that replacing a row moves no others.
func (g *group) close() {
	g.storePending()
	for side := range g.Sides {
		for isSparse(&g.Sides[side]) && !g.store.hasFailed() {
			g.merge(side)
		}
	}

	key := joinpage.Key{JoinKey: g.key}
	if g.Sides[0].Rows+g.Sides[1].Rows == 0 {
		g.store.remove(g.hash, key)
		return
	}
	g.encoded = g.Head.Append(g.encoded[:0])
	g.store.write(g.hash, key, g.encoded)
}

// takeEmittedPane returns the pane in which a result was emitted, given the one that follows from its rows. Each deviation
// applies once, because equal results may have different panes.
func (g *group) takeEmittedPane(result Result, derived joinpage.Pane) joinpage.Pane {
	if len(g.Deviations) == 0 {
		return derived
	}
	wanted := joinpage.Deviation{Left: string(result.Key), Right: string(result.Value), Derived: derived}
	i, found := slices.BinarySearchFunc(g.Deviations, wanted, joinpage.CompareDeviations)
	if !found {
		return derived
	}
	emitted := g.Deviations[i].Emitted
	g.Deviations = slices.Delete(g.Deviations, i, i+1)
	return emitted
}

// appendRows appends the rows of a page.
func (g *group) appendRows(dst []joinpage.Row, side, page int) []joinpage.Row {
	return g.decodePage(dst, side, page, g.readPage(side, page))
}

func (g *group) readPage(side, page int) string {
	if g.Sides[side].IsInline(page) {
		return g.Sides[side].Inline
	}
	return g.store.read(g.hash, joinpage.KeyOfPage(g.key, side, page))
}

func (g *group) decodePage(dst []joinpage.Row, side, page int, encoded string) []joinpage.Row {
	dst, err := joinpage.AppendRows(dst, encoded)
	if err != nil {
		g.store.fail(joinpage.KeyOfPage(g.key, side, page), err)
	}
	return dst
}

// setRows replaces the rows of a page.
func (g *group) setRows(side, page int, rows []joinpage.Row) {
	g.encoded = joinpage.AppendPage(g.encoded[:0], rows...)
	g.writePage(side, page)
}

// writePage replaces a page by g.encoded.
func (g *group) writePage(side, page int) {
	if g.Sides[side].IsInline(page) {
		g.Sides[side].Inline = string(g.encoded)
		return
	}
	g.store.write(g.hash, joinpage.KeyOfPage(g.key, side, page), g.encoded)
}

// pageOf returns the page of a row. The copies of a value have different hashes, because there may be millions.
func (g *group) pageOf(side int, value string, copy int) int {
	pages := g.Sides[side].Pages
	if pages == 1 {
		return 0
	}
	g.hashed = value
	hash := splitmix.Hash(hashValue(&g.hashed) + uint64(copy))
	page := int(hash & (1<<bits.Len(uint(pages-1)) - 1))
	if page >= pages {
		return parentOf(page)
	}
	return page
}

// parentOf returns the page from which a page is split.
func parentOf(page int) int { return page &^ (1 << (bits.Len(uint(page)) - 1)) }

// find reads the page of a row into g.rows. The position of a missing row is -1.
func (g *group) find(side int, value string, copy int) (page, position int) {
	page = g.pageOf(side, value, copy)
	g.rows = g.appendRows(g.rows[:0], side, page)
	for i := range g.rows {
		if g.rows[i].Copy == copy && g.rows[i].Value == value {
			return page, i
		}
	}
	return page, -1
}

// remove removes the last copy of a value, and reports whether there was one.
func (g *group) remove(side int, value string) (row joinpage.Row, found bool) {
	g.storePending()
	if g.Sides[side].IsList {
		g.pendingSide = side
		g.hashPending()
	}

	page, position := g.find(side, value, 0)
	if position < 0 {
		return row, false
	}
	if last := g.rows[position].FurtherCopies; last > 0 {
		g.rows[position].FurtherCopies--
		g.setRows(side, page, g.rows)
		page, position = g.find(side, value, last)
	}
	if position < 0 {
		g.store.fail(joinpage.KeyOfPage(g.key, side, page), joinpage.ErrCorrupt)
		return row, false
	}

	row = g.rows[position]
	g.setRows(side, page, slices.Delete(g.rows, position, position+1))
	g.Sides[side].Rows--
	g.Sides[side].Bytes -= row.Size()
	g.store.evictExcess()
	return row, true
}

// split adds a page to a side.
func (g *group) split(side int) {
	s := &g.Sides[side]
	added := s.Pages
	parent := parentOf(added)
	g.rows = g.appendRows(g.rows[:0], side, parent)
	s.Pages++
	s.Inline = ""

	kept := 0
	for i, row := range g.rows {
		if g.pageOf(side, row.Value, row.Copy) == parent {
			g.rows[kept], g.rows[i] = row, g.rows[kept]
			kept++
		}
	}
	g.setRows(side, parent, g.rows[:kept])
	g.setRows(side, added, g.rows[kept:])
}

// isFull reports whether a side needs another page. Wide rows need no more pages than there are rows.
func isFull(s *joinpage.Side) bool {
	if s.Pages == 1 && s.Bytes > maxInlineBytes {
		return true
	}
	return s.Bytes > s.Pages*pageBytes && s.Rows > s.Pages
}

// isSparse reports whether a side has about twice the pages that it needs.
func isSparse(s *joinpage.Side) bool {
	if s.IsList || s.Pages == 1 || s.Pages == 2 && s.Bytes > maxInlineBytes {
		return false
	}
	return 2*s.Bytes <= (s.Pages-1)*pageBytes || 2*s.Rows <= s.Pages
}

// merge is the inverse of split.
func (g *group) merge(side int) {
	s := &g.Sides[side]
	last := s.Pages - 1
	parent := parentOf(last)
	g.rows = g.appendRows(g.rows[:0], side, parent)
	g.rows = g.appendRows(g.rows, side, last)

	g.store.remove(g.hash, joinpage.KeyOfPage(g.key, side, last))
	s.Pages--
	if s.Pages == 1 {
		g.store.remove(g.hash, joinpage.KeyOfPage(g.key, side, parent))
	}
	g.setRows(side, parent, g.rows)
	g.store.evictExcess()
}
