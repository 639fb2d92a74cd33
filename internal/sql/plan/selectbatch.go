package plan

import (
	"reflect"
	"slices"
	"unsafe"

	stages "github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sql/columnar"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/sql/vector"
)

// This file applies a selection to the element batches of a stream, with the evaluator that queries on files use. The
// selector of select.go takes the rest: retractions, short batches, batches in which a row fails, and selections that call a
// function for each row.
//
// Invariant: both give the same bytes for a row, because rows are keys and stored state.

// minRowsForVectors is the length of a batch below which preparing its vectors costs more than they save.
const minRowsForVectors = 16

// A batchSelection is the description from which each task creates its batchSelector.
type batchSelection struct {
	selection columnar.Selection
	key, row  layout
	interrupt *Interrupt
}

// batchSelection returns the selection of r for element batches, or nil if it has none. The layouts must be complete.
func (r *relation) batchSelection(key, row layout, interrupt *Interrupt) *batchSelection {
	if row.keepsInvalid { // vectors do not distinguish an invalid value from NULL
		return nil
	}
	if r.input.wrapsSelections {
		return nil
	}

	columns := columnar.Columns{}
	for c, column := range r.columns {
		columns[c] = column.ofElements()
	}
	selection := columnar.Selection{
		Columns: columns,
		Where:   slices.Concat(r.where, r.implied),
		Exprs:   slices.Concat(key.exprs, row.exprs),
	}
	if !selection.HasKernels() { // calling a function for each row is faster without vectors
		return nil
	}
	return &batchSelection{selection: selection, key: key, row: row, interrupt: interrupt}
}

// ofElements describes how c is read from a batch of Go values.
func (c compiledColumn) ofElements() columnar.Column {
	column := columnar.Column{Definition: c.pending}
	column.Eval = func(p unsafe.Pointer) value.Value {
		cursor := (*vector.Cursor)(p)
		return c.eval(cursor.Batch.Element(cursor.Row))
	}
	if c.field.Size != 0 {
		column.LoadWords = c.field.loadAll
	}
	return column
}

// A batchSelector applies a selection to the element batches of one task.
type batchSelector struct {
	*batchSelection
	evaluator  *columnar.Evaluator // nil until the first batch, because most streams have none
	in         vector.Batch
	keys, rows vector.Encoder
	recentKeys keyCache
}

// newMapper returns the function of a new batchSelector.
func (s *batchSelection) newMapper() stages.BatchMapper {
	selector := &batchSelector{
		batchSelection: s,
		keys:           vector.Encoder{Types: columnar.TypesOf(s.key.exprs), IsKey: s.key.isKey},
		rows:           vector.Encoder{Types: columnar.TypesOf(s.row.exprs), IsKey: s.row.isKey},
	}
	return selector.apply
}

// apply is the function that newMapper returns.
func (s *batchSelector) apply(values any, n int, results any, from []uint8) (kept int, done bool) {
	if n < minRowsForVectors {
		return 0, false
	}
	if s.evaluator == nil {
		s.evaluator = s.selection.NewEvaluator()
	}

	// The selector repeats a failure for its row, so that the row can be named, skipped or quarantined.
	defer func() {
		if recover() != nil {
			kept, done = 0, false
		}
	}()
	s.interrupt.check()

	elements := reflect.ValueOf(values)
	s.in = vector.Batch{Len: n, Elements: elements.UnsafePointer(), ElementSize: elements.Type().Elem().Size()}
	selected, out := s.evaluator.Evaluate(&s.in)
	if len(selected) == 0 {
		return 0, true
	}
	return s.encode(out, selected, results.([]Pair), from), true
}

// encode sets a pair for each row of a batch that has no NULL in a strict column, and returns their number.
func (s *batchSelector) encode(batch *vector.Batch, selected []int32, pairs []Pair, from []uint8) (n int) {
	keyColumns := len(s.key.exprs)
	keys := s.keys.Encode(batch.Columns[:keyColumns], batch.Len)
	rows := s.rows.Encode(batch.Columns[keyColumns:], batch.Len)

	var shared value.Row
	if s.row.isNotRetained {
		shared = s.rows.CloneAll()
	}
	for i, row := range rows {
		if s.row.isNotRetained {
			row, shared = shared[:len(row)], shared[len(row):]
		}
		suffix := ""
		if s.key.hasStrictNull(batch, i) {
			if s.key.unmatched == "" {
				continue
			}
			suffix = s.key.unmatched
		}

		if s.row.isNotRetained && suffix == "" {
			pairs[n] = Pair{Key: s.recentKeys.copyOf(keys[i]), Value: row}
		} else {
			pairs[n] = copyPair(keys[i], suffix, row)
		}
		from[n] = uint8(selected[i])
		n++
	}
	return n
}

// areWords reports whether reading a value of each expression leaves no reference to its row.
func areWords(exprs ...*expr.Expr) bool {
	return !slices.ContainsFunc(exprs, func(e *expr.Expr) bool { return !e.Type.Kind.IsWord() })
}
