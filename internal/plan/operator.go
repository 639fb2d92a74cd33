package plan

import "github.com/millrace/millrace/model"

// An Operator describes a transform that an SQL statement has added: what it computes, from which input, and what the
// script calls it. An upgrade uses it to find the transform's state after an edit, and to word its messages.
type Operator struct {
	// Title names the transform in the terms of the script, as in "GROUP BY shop of orders in INSERT INTO totals".
	Title string
	// Statement is the name of the view, target table or Go query. InScript is false for a Go query.
	Statement string
	InScript  bool

	// The transform's name is Scope, a slash, Base, an optional serial number, and Part. Scope is "" if the name does not
	// depend on the statement, as for the source of a table. Transforms with equal Base and Part store the same columns.
	Scope, Base, Part string

	// Tables has the sorted names of the tables upstream.
	Tables []string
	// Generated maps each generated column that is used upstream, as in orders.day, to its expression.
	Generated map[string]string
	// Aggregates maps the canonical text of each aggregate that the transform computes to its text in the script.
	Aggregates map[string]string
	// Constant is set if all rows upstream are in the script, as those of VALUES are.
	Constant bool
	// HasLocalDays is set if the statement has windows of days in a time zone, which earlier releases computed in UTC.
	HasLocalDays bool

	// Inputs is a digest of the tables of each input. Filters is a digest of the conditions upstream. Rows is a digest of
	// everything that determines the transform's output. Use is a digest of the columns that the query computes from that
	// output.
	Inputs, Filters, Rows, Use string

	// Warning, if not empty, describes a likely mistake in the statement.
	Warning string
	// Cautions describes the other likely mistakes, which lose no rows.
	Cautions []string
	// Shown is set for one transform of each statement.
	Shown *ShownStatement
}

// A ShownStatement is a statement as the status page shows it. It has the fields of runners.StatementReport.
type ShownStatement struct{ Title, Text, Plan, Target, Output string }

func (*Operator) isAnnotation() {}

// OperatorOf returns the description of a transform that SQL has added, or nil.
func OperatorOf(n *model.Node) *Operator {
	if all := annotationsOf[*Operator](n); all != nil {
		return all[0]
	}
	return nil
}
