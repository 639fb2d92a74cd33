package foreignkey

import (
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/util/peek"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// packedReferrers holds the left keys of a foreign-key join in one array. It implements [dofn.PackedRows].
//
// Almost every key has at most one row, one result and one cached right key. Its element then holds those directly, so that
// a change follows no pointer. The operator works on current, which load and store convert from and to an element.
type packedReferrers[F comparable, A, B, R any] struct {
	keys  *peek.Array // of packedReferrer
	cell  state.Value[referrer[F, A, B, R]]
	scope state.Scope

	current referrer[F, A, B, R]
	index   *referrerIndex // of current, or nil

	// The slices of current use these arrays while they have at most one element.
	row    [1]referringRow[F, A, R]
	result [1]R
	right  [1]rightRows[F, B]
}

// A packedReferrer is a [referrer]. If large is set, the other fields are unused.
type packedReferrer[F comparable, A, B, R any] struct {
	heard, resultAt             model.Timestamp
	panes                       int64
	hasRow, hasResult, hasRight bool
	row                         reference[F, A]
	result                      R
	rightKey                    F
	rightRows                   []B
	large                       *largeReferrer[F, A, B, R]
}

type largeReferrer[F comparable, A, B, R any] struct {
	state referrer[F, A, B, R]
	index *referrerIndex
}

// load sets current to a key, and reports whether that has state.
func (p *packedReferrers[F, A, B, R]) load(k backend.Entry) (exists bool) {
	key := p.keys.At(int(k)).(*packedReferrer[F, A, B, R])
	if key.large != nil {
		p.current = key.large.state
		p.index = key.large.index
		return true
	}

	p.index = nil
	p.current = referrer[F, A, B, R]{Rows: p.row[:0], Right: p.right[:0], Heard: key.heard, Panes: key.panes}
	if key.hasRow {
		p.result[0] = key.result
		said := resultPane[R]{Rows: p.result[:0], At: key.resultAt, Index: key.panes - 1}
		if key.hasResult {
			said.Rows = p.result[:]
		}
		p.row[0] = referringRow[F, A, R]{Now: key.row, Said: said}
		p.current.Rows = p.row[:]
	}
	if key.hasRight {
		p.right[0] = rightRows[F, B]{Key: key.rightKey, Refers: true, Rows: key.rightRows}
		p.current.Right = p.right[:]
	}
	return key.hasRow || key.hasRight
}

// store is the inverse of load.
func (p *packedReferrers[F, A, B, R]) store(k backend.Entry) {
	key := p.keys.At(int(k)).(*packedReferrer[F, A, B, R])
	s := &p.current
	fits := len(s.Rows) <= 1 && len(s.Right) <= 1
	if fits && len(s.Rows) == 1 {
		said := &s.Rows[0].Said
		fits = len(said.Rows) == 0 || len(said.Rows) == 1 && said.Index == s.Panes-1
	}

	if !fits {
		if key.large == nil { // the slices may use the arrays of p
			s.Rows = slices.Clone(s.Rows)
			s.Right = slices.Clone(s.Right)
			for i := range s.Rows {
				s.Rows[i].Said.Rows = slices.Clone(s.Rows[i].Said.Rows)
			}
			*key = packedReferrer[F, A, B, R]{large: new(largeReferrer[F, A, B, R])}
		}
		*key.large = largeReferrer[F, A, B, R]{*s, p.index}
		return
	}

	*key = packedReferrer[F, A, B, R]{heard: s.Heard, panes: s.Panes, hasRow: len(s.Rows) == 1, hasRight: len(s.Right) == 1}
	if key.hasRow {
		said := &s.Rows[0].Said
		key.row = s.Rows[0].Now
		key.resultAt = said.At
		key.hasResult = len(said.Rows) == 1
		if key.hasResult {
			key.result = said.Rows[0]
		}
	}
	if key.hasRight {
		key.rightKey = s.Right[0].Key
		key.rightRows = s.Right[0].Rows
	}
}

func (p *packedReferrers[F, A, B, R]) New(k backend.Entry) {
	p.keys.Grow(int(k))
	*p.keys.At(int(k)).(*packedReferrer[F, A, B, R]) = packedReferrer[F, A, B, R]{}
}

func (p *packedReferrers[F, A, B, R]) Clear() { p.keys.Clear() }

func (p *packedReferrers[F, A, B, R]) Expiry(k backend.Entry) model.Timestamp {
	if key := p.keys.At(int(k)).(*packedReferrer[F, A, B, R]); key.hasRow || key.hasRight || key.large != nil {
		return model.MaxTimestamp
	}
	return model.MinTimestamp
}

func (p *packedReferrers[F, A, B, R]) Pack(k backend.Entry) {
	p.current = p.cell.Get(p.scope)
	p.index = nil
	p.store(k)
}

func (p *packedReferrers[F, A, B, R]) Unpack(k backend.Entry) model.Timestamp {
	p.load(k)
	p.cell.Set(p.scope, p.current)
	return p.current.Heard
}

func (p *packedReferrers[F, A, B, R]) Prefetch(keys []backend.Entry) int {
	return peek.PrefetchArray(p.keys, keys)
}
