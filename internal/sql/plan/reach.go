package plan

import "github.com/millrace/millrace/internal/sql/logical"

// A reach summarizes the inputs of a query.
type reach struct {
	tables []*Table
	// dependsOnHistory is set if the result cannot be computed again from the current rows of tables with primary keys.
	dependsOnHistory bool
	// limitsRules is set if the query has a materialized view or an EMIT clause.
	limitsRules bool
	visited     map[*logical.Shared]bool
}

func reachOf(n *logical.Node) *reach {
	r := &reach{visited: map[*logical.Shared]bool{}}
	r.visit(n)
	return r
}

func (r *reach) visit(n *logical.Node) {
	switch op := n.Op.(type) {
	case *logical.Scan:
		t := op.Table.(*Table)
		r.tables = append(r.tables, t)
		r.dependsOnHistory = r.dependsOnHistory || t.Key == nil || t.EventTime != "" || t.ReadsRejected
	case *logical.Reference:
		r.limitsRules = r.limitsRules || op.Query.View != ""
		if !r.visited[op.Query] {
			r.visited[op.Query] = true
			r.visit(op.Query.Node)
		}
	case *logical.Join:
		r.dependsOnHistory = r.dependsOnHistory || op.AsOf != nil
	case *logical.Window:
		r.dependsOnHistory = r.dependsOnHistory || op.IsSession()
	case *logical.Emit:
		r.limitsRules = true
	}
	for _, input := range n.Inputs {
		r.visit(input)
	}
}

// markTables sets [Table.NeedsHistory].
func (r *reach) markTables() {
	for _, t := range r.tables {
		t.NeedsHistory = t.NeedsHistory || r.dependsOnHistory
	}
}
