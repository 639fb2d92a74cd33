package plan

import (
	"slices"

	stages "github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/naming"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
)

// describeArguments lets an aggregation read the rows that were in flight when its aggregates were edited. An aggregate whose
// argument such a row lacks is NULL in that group, as if the row had arrived before the edit.
func describeArguments(n *model.Node, columns []*expr.Expr) {
	ids := lists.Map(columns, func(e *expr.Expr) string { return naming.Digest(naming.Signature([]*expr.Expr{e})...) })
	stages.Annotate(n, &stages.InputColumns{IDs: ids, NewConverter: func(storedIDs []string) func(any) {
		stored := lists.Map(ids, func(id string) int { return slices.Index(storedIDs, id) })
		return func(v any) {
			if row := v.(*value.Row); *row != aggregate.Seed {
				*row = row.Select(stored)
			}
		}
	}})
}
