package plan

import (
	"slices"
	"unsafe"

	stages "github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/rewrite"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
)

// This file withholds the errors in the conditions of joins. Only a stateless transform can withhold a failing row, because
// a join evaluates its conditions more than once for a pair. The join therefore emits such a pair, and retracts it with
// either of its rows. The next transform evaluates the conditions again, and fails.

// withWithheldFailures builds a join whose residual conditions may fail, for updating inputs or if failing rows are skipped.
func (j *joinBuilder) withWithheldFailures() *relation {
	match := j.matcher()
	if j.Kind != logical.InnerJoin {
		pairs := checked(j.regular(match))
		stages.Annotate(pairs.Collection().Producer, stages.FailedPairs{Result: packFailedPair})
		return j.regularResult(j.withoutFailedPairs(pairs))
	}

	// Each result of an inner join is a pair, so the next selection can evaluate the conditions on all of them.
	r := j.result(j.regular(func(key, left, right value.Row) (matches bool) {
		err := value.Try(func() { matches = match(key, left, right) })
		return matches || err != nil
	}))
	r.require(r.eval(expr.Logic("and", j.Residual...)))
	r.hasFallibleJoinCondition = slices.ContainsFunc(j.Residual, r.isFallible)
	return r
}

func (j *joinBuilder) skipsFailingPairs() bool {
	return j.skipsFailingRows() && slices.ContainsFunc(j.Residual, mayFail)
}

// failedPairKey is the Key of a result that stands for a failing pair. No row has that length. It is a stored format,
// because a join stores its results.
const failedPairKey = "!"

// packFailedPair returns the result for two stored rows on which the conditions fail.
func packFailedPair(left, right value.Row) Pair {
	both := value.RowOf([]value.Kind{value.Text, value.Text}, value.Value{S: string(left)}, value.Value{S: string(right)})
	return Pair{Key: failedPairKey, Value: both}
}

// withoutFailedPairs adds the transform that fails for each result of packFailedPair, and forwards the other results.
func (j *joinBuilder) withoutFailedPairs(pairs model.PCollection[Pair]) model.PCollection[Pair] {
	failed := j.result(pairs)
	for c, column := range failed.columns {
		unpacked := column.eval
		column.eval = func(p unsafe.Pointer) value.Value {
			both := (*Pair)(p).Value
			return unpacked(unsafe.Pointer(&Pair{Key: value.Row(both.Get(0).S), Value: value.Row(both.Get(1).S)}))
		}
		failed.columns[c] = column
	}

	condition := failed.eval(expr.Logic("and", j.Residual...))
	interrupt := j.Interrupt
	raise := func(p unsafe.Pointer, out *Pair) bool {
		if (*Pair)(p).Key != failedPairKey {
			*out = *(*Pair)(p)
			return true
		}
		interrupt.check()
		condition(p)
		return false
	}
	if j.skipsFailingRows() {
		raise = j.skippingFailedRows(failed, raise, lists.Map(j.Residual, failed.logicOf))
	} else {
		raise = failed.namingFailedRows(raise)
	}

	rows := checked(failed.input.filterMap(raise, j.names.Named("join conditions")))
	j.withholdFailures(rows.Collection().Producer, slices.ContainsFunc(j.Residual, failed.isFallible))
	return rows
}

// infallibleOperations lists common operations that accept all values. The list decides which transforms a stored job has,
// so it must not change.
var infallibleOperations = []string{"=", "<>", "<", "<=", ">", ">=", "and", "or", "not"}

// mayFail reports whether the evaluation of e may fail for some row.
func mayFail(e *expr.Expr) bool {
	if e.Op != "" && !slices.Contains(infallibleOperations, e.Op) {
		return true
	}
	return slices.ContainsFunc(e.Args, mayFail)
}

// fixedOperations lists further operations that accept all values, and have the same results in every release. Functions
// such as lower do not, because they depend on the version of Unicode.
var fixedOperations = []string{"is null", "is not distinct from", "in", "coalesce", "case"}

// mayFailOrChange reports whether e may fail for some row, or may have another result after an upgrade. A join with such a
// condition must store its results, because it could not compute their retractions.
func mayFailOrChange(e *expr.Expr) bool {
	isFixed := e.Op == "" || slices.Contains(infallibleOperations, e.Op) || slices.Contains(fixedOperations, e.Op)
	if e.IsCast() {
		isFixed = rewrite.IsWidening(e.Args[0].Type, e.Type)
	}
	return !isFixed || slices.ContainsFunc(e.Args, mayFailOrChange)
}
