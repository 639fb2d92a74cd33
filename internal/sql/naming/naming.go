// Package naming computes the names under which checkpoints store the state of queries. Rows have no stored schema, so a
// name must change whenever the meaning of its state does:
//
//	totals/insert/aggregate by orders.shop 87682ab0d5 2
//	scope         kind                     signature  serial number
//
// A signature is a digest of canonical expressions, which refer to columns by their origins instead of their aliases.
// This file has both: the origins that binding gives to columns, and the kinds and signatures of stateful operators.
//
// Invariant: everything in this package is a stored format, as are [expr.Expr.Canonical] and the plans that the rewrite
// rules produce. streamsql/testdata/plans/names pins the results.
package naming

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"hash"
	"regexp"
	"slices"
	"strings"

	stages "github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
)

// Digest returns a short hash for the name of a transform.
func Digest(signature ...string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", signature))
	return fmt.Sprintf("%x", sum[:5])
}

// Signature returns the canonical text of each list of expressions, with their types.
func Signature(exprs ...[]*expr.Expr) []string { return lists.Map(exprs, typedList) }

func typedList(exprs []*expr.Expr) string {
	exprs, _ = logical.CutPosition(exprs)
	return strings.Join(lists.Map(exprs, func(e *expr.Expr) string { return e.Canonical() + " " + e.Type.String() }), ", ")
}

func sortKeys(order []aggregate.SortKey) []string {
	return lists.Map(order, func(k aggregate.SortKey) string { return k.Expr.Canonical() + k.Direction() })
}

func windowText(w logical.WindowSpec) string {
	if w.IsCalendar() {
		return fmt.Sprintf("{%v}", w.Calendar)
	}
	return fmt.Sprintf("{%d %d %d %d}", w.Size, w.Slide, w.Offset, w.Gap)
}

// The origins of columns.

// TableColumns returns new columns for a scan of a table.
func TableColumns(t logical.Schema) []*expr.Column {
	return lists.Map(t.Columns, func(f value.Field) *expr.Column {
		return &expr.Column{Name: f.Name, Type: f.Type, Origin: t.Name + "." + cmp.Or(t.Synonyms[f.Name], f.Name)}
	})
}

// ComputedColumn returns a new column for the values of e.
func ComputedColumn(name string, e *expr.Expr) *expr.Column {
	return &expr.Column{Name: name, Type: e.Type, Origin: e.Canonical()}
}

// ValuesColumn returns a column of VALUES.
func ValuesColumn(name string, t value.Type) *expr.Column {
	return &expr.Column{Name: name, Type: t, Origin: "values." + name}
}

// UnionColumn returns the column of a union that has the values of two expressions.
func UnionColumn(name string, left, right *expr.Expr) *expr.Column {
	return &expr.Column{Name: name, Type: left.Type, Origin: expr.Shorten(left.Canonical() + " union " + right.Canonical())}
}

// AggregateColumn returns the column for the result of an aggregate in a query.
func AggregateColumn(call *aggregate.Call) *expr.Column {
	return &expr.Column{Name: call.String(), Type: call.Type, Origin: expr.Shorten(call.Canonical())}
}

// SummaryColumn returns the column for an aggregate that summarizes a subquery by the given keys.
func SummaryColumn(call *aggregate.Call, keys []*expr.Expr) *expr.Column {
	return &expr.Column{Name: call.String(), Type: call.Type, Origin: expr.Shorten(call.Canonical() + " of " + typedList(keys))}
}

// WindowFunctionColumn returns the column for the result of a window function.
func WindowFunctionColumn(name string, call *aggregate.WindowCall, partition []*expr.Expr, order []aggregate.SortKey) *expr.Column {
	origin := call.Canonical() + " over " + typedList(partition) + " by " + strings.Join(sortKeys(order), ", ")
	return &expr.Column{Name: name, Type: call.Type, Origin: expr.Shorten(origin)}
}

// GroupingColumn returns the column that stands for a call of grouping().
func GroupingColumn(args []*expr.Expr) *expr.Column {
	return &expr.Column{Name: "grouping", Type: value.Int.Type(), Origin: expr.Shorten("grouping(" + typedList(args) + ")")}
}

// LateralColumn returns the column in which the result of a LATERAL subquery has a value of the left side.
func LateralColumn(c *expr.Column) *expr.Column {
	return &expr.Column{Name: "lateral " + c.Name, Type: c.Type, Origin: expr.Shorten("lateral " + c.Origin)}
}

// PositionColumn returns the column that LIMIT and DISTINCT ON filter.
func PositionColumn() *expr.Column {
	return &expr.Column{Name: "row_number", Type: value.BigInt.Type(), Origin: "row_number"}
}

// The names of the bounds of a window.
const (
	windowStart = "window_start"
	windowEnd   = "window_end"
)

// BoundColumns returns the columns window_start and window_end.
func BoundColumns(w *logical.Window) []*expr.Column {
	return lists.Map([]string{windowStart, windowEnd}, func(name string) *expr.Column {
		return &expr.Column{Name: name, Type: w.Time.Type, Origin: expr.Shorten(name + windowText(w.WindowSpec) + w.Time.Canonical())}
	})
}

// KeyIdentity returns the origin of a column, but the same one for both bounds of a window, because each determines the
// other.
func KeyIdentity(c *expr.Column) string {
	if window, ok := strings.CutPrefix(c.Origin, windowEnd); ok {
		return windowStart + window
	}
	return c.Origin
}

// GeneratedColumns returns the columns for the values of a function such as unnest, and for their positions.
func GeneratedColumns(u *logical.Unnest, t value.Type) []*expr.Column {
	origin := expr.Shorten(u.Name + "(" + typedList(u.Args) + ")")
	return []*expr.Column{
		{Name: u.Name, Type: t, Origin: origin},
		{Name: "ordinality", Type: value.BigInt.Type(), Origin: "ordinality of " + origin},
	}
}

// otherSide marks the origins that Distinguish has changed.
const otherSide = "′"

var sideMarks = regexp.MustCompile(otherSide + "+")

// OnSide returns a canonical text with its marked origins on another side of a self-join. The first side is 0.
func OnSide(canonical string, side int) string {
	return sideMarks.ReplaceAllString(canonical, strings.Repeat(otherSide, side))
}

// Distinguish gives the columns of the right side of a self-join origins of their own. An edit that exchanges the sides in
// an expression would otherwise restore the state of the other side.
func Distinguish(left, right *logical.Node) {
	taken := map[string]bool{}
	for _, c := range left.Columns {
		taken[c.Origin] = true
	}
	for slices.ContainsFunc(right.Columns, func(c *expr.Column) bool { return taken[c.Origin] }) {
		for _, c := range right.Columns { // all of them, so that they stay different from each other
			c.Origin += otherSide
		}
	}
}

// A QueryHash accumulates the expressions and joins of a statement while it is bound, for [logical.Emit.Signature].
type QueryHash struct{ sum hash.Hash }

// NewQueryHash returns the hash of an empty statement.
func NewQueryHash() QueryHash { return QueryHash{sha256.New()} }

// AddExpr adds an expression of a clause.
func (h QueryHash) AddExpr(clause string, e *expr.Expr) { h.sum.Write([]byte(clause + e.Canonical())) }

// AddJoin adds a join of FROM.
func (h QueryHash) AddJoin(kind logical.JoinKind) { h.sum.Write([]byte(kind)) }

func (h QueryHash) String() string { return fmt.Sprintf("%x", h.sum.Sum(nil)) }

// The names of transforms.

// A Scope names the transforms of one query.
type Scope struct {
	prefix string
	uses   map[string]int    // of each name
	bases  map[string]string // each name without its serial number
}

// NewScope returns a scope whose names start with a prefix and a slash.
func NewScope(prefix string) *Scope {
	return &Scope{prefix: prefix, uses: map[string]int{}, bases: map[string]string{}}
}

// InsertPrefix returns the prefix for the statement that inserts into a table.
func InsertPrefix(table string) string { return table + "/insert" }

// ViewPrefix returns the prefix for the query of a materialized view. The view's own name is the prefix of the transforms
// that publish it.
func ViewPrefix(view string) string { return view + "/view" }

// Name returns a transform name that is unique in the pipeline. A repeated name gets a serial number, which an edit can
// change. Upgrades tell such transforms apart by their records; see stages.Operator.
func (s *Scope) Name(name string) string {
	base := s.prefix + "/" + name
	unique := base
	s.uses[name]++
	if s.uses[name] > 1 {
		unique = fmt.Sprint(base, " ", s.uses[name])
	}
	s.bases[unique] = base
	return unique
}

// Named is like Name, and returns the option of a transform.
func (s *Scope) Named(name string) model.Option { return model.Name(s.Name(name)) }

// Base returns a result of Name without its serial number.
func (s *Scope) Base(name string) (base string, ok bool) {
	base, ok = s.bases[name]
	return base, ok
}

// state returns the options that name the transform of a stateful operator. The signature is everything that its state
// depends on. State that comes from tables keeps its name, and a new revision rebuilds it. Other state cannot be rebuilt,
// so it gets a new name, and the upgrade reports that the old state would be lost.
func (s *Scope) state(kind string, signature []string, inputs ...*physical.Node) []model.Option {
	digest := Digest(signature...)
	switch {
	case slices.ContainsFunc(inputs, func(in *physical.Node) bool { return !in.Updating }):
		return []model.Option{s.Named(kind + " " + digest)}
	case slices.ContainsFunc(inputs, func(in *physical.Node) bool { return in.Grows }):
		return []model.Option{s.Named(kind), model.Revision(digest)}
	}
	return []model.Option{s.Named(kind), DerivedRevision(digest)}
}

// stateInMode is like state, for an operator that may follow the early and late results of windows. It then holds rows that
// only those windows can retract, so its name changes with theirs.
func (s *Scope) stateInMode(m physical.Mode, kind string, signature []string, inputs ...*physical.Node) []model.Option {
	if m.Follows == nil {
		return s.state(kind, signature, inputs...)
	}
	return []model.Option{s.Named(kind + " " + Digest(slices.Concat(signature, m.Follows.Signatures)...))}
}

// DerivedRevision marks a transform whose state is computed from tables, so that removing it loses nothing.
func DerivedRevision(label string) model.Option {
	return model.Revision(stages.DerivedRevision + label)
}

// Aggregate returns the options that name an aggregation. The signature of one in append-only windows omits the calls,
// because its accumulators record them.
func (s *Scope) Aggregate(a *physical.Aggregate, input *physical.Node) []model.Option {
	signature := Signature(a.Keys)
	if a.Windows != nil {
		w := a.Windows.Op.(*logical.Window)
		signature = append(signature, windowText(w.WindowSpec), w.Time.Canonical())
	}

	// A stored result is retracted through the new code, so it must have the same columns.
	switch {
	case OmitsCalls(a):
	case a.Timing == physical.OnEachChange || a.Follows != nil:
		signature = append(signature, lists.Map(a.Calls, (*aggregate.Call).Canonical)...)
	default:
		signature = append(signature, a.Emit.Signature)
	}

	kind := "aggregate"
	if len(a.Keys) > 0 && !input.Updating {
		kind += " by " + expr.Shorten(strings.Join(lists.Map(a.Keys, (*expr.Expr).Canonical), ", "))
	}
	return s.stateInMode(a.Mode, kind, signature, input)
}

// OmitsCalls reports whether an aggregation keeps its name if its aggregates are edited.
func OmitsCalls(a *physical.Aggregate) bool {
	return a.Timing != physical.OnEachChange && a.Follows == nil && a.Emit == nil
}

// overSignature returns the signature of window functions whose stored rows have the given columns.
func overSignature(o *physical.Over, columns []*expr.Expr) []string {
	return slices.Concat(Signature(o.Partition, columns), lists.Map(o.Calls, (*aggregate.WindowCall).Canonical), sortKeys(o.Order))
}

// Over returns the options that name the transform that stores the partitions of window functions.
func (s *Scope) Over(o *physical.Over, columns []*expr.Expr, input *physical.Node) []model.Option {
	signature := overSignature(o, columns)
	if o.Top > 0 {
		return s.stateInMode(o.Mode, "top", append(signature, fmt.Sprint(o.Top)), input)
	}
	return s.stateInMode(o.Mode, "partition", signature, input)
}

// OverInTimeOrder returns the names of the transforms that drop the late rows, order the others, and keep the frames.
func (s *Scope) OverInTimeOrder(o *physical.Over, columns []*expr.Expr) (peers, order, frames model.Option) {
	name := s.Name("over " + Digest(overSignature(o, columns)...))
	return model.Name(name + " peers"), model.Name(name + " order"), model.Name(name)
}

// A JoinLabeling decides whether the signature of a join has a label, which plan version 5 adds. The label means nothing,
// but Flink finds state only by its name.
type JoinLabeling struct {
	IsLabeled bool
	// StoredNames has the names of the stored job's transforms, if they are known. A stored name takes precedence.
	StoredNames []string
}

func (l JoinLabeling) apply(signature []string) []string {
	preferred, other := signature, append(slices.Clip(signature), "paged")
	if l.IsLabeled {
		preferred, other = other, preferred
	}
	isStored := func(signature []string) bool {
		part := " " + Digest(signature...)
		return slices.ContainsFunc(l.StoredNames, func(name string) bool { return strings.Contains(name, part) })
	}
	if isStored(other) && !isStored(preferred) {
		return other
	}
	return preferred
}

// Join returns the options that name a join, whose signature is its keys, stored columns and conditions.
func (s *Scope) Join(j *physical.Join, labeling JoinLabeling) []model.Option {
	sideSignature := func(side physical.JoinSide, exprs []*expr.Expr) string {
		if mayJoin(side.Logical) {
			return typedList(exprs)
		}

		// The position in the signature identifies the table.
		return strings.ReplaceAll(typedList(exprs), otherSide, "")
	}
	signature := []string{
		sideSignature(j.Left, j.Left.Keys), sideSignature(j.Right, j.Right.Keys),
		sideSignature(j.Left, j.Left.Stored), sideSignature(j.Right, j.Right.Stored),
		typedList(j.Residual),
	}

	kind := string(j.Kind)
	switch j.Algorithm {
	case physical.LookupJoin:
		kind = "lookup"
	case physical.ReloadingJoin:
		kind = "reloading lookup"
	case physical.IntervalJoin:
		kind = "interval " + kind
		signature = append(signature, fmt.Sprint(j.Least, j.Most))
	case physical.TemporalJoin:
		kind = "temporal join"
		if j.Lag > 0 {
			signature = append(signature, j.AsOf.Canonical(), fmt.Sprint(j.Lag))
		}
	}
	signature = append(signature, fmt.Sprint(j.Strict))
	return s.stateInMode(j.Mode, kind, labeling.apply(signature), j.Left.Node, j.Right.Node)
}

// KeyLookup returns the name of the transform that queries a table by key. It stores only the pending rows of the stream, so an
// edit may change the columns that the join takes from the table.
func (s *Scope) KeyLookup(j *physical.Join, table string) string {
	signature := append(Signature(j.Left.Keys, j.Left.Stored), fmt.Sprint(j.Strict))
	return s.Name("lookup in " + table + " " + Digest(signature...))
}

// TimeFilter returns the options that name a time filter, whose stored rows have the given columns. On a stream, an edited
// condition applies to new rows, like that of any filter, so it is not part of the name.
func (s *Scope) TimeFilter(f *physical.TimeFilter, key, row []*expr.Expr, input *physical.Node) []model.Option {
	signature := Signature(key, row)
	if input.Updating {
		signature = append(signature, typedList(f.Conditions))
	}
	return s.state("time filter", signature, input)
}

// mayJoin reports whether n has a join, or a shared view that may have one.
func mayJoin(n *logical.Node) bool {
	switch n.Op.(type) {
	case *logical.Join, *logical.Reference:
		return true
	}
	return slices.ContainsFunc(n.Inputs, mayJoin)
}

// Values returns the name of the source of VALUES, given the digest of its rows.
func (s *Scope) Values(digest string) model.Option { return s.Named("values " + digest) }

// EmptyInput returns the name of the source of the row that gives an aggregation without keys a result for an empty
// input.
func (s *Scope) EmptyInput() model.Option { return s.Named("empty input") }

// EmptyTable returns the name of the table that stores the row of EmptyInput.
func (s *Scope) EmptyTable() model.Option { return s.Named("empty table") }

// EmptySets returns the counterparts of EmptyInput and EmptyTable for grouping sets, given the digest of their keys.
func (s *Scope) EmptySets(digest string) (input, table model.Option) {
	return s.Named("empty sets " + digest), s.Named("empty sets table " + digest)
}

// TableRows returns the name of the transform that stores the current rows of a table with a primary key. The signature
// is anything besides the columns and the key that determines those rows.
func TableRows(t logical.Schema, signature string) model.Option {
	all := logical.References(TableColumns(t))
	key := lists.Map(t.Key, func(i int) *expr.Expr { return all[i] })
	return model.Name(t.Name + "/rows " + Digest(append(Signature(key, all[:t.Explicit()]), signature)...))
}

// Selection returns the label of the filters and expressions that are applied to a bounded input, given a function for the
// canonical text of an expression. The argument constants is the digest of the rows of VALUES, or "".
func Selection(text func(*expr.Expr) string, constants string, where, key, row []*expr.Expr) string {
	typed := func(e *expr.Expr) string { return text(e) + " " + e.Type.String() }
	conditions := lists.Map(where, text)
	slices.Sort(conditions)
	return Digest(append(conditions, constants, Digest(lists.Map(key, typed)...), Digest(lists.Map(row, typed)...))...)
}
