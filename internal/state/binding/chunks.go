package binding

import (
	"cmp"
	"math"
	"reflect"
	"slices"
	"time"
)

// This file lets the engine save a large cell state incrementally: first in chunks, and afterwards only the chunks that
// changed.
//
// Each value in a cell state has a position: its timestamp in an OrderedList, and its index in other kinds of cells.

// A Span is the range of positions [From, To) of values in a cell state.
type Span struct{ From, To int64 }

// AllPositions is the span of all positions.
var AllPositions = Span{math.MinInt64, math.MaxInt64}

// A ChunkRequest asks for one chunk of a cell state to be encoded. The chunk holds the values at the start of Span. The
// encoder advances Span.From past those values, or sets it to Span.To if no values remain.
type ChunkRequest struct {
	Span
	// MaxValues is the approximate maximum number of values in the chunk. If it is 0, only the size is requested
	// ([ChunkRequest.ReportSizeIfRequested]).
	MaxValues int
	// Count is the number of values that were written to the chunk.
	Count int
}

// ReportSizeIfRequested reports whether p asks only for the size of the cell state. If so, it sets p.Count to the given
// number of values and p.To to the given end position.
func (p *ChunkRequest) ReportSizeIfRequested(values int, end int64) bool {
	if p.MaxValues == 0 {
		p.Count, p.To = values, end
	}
	return p.MaxValues == 0
}

// NextIndexRange returns the indexes of the values in the next chunk, given n positions in total, and advances From.
func (p *ChunkRequest) NextIndexRange(n int) (from, to int) {
	end := int(max(0, min(p.To, int64(n))))
	from = int(max(0, min(p.From, int64(end))))
	to = min(end, from+p.MaxValues)
	if p.From = int64(to); to == end {
		p.From = p.To
	}
	return from, to
}

// SupportsChunks reports whether the cell's state can be saved in chunks.
func (s *Spec) SupportsChunks() bool { return s.Kind != KindValue && s.Kind != KindCombining }

// AppendChunk appends the encoding of a chunk of a cell state to dst.
func (s *Spec) AppendChunk(dst []byte, slot CellState, p *ChunkRequest) ([]byte, error) {
	return s.Slots.AppendEncodedState(dst, slot, p)
}

// DecodeChunk decodes one chunk into an existing cell state. A Bag appends the chunk's values. Other kinds of cells
// overwrite the values in the range that the chunk covers.
func (s *Spec) DecodeChunk(src []byte, slot CellState) (rest []byte, err error) {
	return s.decode(src, slot, true)
}

// A ChangeLog records the positions at which a cell state has changed since it was saved. A nil ChangeLog records nothing.
type ChangeLog struct {
	// Kept is set if the saved contents are still valid outside the recorded spans. The zero ChangeLog means that the
	// whole cell state must be saved.
	Kept bool
	// End is the position after the saved values. Values from End onward are new and need not be recorded.
	End          int64
	spans        []Span
	coalescedLen int // number of spans after the last coalesce
}

// Record records a change at position i.
func (l *ChangeLog) Record(i int) {
	if l != nil {
		l.RecordSpan(int64(i), int64(i)+1)
	}
}

// RecordSpan records changes to the positions in [from, to).
func (l *ChangeLog) RecordSpan(from, to int64) {
	if l == nil || !l.Kept || from >= l.End {
		return
	}
	if n := len(l.spans); n > 0 && l.spans[n-1].From <= from && from <= l.spans[n-1].To {
		l.spans[n-1].To = max(l.spans[n-1].To, to)
		return
	}
	if l.spans = append(l.spans, Span{from, to}); len(l.spans) > 2*l.coalescedLen+64 {
		l.coalesce()
	}
}

// Reset invalidates all saved contents, as when the cell state is cleared or its values move.
func (l *ChangeLog) Reset() {
	if l != nil {
		*l = ChangeLog{}
	}
}

// coalesce sorts the spans and merges those that touch.
func (l *ChangeLog) coalesce() {
	slices.SortFunc(l.spans, func(a, b Span) int { return cmp.Compare(a.From, b.From) })
	kept := l.spans[:0]
	for _, s := range l.spans {
		if last := len(kept) - 1; last >= 0 && s.From <= kept[last].To {
			kept[last].To = max(kept[last].To, s.To)
		} else {
			kept = append(kept, s)
		}
	}
	l.spans, l.coalescedLen = kept, len(kept)
}

// DrainSpans returns the spans to save, in order, and restarts the log. The argument is the position after the cell state's
// current values.
func (l *ChangeLog) DrainSpans(end int64) []Span {
	switch {
	case !l.Kept:
		l.spans = []Span{AllPositions}
	case end > l.End:
		l.spans = append(l.spans, Span{l.End, AllPositions.To})
	}
	l.coalesce()
	spans := l.spans
	*l = ChangeLog{Kept: true, End: end}
	return spans
}

// TrackChanges makes the state cells record their changes in logs, which is indexed like [Layout.Specs]. A nil slice disables
// change tracking.
func (f *Frame) TrackChanges(logs []ChangeLog) { f.changeLogs = logs }

// CurrentChangeLog returns the change log of the cell d in the current call, or nil.
func (d *Declaration) CurrentChangeLog(f *Frame) *ChangeLog {
	if f.changeLogs == nil {
		return nil
	}
	return &f.changeLogs[d.index]
}

// ChangeLogForRead is like CurrentChangeLog, for a read that returns values to user code, which might modify them in
// place. It also returns nil if the cell's types rule out such modification.
func (d *Declaration) ChangeLogForRead(f *Frame) *ChangeLog {
	if f.changeLogs == nil || !d.Lends {
		return nil
	}
	return &f.changeLogs[d.index]
}

// HasSharedReferences reports whether a value of type t can be changed through a copy of it.
func HasSharedReferences(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Array:
		return HasSharedReferences(t.Elem())
	case reflect.Struct:
		for i := range t.NumField() {
			if HasSharedReferences(t.Field(i).Type) {
				return t != reflect.TypeFor[time.Time]()
			}
		}
	case reflect.Pointer, reflect.Interface, reflect.Slice, reflect.Map, reflect.Func, reflect.Chan, reflect.UnsafePointer:
		return true
	}
	return false
}
