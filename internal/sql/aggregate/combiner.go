// Package aggregate has the aggregate and window functions of SQL. One combiner computes all aggregates of a query, so
// that they are pre-aggregated together.
//
// Invariant: an aggregate's state is identified by its canonical text, not by its position. An edited query therefore
// keeps the aggregates that did not change, and a new aggregate is NULL in groups that already had rows.
package aggregate

import (
	"hash/fnv"
	"log/slog"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/sketches"
)

// An Accumulator is the state of one group. It is a stored format.
type Accumulator struct {
	// Layout is a hash of the identifiers of Slots.
	Layout uint64
	Slots  []Slot
}

// A Slot is the state of one aggregate.
type Slot struct {
	ID uint64
	// Partial is set if the aggregate was added after the group had received rows.
	Partial bool
	// Count is the number of values that are not NULL.
	Count int64
	Value value.Value
	More  *More
}

// More has the state that only some aggregates need.
type More struct {
	// Words and Texts count the occurrences of each value; see [value.Kind.IsWord].
	Words     map[int64]int64
	Texts     map[string]int64
	Squares   value.Value
	Histogram sketches.Histogram
	Registers sketches.Registers
	Custom    customState
	Index     valueIndex
}

func (s *Slot) more() *More {
	if s.More == nil {
		s.More = new(More)
	}
	return s.More
}

// Seed is an input row that only makes a group exist. Without GROUP BY, an empty input has one result.
const Seed value.Row = "\x00"

// A Combiner computes a list of aggregates. Its input rows have the columns Args, and then the columns Optional.
type Combiner struct {
	Args []*expr.Expr
	// Optional has the columns that a row lacks if an earlier release has written it. They are not part of stored names.
	Optional []*expr.Expr

	calls   []*boundCall
	initial Accumulator
	// ordered has the calls that follow the order of the rows, and position is the column of that order, or -1.
	ordered  []*boundCall
	position int

	// formerLayout is the layout of the same calls without spellings and tie-breakers. If the results of such an
	// accumulator can be wrong, outdated is the warning.
	formerLayout uint64
	outdated     string
	warnOnce     sync.Once
}

type boundCall struct {
	*Call
	column int // of the argument, or -1
	// counted is set if the slot counts the occurrences of each value, folded if it has a running result, and indexed if
	// it maintains a valueIndex.
	counted, folded, indexed bool
	// keepsForms is set if the slot counts values that are not normalized; see Call.normalize.
	keepsForms bool
	// wordKernel is the kernel of the call if [boundCall.addWord] can use it, and otherwise noKernel.
	wordKernel kernel
	// countsWords is set for count(DISTINCT x) of words that need no normalization.
	countsWords bool
}

// newCombiner returns the combiner of the given calls. Its Args start with the given columns. If subtracts is set, it
// supports [Inverter.Subtract], and keeps the values that this requires. If often is set, it expects a call of Result after
// each change.
func newCombiner(calls []*Call, columns []*expr.Expr, subtracts, often bool) *Combiner {
	c := &Combiner{Args: slices.Clip(columns), position: -1}
	for _, call := range calls {
		if call.arg != nil && c.columnOf(call.arg) < 0 {
			c.Args = append(c.Args, call.arg)
		}
		c.add(call, subtracts, often)
	}
	return c
}

func (c *Combiner) columnOf(e *expr.Expr) int {
	return slices.IndexFunc(slices.Concat(c.Args, c.Optional), e.Equal)
}

// add adds a call whose argument is among the columns.
func (c *Combiner) add(call *Call, subtracts, often bool) {
	b := &boundCall{Call: call, column: -1, counted: call.KeepsValues() || subtracts && !call.invertible}
	if call.arg != nil {
		b.column = c.columnOf(call.arg)
	}

	// The forms of a number differ only in trailing zeros, which do not justify computing each result from all values.
	b.keepsForms = call.normalize != nil && !(often && call.arg.Type.Kind == value.Numeric)
	b.folded = call.fold != nil && (!subtracts || call.invertible) && !b.keepsForms
	b.indexed = often && !b.folded && (call.ofRanks != nil || call.sumsFloats)
	if !b.counted && !call.followsOrder && call.arg != nil && call.arg.Type.Kind.IsWord() && !call.arg.Type.Kind.IsFloat() {
		b.wordKernel = call.kernel
	}
	b.countsWords = call.distinct && call.kernel == countKernel && call.arg.Type.Kind.IsWord() && call.arg.Type.Kind.IsNormal()
	c.calls = append(c.calls, b)
	if call.followsOrder {
		c.ordered = append(c.ordered, b)
	}

	h := fnv.New64a()
	h.Write([]byte(call.Canonical()))
	c.initial.Slots = append(c.initial.Slots, Slot{ID: h.Sum64()})
	c.initial.Layout = c.initial.Layout*fnvPrime ^ h.Sum64()
}

// Groups describes the aggregates of GROUP BY.
type Groups struct {
	Calls []*Call
	// Spelled has the keys for which the result has a [Spelling], after the columns of Calls.
	Spelled []*expr.Expr
	// Position is the position of a row in its input, or nil.
	Position *expr.Expr
	// Retractions is set if the input has them, and Often if the result is computed after each change.
	Retractions, Often bool
}

// StoresRows reports whether the engine keeps the input rows, in a tree of partial results. That is the cheapest way to
// retract min and max, but not if each node of the tree has a set of values or a sketch. A retraction must equal the stored
// row, so the combiner can then have no optional columns.
func (g Groups) StoresRows() bool {
	isLarge := func(c *Call) bool { return c.KeepsValues() || c.isSketch }
	return g.Retractions && !slices.ContainsFunc(g.Calls, isLarge) && slices.ContainsFunc(g.Calls, (*Call).NeedsValuesToRetract)
}

// Combiner returns the combiner of the groups, and the columns of its input.
func (g Groups) Combiner() (combiner model.Combiner[value.Row, Accumulator, value.Row], args, optional []*expr.Expr) {
	subtracts := g.Retractions && !g.StoresRows()
	c := newCombiner(g.Calls, nil, subtracts, g.Often)
	c.formerLayout = c.initial.Layout

	for _, key := range g.Spelled {
		if c.columnOf(key) < 0 {
			c.Optional = append(c.Optional, key)
		}
		c.add(Spelling(key), subtracts, g.Often)
		if !key.Type.Kind.IsNumber() {
			c.outdated = "show the key " + key.String() + " in a normalized form, in which a year is 360 days and 1.10 is 1.1"
		}
	}
	if g.Position != nil {
		c.Optional = append(c.Optional, g.Position)
		c.position = c.columnOf(g.Position)
	}
	if len(c.ordered) > 1 {
		c.initial.Layout++ // so that migrate sees the accumulators without tie-breakers
		c.outdated = "sort their earlier values separately for " + c.ordered[0].String() + " and " + c.ordered[1].String()
	}

	if subtracts {
		return Inverter{c}, c.Args, c.Optional
	}
	return c, c.Args, c.Optional
}

// New implements [model.Combiner].
func (c *Combiner) New() Accumulator {
	slots := make([]Slot, len(c.initial.Slots))
	for i := range slots {
		slots[i].ID = c.initial.Slots[i].ID
	}
	return Accumulator{c.initial.Layout, slots}
}

// migrate returns an accumulator of another version of the query in the current layout. It shares memory with the old one.
func (c *Combiner) migrate(old Accumulator) Accumulator {
	if old.Layout == c.formerLayout && c.outdated != "" {
		c.warnOnce.Do(func() {
			slog.Warn("SQL groups that an earlier release has stored " + c.outdated + "; new groups are correct, and a new state directory corrects all")
		})
	}
	a := c.New()
	taken := make([]bool, len(old.Slots)) // equal aggregates must not share a slot
	for i := range a.Slots {
		a.Slots[i].Partial = true
		for j, s := range old.Slots {
			if s.ID == a.Slots[i].ID && !taken[j] {
				a.Slots[i], taken[j] = s, true
				break
			}
		}
	}
	return a
}

// Add implements [model.Combiner].
func (c *Combiner) Add(a Accumulator, r value.Row) Accumulator {
	c.apply(&a, r, 1)
	return a
}

// InPlace returns forms of Add and Merge that the engine prefers, because they do not store the accumulator again.
func (c *Combiner) InPlace() (add func(*Accumulator, *value.Row), merge func(into, from *Accumulator)) {
	add = func(a *Accumulator, r *value.Row) { c.apply(a, *r, 1) }
	merge = func(into, from *Accumulator) { c.merge(into, *from) }
	return add, merge
}

// MergesCheaply reports whether all slots are counts, or exact running results of words. The engine then pre-aggregates
// under a trigger.
func (c *Combiner) MergesCheaply() bool {
	isExpensive := func(call *boundCall) bool {
		isCount := call.kernel == countKernel && !call.counted
		return !isCount && call.wordKernel == noKernel
	}
	return !slices.ContainsFunc(c.calls, isExpensive)
}

func (c *Combiner) apply(a *Accumulator, r value.Row, times int64) {
	if a.Layout != c.initial.Layout {
		*a = c.migrate(*a)
	}
	if len(r) == len(Seed) {
		return
	}
	columns := len(c.Args)
	if c.Optional != nil {
		columns = r.Len()
	}
	tie := ""
	if c.ordered != nil {
		tie = c.tieBreaker(r, columns)
	}
	for i, call := range c.calls {
		s := &a.Slots[i]
		switch {
		case s.Partial:
		case call.column < 0:
			s.Count += times
		case call.column >= columns, r.IsOmitted(call.column):
			s.Partial = true
		case call.wordKernel != noKernel && times == 1:
			if v := r.Word(call.column); !v.Null {
				call.addWord(s, v.N)
			}
		case call.countsWords:
			if v := r.Word(call.column); !v.Null {
				s.Count += increase(&s.more().Words, v.N, times)
			}
		default:
			call.apply(s, r, tie, times)
		}
	}
}

// addWord is applyValue for one occurrence of a word, without the calls of fold and compare.
func (c *boundCall) addWord(s *Slot, n int64) {
	switch c.wordKernel {
	case minKernel:
		if s.Count == 0 || n < s.Value.N {
			s.Value.N = n
		}
	case maxKernel:
		if s.Count == 0 || n > s.Value.N {
			s.Value.N = n
		}
	case sumKernel:
		if sum, fits := value.AddInts(s.Value.N, n); fits {
			s.Value.N = sum
		} else {
			c.fold(s, value.Value{N: n}, 1)
		}
	}
	s.Count++
}

// apply adds a row with a tie-breaker, which may be "", the given number of times.
func (c *boundCall) apply(s *Slot, r value.Row, tie string, times int64) {
	if c.column < 0 {
		s.Count += times
		return
	}
	v := r.Get(c.column)
	if v.Null {
		return
	}
	if c.followsOrder && tie != "" {
		v = c.withTie(v, tie)
	}
	c.applyValue(s, v, times)
}

// applyValue adds an argument that is not NULL the given number of times.
func (c *boundCall) applyValue(s *Slot, v value.Value, times int64) {
	if c.counted {
		c.count(s, v, times)
		return
	}
	c.fold(s, v, times)
	s.Count += times
}

// count changes the number of occurrences of v, and updates the running result.
func (c *boundCall) count(s *Slot, v value.Value, times int64) {
	m := s.more()
	if (c.distinct || c.isSketch) && !c.keepsForms {
		v = value.Normalize(c.arg.Type, v)
	}
	if times < 0 {
		v = c.storedForm(m, v)
	}
	if c.indexed && !m.Index.built {
		m.Index.built = true
		for _, o := range c.results(s) {
			c.index(m, o)
		}
	}
	var distinct int64
	if c.arg.Type.Kind.IsWord() && !hasTie(v) {
		distinct = increase(&m.Words, v.N, times)
	} else {
		distinct = increase(&m.Texts, c.textOf(v), times)
	}
	if c.distinct {
		if times = distinct; times == 0 {
			return
		}
	}
	if c.folded {
		c.fold(s, v, times)
	} else if c.indexed {
		c.index(m, occurrence{v, times})
	}
	s.Count += times
}

// textOf returns the key of a value in More.Texts.
func (c *boundCall) textOf(v value.Value) string {
	if k := c.arg.Type.Kind; k < value.Text && !hasTie(v) {
		return string(value.RowOf([]value.Kind{k}, v))
	}
	return v.S
}

// storedForm returns the form in which a value that is retracted was counted. Earlier releases counted values without
// tie-breakers, and normalized all distinct values.
func (c *boundCall) storedForm(m *More, v value.Value) value.Value {
	switch {
	case c.followsOrder && hasTie(v) && m.Texts[v.S] == 0:
		v, _ = c.cutTie(v)
	case c.keepsForms && m.Texts[c.textOf(v)] == 0:
		v = c.normalize(v)
	}
	return v
}

func (c *boundCall) index(m *More, o occurrence) {
	if c.sumsFloats {
		m.Index.addFloat(o)
	} else {
		m.Index.add(o, c.compareExactly)
	}
}

// increase changes the count of k, and returns the change in the number of keys.
func increase[K comparable](counts *map[K]int64, k K, by int64) int64 {
	if *counts == nil {
		*counts = map[K]int64{}
	}
	before := len(*counts)
	if (*counts)[k] += by; by < 0 && (*counts)[k] == 0 {
		delete(*counts, k)
	}
	return int64(len(*counts) - before)
}

// An occurrence is a value with the number of times that it occurs.
type occurrence struct {
	value.Value
	times int64
}

// values returns the values that s has counted, in any order.
func (c *boundCall) values(s *Slot) []occurrence {
	if s.More == nil {
		return nil
	}
	all := make([]occurrence, 0, len(s.More.Words)+len(s.More.Texts))
	for word, times := range s.More.Words {
		all = append(all, occurrence{value.Value{N: word}, times})
	}
	for text, times := range s.More.Texts {
		v := value.Value{S: text}
		if c.arg.Type.Kind < value.Text && !hasTie(v) {
			v = value.Row(text).Get(0)
		}
		all = append(all, occurrence{v, times})
	}
	return all
}

// results returns the values from which the result of s is computed, in order.
func (c *boundCall) results(s *Slot) []occurrence {
	values := c.values(s)
	for i := range values {
		if c.distinct {
			values[i].times = 1
		}
	}
	slices.SortFunc(values, func(a, b occurrence) int { return c.compareExactly(a.Value, b.Value) })
	if !c.keepsForms {
		return values
	}
	seen := make(map[value.Value]bool, len(values))
	return slices.DeleteFunc(values, func(o occurrence) bool {
		normal := c.normalize(o.Value)
		isRepeated := seen[normal]
		seen[normal] = true
		return isRepeated
	})
}

// Merge implements [model.Combiner].
func (c *Combiner) Merge(a, b Accumulator) Accumulator {
	c.merge(&a, b)
	return a
}

func (c *Combiner) merge(a *Accumulator, b Accumulator) {
	if a.Layout != c.initial.Layout {
		*a = c.migrate(*a)
	}
	if b.Layout != c.initial.Layout {
		b = c.migrate(b)
	}
	for i := range c.calls {
		call, s, from := c.calls[i], &a.Slots[i], &b.Slots[i]
		switch s.Partial = s.Partial || from.Partial; {
		case from.Count == 0:
		case call.counted:
			for _, o := range call.values(from) {
				call.count(s, o.Value, o.times)
			}
		default:
			call.merge(s, from)
			s.Count += from.Count
		}
	}
}

// Result implements [model.Combiner]. The row has a column for each call.
func (c *Combiner) Result(a Accumulator) value.Row {
	if a.Layout != c.initial.Layout {
		a = c.migrate(a)
	}
	var scratch [256]byte
	return value.Row(c.AppendResult(scratch[:0], a.Slots))
}

func (c *boundCall) resultOf(s *Slot) value.Value {
	switch {
	case s.Partial, s.Count == 0 && !c.IsCount():
		return value.Null
	case c.folded || s.Count == 0:
		return c.result(s)
	case c.isSketch && c.IsCount(): // with all values, the exact result is cheaper than an estimate
		return value.Value{N: int64(len(s.More.Words) + len(s.More.Texts))}
	case c.ofRanks != nil && s.More.Index.built:
		return c.ofRanks(&s.More.Index, s.Count)
	case c.ofRanks != nil:
		return c.ofRanks(&valueIndex{blocks: []block{{c.results(s), s.Count}}}, s.Count)
	case s.More.Index.sum != nil && s.More.Index.nonFinite == 0:
		sum, _ := s.More.Index.sum.Float64()
		return c.result(&Slot{Count: s.Count, Value: value.OfFloat(checkOverflow(value.Double, sum))})
	case c.fold == nil:
		return c.ofSorted(c.results(s))
	}
	var fresh Slot
	for _, o := range c.results(s) {
		c.fold(&fresh, o.Value, o.times)
		fresh.Count += o.times
	}
	return c.result(&fresh)
}

// An Inverter is a [Combiner] that can remove rows.
type Inverter struct{ *Combiner }

// Subtract implements [model.Inverter].
func (c Inverter) Subtract(a Accumulator, r value.Row) Accumulator {
	c.apply(&a, r, -1)
	return a
}
