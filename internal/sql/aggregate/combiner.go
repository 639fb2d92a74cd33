// Package aggregate has the aggregate and window functions of SQL. One combiner computes all aggregates of a query, so
// that they are pre-aggregated together.
//
// Invariant: an aggregate's state is identified by its canonical text, not by its position. An edited query therefore
// keeps the aggregates that did not change, and a new aggregate is NULL in groups that already had rows.
package aggregate

import (
	"hash/fnv"
	"slices"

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

// A Combiner computes a list of aggregates. Its input rows have the columns Args.
type Combiner struct {
	Args    []*expr.Expr
	calls   []boundCall
	initial Accumulator
}

type boundCall struct {
	*Call
	column int // of the argument, or -1
	// counted is set if the slot counts the occurrences of each value, folded if it has a running result, and indexed if
	// it maintains a valueIndex.
	counted, folded, indexed bool
}

// NewCombiner returns the combiner of the given calls. Its Args start with the given columns. If subtracts is set, it
// supports [Inverter.Subtract], and keeps the values that this requires. If often is set, it expects a call of Result after
// each change.
func NewCombiner(calls []*Call, columns []*expr.Expr, subtracts, often bool) *Combiner {
	c := &Combiner{Args: slices.Clip(columns)}
	for _, call := range calls {
		b := boundCall{Call: call, column: -1, counted: call.KeepsValues() || subtracts && !call.invertible}
		b.folded = call.fold != nil && (!subtracts || call.invertible)
		b.indexed = often && !b.folded && (call.ofRanks != nil || call.sumsFloats)
		if call.arg != nil {
			if b.column = slices.IndexFunc(c.Args, call.arg.Equal); b.column < 0 {
				b.column, c.Args = len(c.Args), append(c.Args, call.arg)
			}
		}
		h := fnv.New64a()
		h.Write([]byte(call.Canonical()))
		c.calls, c.initial.Slots = append(c.calls, b), append(c.initial.Slots, Slot{ID: h.Sum64()})
		c.initial.Layout = c.initial.Layout*1099511628211 ^ h.Sum64()
	}
	return c
}

// ForGroups returns the combiner for GROUP BY, and the columns of its input. With retractions, a combiner that is not a
// [model.Inverter] makes the engine keep a tree of partial results. That is the cheapest form for min and max, but not if
// each node of the tree has a set of values or a sketch.
func ForGroups(calls []*Call, retractions, often bool) (combiner model.Combiner[value.Row, Accumulator, value.Row], args []*expr.Expr) {
	subtracts := retractions && (slices.ContainsFunc(calls, func(c *Call) bool { return c.KeepsValues() || c.isSketch }) || !slices.ContainsFunc(calls, (*Call).NeedsValuesToRetract))
	c := NewCombiner(calls, nil, subtracts, often)
	if subtracts {
		return Inverter{c}, c.Args
	}
	return c, c.Args
}

// New implements [model.Combiner].
func (c *Combiner) New() Accumulator {
	return Accumulator{c.initial.Layout, slices.Clone(c.initial.Slots)}
}

// migrate returns an accumulator of another version of the query in the current layout. It shares memory with the old one.
func (c *Combiner) migrate(old Accumulator) Accumulator {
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
func (c *Combiner) Add(a Accumulator, r value.Row) Accumulator { return c.apply(a, r, 1) }

func (c *Combiner) apply(a Accumulator, r value.Row, times int64) Accumulator {
	if a.Layout != c.initial.Layout {
		a = c.migrate(a)
	}
	if len(r) == len(Seed) {
		return a
	}
	for i := range c.calls {
		call, s := &c.calls[i], &a.Slots[i]
		if call.column < 0 {
			s.Count += times
		} else if v := r.Get(call.column); v.Null {
			continue
		} else if call.counted {
			call.count(s, v, times)
		} else {
			call.fold(s, v, times)
			s.Count += times
		}
	}
	return a
}

// count changes the number of occurrences of v, and updates the running result.
func (c *boundCall) count(s *Slot, v value.Value, times int64) {
	m, t := s.more(), c.arg.Type
	if c.distinct || c.isSketch {
		v = value.Normalize(t, v)
	}
	if c.indexed && !m.Index.built {
		m.Index.built = true
		for _, o := range c.results(s) {
			c.index(m, o)
		}
	}
	var distinct int64
	switch {
	case t.Kind.IsWord():
		distinct = increase(&m.Words, v.N, times)
	case t.Kind >= value.Text:
		distinct = increase(&m.Texts, v.S, times)
	default:
		distinct = increase(&m.Texts, string(value.RowOf([]value.Kind{t.Kind}, v)), times)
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

func (c *boundCall) index(m *More, o occurrence) {
	if c.sumsFloats {
		m.Index.addFloat(o)
	} else {
		m.Index.add(o, c.compare)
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
		if c.arg.Type.Kind < value.Text {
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
	slices.SortFunc(values, func(a, b occurrence) int { return c.compare(a.Value, b.Value) })
	return values
}

// Merge implements [model.Combiner].
func (c *Combiner) Merge(a, b Accumulator) Accumulator {
	if a.Layout != c.initial.Layout {
		a = c.migrate(a)
	}
	if b.Layout != c.initial.Layout {
		b = c.migrate(b)
	}
	for i := range c.calls {
		call, s, from := &c.calls[i], &a.Slots[i], &b.Slots[i]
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
	return a
}

// Result implements [model.Combiner]. The row has a column for each call.
func (c *Combiner) Result(a Accumulator) value.Row {
	if a.Layout != c.initial.Layout {
		a = c.migrate(a)
	}
	var scratch [256]byte
	b := value.StartRow(scratch[:0], len(c.calls))
	for i := range c.calls {
		b = value.Set(b, 0, i, c.calls[i].Type.Kind, c.calls[i].resultOf(&a.Slots[i]))
	}
	return value.Row(b)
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
		return c.result(&Slot{Count: s.Count, Value: value.OfFloat(sum)})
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
func (c Inverter) Subtract(a Accumulator, r value.Row) Accumulator { return c.apply(a, r, -1) }
