package logical

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
)

// An Operator is one of the types in this file.
type Operator interface{ isOperator() }

func (*Scan) isOperator()      {}
func (*Values) isOperator()    {}
func (*Reference) isOperator() {}
func (*Filter) isOperator()    {}
func (*Project) isOperator()   {}
func (*Union) isOperator()     {}
func (*Join) isOperator()      {}
func (*Group) isOperator()     {}
func (*Over) isOperator()      {}
func (*Window) isOperator()    {}
func (*Unnest) isOperator()    {}
func (*Emit) isOperator()      {}

// A Table is a named input of queries.
type Table interface{ Schema() Schema }

// A Schema describes the rows of a table.
type Schema struct {
	Name    string
	Columns []value.Field
	// Key has the columns of the primary key, if any. An input without retractions is then a stream of upserts.
	Key []int
	// EventTime is the name of the column that equals the timestamps of the elements, or "".
	EventTime string
	// CanReload is set if all rows can be read again periodically.
	CanReload bool
	// QueryableColumns is the number of Columns, at their start, by which a lookup can query rows. If it is 0, a lookup reloads.
	QueryableColumns int
	// Ordered is set if the rows have positions, as in a file.
	Ordered bool
	// Implicit is the number of Columns, at their end, that a query reads only if it names them. Synonyms maps such a
	// column to another that has the same values.
	Implicit int
	Synonyms map[string]string
}

// Explicit returns the number of columns that * stands for.
func (s Schema) Explicit() int { return len(s.Columns) - s.Implicit }

// A Scan reads a table. Its node defines all columns of the table.
type Scan struct{ Table Table }

// Values is a list of constant rows.
type Values struct{ Rows [][]*expr.Expr }

// A Shared is a view or an entry of WITH. If it is used several times, it is computed once.
type Shared struct {
	Node *Node
	// Exprs has a reference to a column of Node for each column of the result.
	Exprs []*expr.Expr
	Uses  int
	// View is the name of a materialized view, which all statements of a script share, or "".
	View string
	// Rewritten is set once the rewrite rules have been applied to Node.
	Rewritten bool
}

// Columns returns the columns of the result, followed by its position if it has one. A materialized view has none.
func (s *Shared) Columns() []*expr.Expr {
	if s.Node.Position == nil || s.View != "" {
		return s.Exprs
	}
	return append(slices.Clip(s.Exprs), expr.Of(s.Node.Position))
}

// A Reference reads a Shared. Its node defines a column for each of the expressions.
type Reference struct{ Query *Shared }

// A Filter keeps the rows for which all conditions are true.
type Filter struct{ Conditions []*expr.Expr }

// A Project adds a computed column for each expression.
type Project struct {
	Exprs []*expr.Expr
	// KeepsOrder is set for the results of [WithPlace] and [OrderedByPlaces]. The latter has the former as its Places.
	KeepsOrder bool
	Places     []*Node
}

// MaxInlinedCost limits the operations of an expression in which computed columns are replaced by their definitions. Each
// use evaluates a definition again, so the cost of nested subqueries could otherwise grow exponentially.
const MaxInlinedCost = 300

// A Union has the rows of both inputs. It has the expressions of the output columns for each input.
type Union struct{ Exprs [2][]*expr.Expr }

// A JoinKind is the kind of a join. Its text is part of the names of stored state. A right join is bound as a left join.
type JoinKind string

// The kinds of joins.
const (
	InnerJoin JoinKind = "join"
	LeftJoin  JoinKind = "left join"
	FullJoin  JoinKind = "full join"
	SemiJoin  JoinKind = "semi join"
	AntiJoin  JoinKind = "anti join"
)

// HasRightColumns reports whether the result has the columns of the right input.
func (k JoinKind) HasRightColumns() bool { return k != SemiJoin && k != AntiJoin }

// A Join pairs the rows of two inputs for which all conditions are true.
type Join struct {
	Kind JoinKind
	On   []*expr.Expr
	AsOf *expr.Expr // the time of FOR SYSTEM_TIME AS OF, or nil
	// Implied has conditions for each input. They cannot fail, and a row for which one is not true has no match.
	Implied [2][]*expr.Expr
}

// A Group aggregates. Its node defines a column for each key, and then for each call.
type Group struct {
	Keys  []*expr.Expr
	Calls []*aggregate.Call
	// Always is set if an empty input has a result, as without GROUP BY.
	Always bool
	// EmptySets has the numbers of the grouping sets without keys, which also have a result for an empty input. The last
	// key is that number, and the others are NULL.
	EmptySets []int64
	// OfLateral is set if the groups are the values for which a LATERAL subquery is computed.
	OfLateral bool
}

// MaskedKey is the operation of a key that only some grouping sets have. Its result is its first operand, or NULL.
const MaskedKey = "grouped"

// An Over computes window functions with one PARTITION BY and ORDER BY. Its node defines a column for each call. LIMIT
// and DISTINCT ON are filters on its row_number.
type Over struct {
	Partition []*expr.Expr
	Order     []aggregate.SortKey
	Calls     []*aggregate.WindowCall
	// Top, if positive, is the number of rows of each partition that the filter above can keep.
	Top int64
	// IsLimit is set for the row_number of LIMIT and DISTINCT ON.
	IsLimit bool
}

// Exprs returns all expressions that o evaluates on its input.
func (o *Over) Exprs() []*expr.Expr {
	exprs := slices.Concat(o.Partition, lists.Map(o.Order, func(k aggregate.SortKey) *expr.Expr { return k.Expr }))
	for _, c := range o.Calls {
		exprs = append(exprs, c.Exprs()...)
	}
	return exprs
}

// IsRowNumber reports whether the first column of o numbers the rows of each partition.
func (o *Over) IsRowNumber() bool { return o.Calls[0].Name == "row_number" }

// A WindowSpec describes the windows of TUMBLE, HOP or SESSION, in microseconds. Sessions have only a gap.
type WindowSpec struct {
	Size, Slide, Offset, Gap int64
	// Calendar, if not nil, determines the bounds. It is LocalDays, or a tumbling window of package windowing, such as Days.
	// If the query has given intervals, the other fields have their lengths with 24 hours in a day. Otherwise they are 0.
	Calendar model.SlicingWindowFn
}

// IsCalendar reports whether the windows are days, weeks or months in a time zone.
func (w WindowSpec) IsCalendar() bool { return w.Calendar != nil }

// IsSession reports whether the windows are those of SESSION.
func (w WindowSpec) IsSession() bool { return w.Gap > 0 }

// IsTumbling reports whether the windows have a fixed size and do not overlap.
func (w WindowSpec) IsTumbling() bool { return !w.IsSession() && w.Size == w.Slide }

// LastStart returns the start of the last window that begins at or before t.
func (w WindowSpec) LastStart(t int64) int64 {
	if days, ok := w.Calendar.(LocalDays); ok {
		return int64(days.Last(model.Timestamp(t)).Start)
	}
	if w.IsCalendar() {
		return int64(w.Calendar.Slice(model.Timestamp(t)).Start)
	}
	return value.FloorTo(t-w.Offset, w.Slide) + w.Offset
}

// End returns the end of the window that begins at the given time.
func (w WindowSpec) End(start int64) int64 {
	if days, ok := w.Calendar.(LocalDays); ok {
		return int64(days.Last(model.Timestamp(start)).End)
	}
	if w.IsCalendar() {
		return int64(w.Calendar.Slice(model.Timestamp(start)).End)
	}
	return start + w.Size
}

// A Window defines the columns window_start and window_end. For a HOP, it repeats each row for each of its windows.
type Window struct {
	WindowSpec
	Time *expr.Expr
}

// An Unnest repeats each row for each value that a function generates. It defines the value and its position.
type Unnest struct {
	Name     string
	Args     []*expr.Expr
	Generate func(args value.Row, emit func(value.Value))
	Outer    bool // a row without values is kept
	Copies   bool // the values only number the copies of a row, which all keep its position
}

// An Emit applies the clauses EMIT and ALLOW LATENESS to the aggregations below it. Durations are in microseconds.
type Emit struct {
	OnClose         bool
	Delay, Lateness int64
	// Signature covers the whole query, because retractions of earlier panes pass through all of it.
	Signature string
}

// AddsPanes reports whether the clauses make aggregations emit early or late results.
func (e *Emit) AddsPanes() bool { return e.Delay+e.Lateness > 0 }
