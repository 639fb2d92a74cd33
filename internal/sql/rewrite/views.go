package rewrite

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/util/lists"
)

// This file has the rules for views with several references. Plan version 1 lacks them.

// CopySimpleView gives each reference its own copy of a view that only filters and projects one table. Each copy then
// reads only its own columns and rows.
//
//	join                        join
//	  filter x > 1                filter x > 1
//	    shared query      =>        scan t
//	      scan t                  scan t
//	  shared query
//
// It is valid because expressions are deterministic, and a bounded table has the same rows for each scan. It does not
// apply to a view with a join or an aggregation, which would be computed several times.
const CopySimpleView Rule = "CopySimpleView"

func copySimpleView(r *Rewriter, n *logical.Node, conditions []*expr.Expr) *logical.Node {
	ref, ok := n.Op.(*logical.Reference)
	if !ok || ref.Query.Uses == 1 || !isSimple(n) {
		return nil
	}
	copies := columnCopies{}
	input := copies.node(ref.Query.Node)
	return r.visit(logical.Extend(n.Pos, &logical.Project{Exprs: copies.exprs(ref.Query.Exprs)}, input, n.Defines...), conditions)
}

func isSimple(n *logical.Node) bool {
	switch op := n.Op.(type) {
	case *logical.Scan:
		return true
	case *logical.Filter, *logical.Project:
		return isSimple(n.Inputs[0])
	case *logical.Reference:
		return !op.Query.Rewritten && isSimple(op.Query.Node)
	}
	return false
}

// columnCopies maps the columns of a view to those of its copy.
type columnCopies map[*expr.Column]*expr.Column

// node returns the copy of a node that satisfies isSimple.
func (m columnCopies) node(n *logical.Node) *logical.Node {
	for _, c := range n.Defines {
		m[c] = new(*c)
	}
	defines := lists.Map(n.Defines, func(c *expr.Column) *expr.Column { return m[c] })

	switch op := n.Op.(type) {
	case *logical.Filter:
		input := m.node(n.Inputs[0])
		return logical.Filtered(input, m.exprs(op.Conditions)...)
	case *logical.Project:
		input := m.node(n.Inputs[0])
		return logical.Extend(n.Pos, &logical.Project{Exprs: m.exprs(op.Exprs)}, input, defines...)
	case *logical.Reference:
		input := m.node(op.Query.Node)
		return logical.Extend(n.Pos, &logical.Project{Exprs: m.exprs(op.Query.Exprs)}, input, defines...)
	}
	return logical.New(n.Pos, n.Op, nil, defines)
}

func (m columnCopies) exprs(exprs []*expr.Expr) []*expr.Expr {
	return lists.Map(exprs, func(e *expr.Expr) *expr.Expr {
		return e.Replace(func(ref *expr.Expr) *expr.Expr {
			if m[ref.Column] == nil {
				return nil
			}
			copied := *ref
			copied.Column = m[ref.Column]
			return &copied
		})
	})
}

// PruneSharedColumns removes the columns of a shared query that no reference needs. It runs after the other rules.
//
//	join on l.k = r.k                        join on l.k = r.k
//	  shared query (k, sum, max)      =>       shared query (k)
//	  shared query (k, sum, max)               shared query (k)
//
// It is valid because a column of the result does not affect the number of rows. It is not valid for a materialized view,
// which later statements may read.
const PruneSharedColumns Rule = "PruneSharedColumns"

// A sharedUses has the references to one shared query, and the indexes of the columns that any of them needs.
type sharedUses struct {
	references []*logical.Node
	needed     map[int]bool
}

func pruneSharedColumns(root *logical.Node, results []*expr.Expr) {
	uses := map[*logical.Shared]*sharedUses{}
	var collect func(n *logical.Node, needed logical.ColumnSet)
	collect = func(n *logical.Node, needed logical.ColumnSet) {
		for i, input := range n.Inputs {
			collect(input, n.NeededFromInput(i, needed))
		}
		ref, ok := n.Op.(*logical.Reference)
		if !ok {
			return
		}
		if uses[ref.Query] == nil {
			uses[ref.Query] = &sharedUses{needed: map[int]bool{}}
		}
		u := uses[ref.Query]
		u.references = append(u.references, n)
		for i, c := range n.Defines {
			if needed[c] {
				u.needed[i] = true
			}
		}
	}
	collect(root, logical.UsedBy(results...))

	// A query is pruned after all those that refer to it.
	for _, q := range slices.Backward(appendShared(nil, root)) {
		kept := slices.Sorted(maps.Keys(uses[q].needed))
		q.Exprs = lists.Map(kept, func(i int) *expr.Expr { return q.Exprs[i] })
		for _, n := range uses[q].references {
			*n = *logical.New(n.Pos, n.Op, nil, lists.Map(kept, func(i int) *expr.Column { return n.Defines[i] }))
		}
		collect(q.Node, logical.UsedBy(q.Exprs...))
	}
}

// appendShared appends the shared queries below n that a list lacks. Each follows those that it refers to.
func appendShared(queries []*logical.Shared, n *logical.Node) []*logical.Shared {
	for _, input := range n.Inputs {
		queries = appendShared(queries, input)
	}
	if ref, ok := n.Op.(*logical.Reference); ok && !slices.Contains(queries, ref.Query) {
		queries = append(appendShared(queries, ref.Query.Node), ref.Query)
	}
	return queries
}
