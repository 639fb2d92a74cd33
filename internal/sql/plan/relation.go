package plan

import (
	"fmt"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
)

// A relation is a collection with pending filters and projections.
type relation struct {
	input   Input
	columns map[*expr.Column]compiledColumn
	where   []*expr.Expr
	// implied has further conditions, which do not change the result and are not recorded; see [physical.JoinSide].
	implied []*expr.Expr
	// constants is the digest of the rows of VALUES, or "".
	constants string
	// table is the table whose rows input has, or nil. Generated has the definitions of its generated columns that are used.
	table     *Table
	generated map[string]string
	// mixed is the value of [physical.Properties.Mixed].
	mixed bool
	// cannotFail is set if the selection of r has no error for any row.
	cannotFail bool
	// hasFallibleJoinCondition is set if where has the compiled condition of a join, and that condition may fail.
	hasFallibleJoinCondition bool
}

type compiledColumn struct {
	eval expr.Eval
	cost int // the operations of one evaluation
	// pending is the expression that eval computes, or nil if the column is read from the element.
	pending *expr.Expr
	// position locates a column that is read from a Pair.
	position string
	// isOfUnion is set for a column that has the values of the branches of a union.
	isOfUnion bool
	// field, if not zero, is equivalent to eval.
	field Field
	// isVector is set if eval only reads the vector of a batch with the given index.
	isVector    bool
	vectorIndex int
}

// relationOf returns the relation of pairs whose keys and values have the given columns. A nil column is skipped.
func relationOf(c model.PCollection[Pair], key, row []*expr.Column) *relation {
	r := newRelation(InputOf(checked(c), nil))
	r.bind(key, row)
	return r
}

// newRelation returns a relation without columns.
func newRelation(input Input) *relation {
	return &relation{input: input, columns: map[*expr.Column]compiledColumn{}}
}

// bind makes r read the given columns from the key and the value of a Pair.
func (r *relation) bind(key, row []*expr.Column) {
	for part, columns := range [][]*expr.Column{key, row} {
		for i, c := range columns {
			offset := uintptr(part) * unsafe.Offsetof(Pair{}.Value)
			if logical.IsPosition(c) {
				r.columns[c] = compiledColumn{eval: optionalColumn(offset, i)}
			} else if c != nil {
				r.columns[c] = compiledColumn{eval: RowColumn(offset, i, c.Type.Kind), position: fmt.Sprint(part, i)}
			}
		}
	}
}

// readOnce reports whether r has rows of a bounded input that no table stores.
func (r *relation) readOnce() bool {
	properties := physical.Properties{InputKind: r.input.kind(), Mixed: r.mixed}
	return properties.ReadOnce()
}

// eval compiles an expression on the elements of r.
func (r *relation) eval(e *expr.Expr) (eval expr.Eval) {
	column := func(ref *expr.Expr) expr.Eval {
		c, ok := r.columns[ref.Column]
		if !ok {
			ref.Fail("%s cannot be used here; a subquery can refer to the query directly around it only in its own WHERE clause, so rewrite it as a join", ref.Column.Name)
		}
		return c.eval
	}
	e.Check(value.Try(func() { eval = e.Compile(column) })) // pushdown can turn an argument into an invalid constant
	return eval
}

// cost returns the operations of e, including those of the pending columns that it uses.
func (r *relation) cost(e *expr.Expr) int {
	total := e.Size()
	e.Uses(func(c *expr.Column) bool { total += r.columns[c].cost; return false })
	return total
}
