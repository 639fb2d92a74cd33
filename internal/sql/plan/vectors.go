package plan

import (
	"context"
	"slices"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/columnar"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/spill"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/sql/vector"
	"github.com/millrace/millrace/model"
)

// This file converts between relations and flows of batches.

// runsOnBatches reports whether a stateful operator can be one of package columnar.
func (b *builder) runsOnBatches(m physical.Mode) bool {
	return b.Transient && m.Timing == physical.AtEnd
}

// memory returns the budget that all operators on batches share.
func (b *builder) memory() *spill.Memory {
	shared := b.sharedIn(b.pipeline)
	if shared.memory == nil {
		shared.memory = b.Memory
	}
	if shared.memory == nil {
		shared.memory = spill.NewMemory(0)
	}
	return shared.memory
}

// relationOfVectors returns the relation of a flow whose batches have the given columns.
func relationOfVectors(f flow, columns []*expr.Column) *relation {
	r := newRelation(Input{flow: f})
	for i, c := range columns {
		r.columns[c] = compiledColumn{eval: vector.Column(i), isVector: true, vectorIndex: i}
	}
	return r
}

// results makes a relation whose columns are evaluated on a [Pair] read the pairs that an operator produces. Only a
// selection of rows can skip those that fail, so with on_error = 'skip', batches end after each operator.
func (b *builder) results(r *relation, f flow) {
	if b.skipsFailingRows() {
		r.input = InputOf(b.pairsOf(f, "results"), nil)
	} else {
		r.readFrom(f)
	}
}

// pairsOf returns the pairs in the batches of a flow.
func (b *builder) pairsOf(f flow, name string) model.PCollection[Pair] {
	return b.run(f, name, func(emit func(Pair)) columnar.Sink {
		return func(batch *vector.Batch) {
			for _, pair := range batch.Pairs {
				emit(pair)
			}
		}
	})
}

// readFrom makes a relation whose columns are evaluated on a [Pair] read the pairs of a flow.
func (r *relation) readFrom(f flow) {
	r.input = Input{flow: f}
	for c, column := range r.columns {
		onPair := column.eval
		column.eval = func(p unsafe.Pointer) value.Value {
			cursor := (*vector.Cursor)(p)
			return onPair(unsafe.Pointer(&cursor.Batch.Pairs[cursor.Row]))
		}
		r.columns[c] = column
	}
}

// batchColumns describes the columns of a relation with a flow.
func (r *relation) batchColumns() columnar.Columns {
	columns := columnar.Columns{}
	for c, column := range r.columns {
		columns[c] = columnar.Column{Eval: column.eval, Definition: column.pending, IsVector: column.isVector, Index: column.vectorIndex}
	}
	return columns
}

// vectors applies the pending filters of r, and returns batches with a vector for each expression.
func (b *builder) vectors(r *relation, exprs []*expr.Expr) flow {
	if r.input.flow == nil || b.skipsFailingRows() {
		collector := columnar.NewCollector(columnar.TypesOf(exprs))
		rows := unwindowed(b, b.rows(r, layout{}, layout{exprs: exprs}))
		return flow{{rows: rows, collector: collector, gate: r.input.gate}}.finally(collector.Remainder())
	}
	return r.selectVectors(exprs)
}

// selectVectors is [builder.vectors] for a relation with a flow.
func (r *relation) selectVectors(exprs []*expr.Expr) flow {
	for _, e := range exprs {
		r.eval(e) // reports mistakes
	}
	selection := &columnar.Selection{Columns: r.batchColumns(), Where: r.where, Exprs: exprs, Describe: r.failureDescriber()}
	return r.input.flow.then(selection.Stage)
}

// failureDescriber returns the function that adds a row of a batch to an error.
func (r *relation) failureDescriber() func(error, *vector.Cursor) error {
	describe := r.rowDescriber()
	return func(err error, row *vector.Cursor) error {
		failure := &RowFailure{Err: err, IsOfBatch: true, Row: describe(unsafe.Pointer(row))}
		if row.Batch.Locate != nil {
			position := row.Batch.Locate(row.Row)
			failure.Locate = func(context.Context) string { return position }
		}
		return failure
	}
}

// rowsOfFlow is like [builder.rows], for a relation with a flow and complete layouts.
func (b *builder) rowsOfFlow(r *relation, key, row layout) model.PCollection[Pair] {
	keyTypes := columnar.TypesOf(key.exprs)
	rowTypes := columnar.TypesOf(row.exprs)
	f := r.selectVectors(slices.Concat(key.exprs, row.exprs))
	return b.run(f, "select", func(emit func(Pair)) columnar.Sink {
		keyEncoder := vector.Encoder{Types: keyTypes, IsKey: key.isKey}
		rowEncoder := vector.Encoder{Types: rowTypes, IsKey: row.isKey}
		return func(batch *vector.Batch) {
			keys := keyEncoder.Encode(batch.Columns[:len(keyTypes)], batch.Len)
			rows := rowEncoder.Encode(batch.Columns[len(keyTypes):], batch.Len)
			for i := range batch.Len {
				suffix := ""
				if key.hasStrictNull(batch, i) {
					if key.unmatched == "" {
						continue
					}
					suffix = key.unmatched
				}
				emit(copyPair(keys[i], suffix, rows[i]))
			}
		}
	})
}

func (l layout) hasStrictNull(batch *vector.Batch, row int) bool {
	for i, isStrict := range l.strict {
		if isStrict && batch.Columns[i].IsNull(row) {
			return true
		}
	}
	return false
}

// copyPair returns a pair with memory of its own, which takes one allocation.
func copyPair(key value.Row, suffix string, row value.Row) Pair {
	keyLen := len(key) + len(suffix)
	b := make([]byte, 0, keyLen+len(row))
	b = append(b, key...)
	b = append(b, suffix...)
	both := value.Row(value.View(append(b, row...)))
	return Pair{Key: both[:keyLen], Value: both[keyLen:]}
}
