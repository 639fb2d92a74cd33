// Package joinpage is the stored format of a paged SQL join. Its operator is in package pagedjoin.
//
// Each join key has a [Head]. A side with few rows is part of the head, and a larger one is divided into pages, which are
// entries of their own. The value of an entry is a string, so a row is read without copying it.
package joinpage

import (
	"cmp"
	"encoding/binary"
	"errors"

	"github.com/millrace/millrace/model"
)

// State is the name of the state within its transform.
const State = "join pages"

// A Key identifies an entry. All entries of a join key are adjacent in stored order, and the head is the first.
type Key struct {
	JoinKey string
	// Entry is 0 for the head.
	Entry uint32
}

// KeyOfPage returns the key of a page of a side.
func KeyOfPage(joinKey string, side, page int) Key {
	return Key{JoinKey: joinKey, Entry: uint32(1 + 2*page + side)}
}

// Side returns the side of a page.
func (k Key) Side() int { return int(k.Entry-1) % 2 }

// A Pane identifies an emitted pane of a join key. The zero value is earlier than all panes.
type Pane struct {
	// Number is the index of the pane plus one.
	Number int64
	At     model.Timestamp
}

// A Head describes a join key that has rows.
type Head struct {
	Latest Pane
	Sides  [2]Side
	// Deviations is sorted by [CompareDeviations]. Only a converted key can have any.
	Deviations []Deviation
}

// A Deviation is a result that was emitted in another pane than the one that follows from the panes of its rows.
type Deviation struct {
	Left, Right      string
	Derived, Emitted Pane
}

// CompareDeviations orders deviations by their results and derived panes.
func CompareDeviations(a, b Deviation) int {
	return cmp.Or(cmp.Compare(a.Left, b.Left), cmp.Compare(a.Right, b.Right), cmp.Compare(a.Derived.Number, b.Derived.Number))
}

// A Side describes the rows of one input.
type Side struct {
	// Rows counts the rows, and Bytes is the sum of their [Row.Size].
	Rows, Bytes int
	// Pages is at least 1. A single page is Inline and has no entry, and so is the last page of a list.
	Pages  int
	Inline string
	// IsList is set if the rows are in the order of their arrival, and not placed by their hashes. Their copies then have no
	// valid numbers.
	IsList bool
}

// IsInline reports whether a page is part of the head.
func (s *Side) IsInline(page int) bool { return s.Pages == 1 || s.IsList && page == s.Pages-1 }

// listMark precedes the number of pages of a list. It is not a valid number of pages.
const listMark = 0

// A Row is an element of a page.
type Row struct {
	Value string
	// Copy numbers the rows with equal values, from 0. Copy 0 has the number of the others in FurtherCopies.
	Copy, FurtherCopies int
	// Matches is the number of partners, if the join has a condition and the row may have a result without a partner.
	Matches int
	// Pane is that in which the row has arrived, or in which it has last become a result without a partner.
	Pane Pane
}

// Size is about the encoded size of the row. It depends only on the value.
func (r *Row) Size() int {
	const otherFields = 14
	return len(r.Value) + otherFields
}

// ErrCorrupt reports an entry that cannot be decoded, or that contradicts its head.
var ErrCorrupt = errors.New("the stored rows of a join are corrupt; restore an earlier checkpoint")

// Append appends the encoding of h.
func (h *Head) Append(dst []byte) []byte {
	dst = appendPane(dst, h.Latest)
	for i := range h.Sides {
		side := &h.Sides[i]
		dst = appendInt(dst, side.Rows)
		dst = appendInt(dst, side.Bytes)
		if side.IsList {
			dst = appendInt(dst, listMark)
		}
		dst = appendInt(dst, side.Pages)
		dst = appendString(dst, side.Inline)
	}
	for _, d := range h.Deviations {
		dst = appendString(dst, d.Left)
		dst = appendString(dst, d.Right)
		dst = appendPane(dst, d.Derived)
		dst = appendPane(dst, d.Emitted)
	}
	return dst
}

// Decode is the inverse of Append.
func (h *Head) Decode(src string) error {
	r := reader{src: src}
	h.Latest = r.pane()
	for i := range h.Sides {
		h.Sides[i] = r.side()
	}
	h.Deviations = nil
	for r.src != "" {
		h.Deviations = append(h.Deviations, Deviation{Left: r.string(), Right: r.string(), Derived: r.pane(), Emitted: r.pane()})
	}
	if r.isCorrupt || h.Sides[0].Pages == 0 || h.Sides[1].Pages == 0 {
		return ErrCorrupt
	}
	return nil
}

// AppendPage appends the encoding of a page with the given rows. Two concatenated pages are a page.
func AppendPage(dst []byte, rows ...Row) []byte {
	for i := range rows {
		r := &rows[i]
		dst = appendString(dst, r.Value)
		dst = appendInt(dst, r.Copy)
		dst = appendInt(dst, r.FurtherCopies)
		dst = appendInt(dst, r.Matches)
		dst = appendPane(dst, r.Pane)
	}
	return dst
}

// AppendRows appends the rows of a page. Their values are substrings of it.
func AppendRows(dst []Row, page string) ([]Row, error) {
	r := reader{src: page}
	for r.src != "" {
		dst = append(dst, Row{Value: r.string(), Copy: r.int(), FurtherCopies: r.int(), Matches: r.int(), Pane: r.pane()})
	}
	if r.isCorrupt {
		return dst, ErrCorrupt
	}
	return dst, nil
}

// HasValue reports whether a row of a page has the given value. It is several times faster than decoding the rows.
func HasValue(page []byte, value string) bool {
	for at := 0; at < len(page); {
		size, n := binary.Uvarint(page[at:])
		if n <= 0 || size > uint64(len(page)-at-n) {
			return false // decoding reports it
		}
		at += n + int(size)
		if string(page[at-int(size):at]) == value {
			return true
		}

		// Four varints follow, and the time of the pane unless the last one is 0.
		first := at
		for varints := 0; varints < 4 && at < len(page); at++ {
			if page[at] < 0x80 {
				varints++
			}
		}
		if at > first && page[at-1] != 0 {
			at += 8
		}
	}
	return false
}

func appendInt(dst []byte, n int) []byte { return binary.AppendUvarint(dst, uint64(n)) }

func appendString(dst []byte, s string) []byte { return append(appendInt(dst, len(s)), s...) }

func appendPane(dst []byte, p Pane) []byte {
	dst = binary.AppendUvarint(dst, uint64(p.Number))
	if p.Number == 0 {
		return dst
	}
	return binary.LittleEndian.AppendUint64(dst, uint64(p.At))
}

// A reader decodes fields in sequence. After an error, it has no more input.
type reader struct {
	src       string
	isCorrupt bool
}

func (r *reader) fail() {
	r.src = ""
	r.isCorrupt = true
}

// int reads a uvarint. Package binary reads only from slices.
func (r *reader) int() int {
	const maxBytes = 9 // for 63 bits
	n := 0
	for i := range min(len(r.src), maxBytes) {
		b := r.src[i]
		n |= int(b&0x7f) << (7 * i)
		if b < 0x80 {
			r.src = r.src[i+1:]
			return n
		}
	}
	r.fail()
	return 0
}

func (r *reader) take(n int) string {
	if n < 0 || n > len(r.src) {
		r.fail()
		return ""
	}
	taken := r.src[:n]
	r.src = r.src[n:]
	return taken
}

func (r *reader) string() string { return r.take(r.int()) }

func (r *reader) side() Side {
	s := Side{Rows: r.int(), Bytes: r.int(), Pages: r.int()}
	if s.Pages == listMark {
		s.IsList = true
		s.Pages = r.int()
	}
	s.Inline = r.string()
	return s
}

func (r *reader) pane() Pane {
	number := r.int()
	if number == 0 {
		return Pane{}
	}
	var at [8]byte
	copy(at[:], r.take(len(at)))
	return Pane{Number: int64(number), At: model.Timestamp(binary.LittleEndian.Uint64(at[:]))}
}
