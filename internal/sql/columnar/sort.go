package columnar

import (
	"iter"

	"github.com/millrace/millrace/internal/sql/spill"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/sql/vector"
)

// A SortSpec describes a sort. Its orders refer to the columns of the input.
type SortSpec struct {
	// Row has the types of the first columns of the input, which are kept. Their bytes break the remaining ties.
	Row []value.Type
	// Group has the columns whose values must only be adjacent, and Order sorts each group.
	Group, Order []value.Order
	// Position, if set, follows Order. It is ascending, and its texts have runs of the digit 0.
	Position *value.Order
	// Limit, if positive, is the number of first rows of each group that are needed.
	Limit int
}

// A Sort orders rows by their sort keys.
type Sort struct {
	SortSpec
	memory *spill.Memory
	shards int
	sorter *spill.Sorter
}

// groupShards is the number of tasks that can merge a sort with groups.
const groupShards = 16

// NewSort returns an empty sort.
func NewSort(m *spill.Memory, spec SortSpec) *Sort {
	shards := 1
	if len(spec.Group) > 0 {
		shards = groupShards
	}
	return &Sort{SortSpec: spec, memory: m, shards: shards, sorter: spill.NewSorter(m, shards, spec.Limit)}
}

// A sortWriter receives the input of one task.
type sortWriter struct {
	*Sort
	writer        *spill.SortWriter
	encoder       vector.Encoder
	key, position []byte
	candidates    []int32
	selected      gatherer
}

// NewSink returns the sink of one task.
func (s *Sort) NewSink() Sink {
	w := &sortWriter{Sort: s, writer: s.sorter.NewWriter(), encoder: vector.Encoder{Types: s.Row}}
	return w.add
}

func (w *sortWriter) add(b *vector.Batch) {
	candidates := w.withinBound(b)
	if len(candidates) == 0 {
		return
	}
	columns := w.selected.columns(b.Columns, candidates, b.Len)
	for i, row := range w.encoder.Encode(columns[:len(w.Row)], len(candidates)) {
		key := appendKeys(w.key[:0], w.Group, columns, i)
		groupLen := len(key)
		w.key = appendKeys(key, w.Order, columns, i)
		if w.Position != nil {
			position := columns[w.Position.Column].At(i)
			w.position = appendShortened(w.position[:0], position.S)
			position.S = value.View(w.position)
			w.key = w.Position.AppendKey(w.key, position)
		}
		w.writer.Add(w.key, groupLen, string(row))
	}
}

func appendKeys(key []byte, order []value.Order, columns []vector.Vector, row int) []byte {
	for i := range order {
		o := &order[i]
		key = o.AppendKey(key, columns[o.Column].At(row))
	}
	return key
}

// appendShortened appends a text in which each run of the digit 0 has two bytes. The results sort like the texts.
func appendShortened(b []byte, s string) []byte {
	const maxRun = 127
	for i := 0; i < len(s); {
		b = append(b, s[i])
		if s[i] != '0' {
			i++
			continue
		}
		run := 0
		for ; i < len(s) && s[i] == '0' && run < maxRun; i++ {
			run++
		}

		// A shorter run sorts last if a larger byte follows it, and otherwise first.
		if i < len(s) && s[i] >= '0' {
			run = 2*maxRun + 1 - run
		}
		b = append(b, byte(run))
	}
	return b
}

// withinBound drops the rows whose first key already puts them beyond the limit, so that they need not be encoded.
func (w *sortWriter) withinBound(b *vector.Batch) []int32 {
	last := value.Row(w.writer.Bound())
	if last == "" || len(w.Order) == 0 || w.Order[0].Column >= len(w.Row) {
		return allRows()[:b.Len]
	}
	first := w.Order[0]
	bound := last.Get(first.Column)
	column := &b.Columns[first.Column]
	w.candidates = w.candidates[:0]

	isWord := !bound.Null && bound.S == "" && !first.Type.Kind.IsFloat()
	if isWord && column.Words != nil && column.Nulls == nil && column.Scale == bound.Aux {
		for row, n := range column.Words {
			if n == bound.N || n < bound.N != first.Desc {
				w.candidates = append(w.candidates, int32(row))
			}
		}
		return w.candidates
	}

	compare := first.Comparer()
	for row := range b.Len {
		if compare(column.At(row), bound) <= 0 {
			w.candidates = append(w.candidates, int32(row))
		}
	}
	return w.candidates
}

// Rows returns the rows of a sort without groups or a limit. It may be used once, after the input has ended.
func (s *Sort) Rows() iter.Seq[value.Row] {
	return func(yield func(value.Row) bool) {
		for r := range s.sorter.Sorted(0) {
			if !yield(value.Row(r.Row())) {
				return
			}
		}
	}
}

// Results produces Rows as the values of pairs.
func (s *Sort) Results() Source {
	return Source{Partitions: 1, NewReader: func(next Sink) func(int) {
		return func(int) {
			out := pairBuffer{next: next}
			for row := range s.Rows() {
				out.add("", row)
			}
			out.flush()
		}
	}}
}
