package columnar

import (
	"slices"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/sql/vector"
	"github.com/millrace/millrace/internal/util/usercode"
)

// A Column describes how an expression reads a column from a batch.
type Column struct {
	// Eval computes the column at a pointer to a [vector.Cursor].
	Eval expr.Eval
	// Definition is the expression that Eval computes, if there is one.
	Definition *expr.Expr
	// IsVector is set if Eval only reads the vector with the given Index.
	IsVector bool
	Index    int
	// LoadWords, if set, is equivalent to Eval for the given rows, whose values are words and never NULL.
	LoadWords func(words []int64, b *vector.Batch, rows []int32)
}

// VectorColumn returns the column that is vector i of a batch.
func VectorColumn(i int) Column { return Column{Eval: vector.Column(i), IsVector: true, Index: i} }

// Columns has the columns to which expressions may refer.
type Columns map[*expr.Column]Column

// compile returns the functions that evaluate expressions on one row.
func (c Columns) compile(exprs ...*expr.Expr) *expr.Batch {
	return expr.NewBatch(exprs, func(ref *expr.Expr) (*expr.Expr, expr.Eval) {
		return c[ref.Column].Definition, c[ref.Column].Eval
	})
}

// A Selection keeps the rows for which all conditions are true, and computes a vector for each expression.
type Selection struct {
	Columns      Columns
	Where, Exprs []*expr.Expr
	// Describe adds the first failing row of a batch to its error.
	Describe func(err error, row *vector.Cursor) error
}

// HasKernels reports whether all operations of s work on whole vectors.
func (s *Selection) HasKernels() bool {
	scope := newScope(s.Columns, newBudget())
	known := map[*expr.Expr]bool{}
	lacksKernel := func(e *expr.Expr) bool { return !scope.hasKernels(e, known) || !scope.canAfford(e) }
	return !slices.ContainsFunc(slices.Concat(s.Where, s.Exprs), lacksKernel)
}

// An Evaluator applies a [Selection] to the batches of one task.
type Evaluator struct {
	conditions *filter
	outputs    *scope
	nodes      []*node
	out        vector.Batch
}

// NewEvaluator returns an evaluator of s.
func (s *Selection) NewEvaluator() *Evaluator {
	e := &Evaluator{conditions: newFilter(s.Columns, s.Where), outputs: newScope(s.Columns, newBudget())}
	for _, x := range s.Exprs {
		e.nodes = append(e.nodes, e.outputs.nodeOf(x))
	}
	e.out.Columns = make([]vector.Vector, len(e.nodes))
	return e
}

// Evaluate returns the selected rows of a batch, which may be none, and their results. Both are valid until the next call.
// It fails like [value.Fail], but not necessarily for the first failing row.
func (e *Evaluator) Evaluate(in *vector.Batch) (selected []int32, out *vector.Batch) {
	selected = e.conditions.apply(in)
	e.out.Len = len(selected)
	if len(selected) > 0 {
		e.outputs.begin(in, selected)
		for i, n := range e.nodes {
			e.out.Columns[i] = *n.vector()
		}
	}
	return selected, &e.out
}

// Stage is the [Stage] of the selection.
func (s *Selection) Stage(next Sink) Sink {
	evaluator := s.NewEvaluator()
	return func(in *vector.Batch) {
		var out *vector.Batch
		err := value.Try(func() { _, out = evaluator.Evaluate(in) })
		if err != nil {
			panic(usercode.Failure{Err: s.firstFailure(in, err)})
		}
		if out.Len > 0 {
			next(out)
		}
	}
}

// firstFailure evaluates a batch again row by row, so that the error does not depend on the order of the columns.
func (s *Selection) firstFailure(in *vector.Batch, otherwise error) error {
	conditions := s.Columns.compile(s.Where...)
	outputs := s.Columns.compile(s.Exprs...)
	for row := range in.Len {
		cursor := &vector.Cursor{Batch: in, Row: row}
		err := value.Try(func() {
			p := conditions.Enter(unsafe.Pointer(cursor))
			for _, condition := range conditions.Evals {
				if !condition(p).IsTrue() {
					return
				}
			}
			p = outputs.Enter(unsafe.Pointer(cursor))
			for _, eval := range outputs.Evals {
				eval(p)
			}
		})
		if err != nil {
			return s.Describe(err, cursor)
		}
	}
	return otherwise
}

// A filter evaluates each condition only on the rows for which the earlier ones are true, because it may fail on others.
type filter struct {
	conditions []*node
	selected   []int32
}

func newFilter(columns Columns, conditions []*expr.Expr) *filter {
	f := new(filter)
	shared := newBudget()
	for _, c := range conditions {
		f.conditions = append(f.conditions, newScope(columns, shared).nodeOf(c))
	}
	return f
}

// apply returns the selected rows in ascending order. They are valid until the next call.
func (f *filter) apply(b *vector.Batch) []int32 {
	rows := allRows()[:b.Len]
	f.selected = vector.Resize(f.selected, b.Len)
	for _, c := range f.conditions {
		if len(rows) == 0 {
			break
		}
		c.scope.begin(b, rows)
		rows = keepTrue(f.selected, rows, c.vector())
	}
	return rows
}

// keepTrue copies the rows whose condition is true to kept, which may be the same memory.
func keepTrue(kept, rows []int32, condition *vector.Vector) []int32 {
	n := 0
	if condition.MayHaveNulls() {
		for i, row := range rows {
			kept[n] = row
			if condition.At(i).IsTrue() {
				n++
			}
		}
		return kept[:n]
	}

	// A branch on the condition would often be mispredicted.
	for i, isTrue := range condition.Words[:len(rows)] {
		kept[n] = rows[i]
		n += int(isTrue)
	}
	return kept[:n]
}
