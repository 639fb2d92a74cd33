package aggregate

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/sketches"
)

// Names lists the built-in aggregate functions.
var Names = strings.Fields(`count sum avg min max any_value bool_and bool_or every stddev stddev_samp stddev_pop variance var_samp var_pop
	percentile_cont percentile_disc median mode approx_percentile approx_count_distinct array_agg string_agg jsonb_agg json_agg
	jsonb_object_agg json_object_agg arg_min arg_max bit_and bit_or corr covar_pop covar_samp regr_slope regr_intercept regr_r2`)

// A SortKey is an item of ORDER BY.
type SortKey struct {
	Expr             *expr.Expr
	Desc, NullsFirst bool
}

// Order returns the order of k for rows that have it in the given column.
func (k SortKey) Order(column int) value.Order {
	return value.Order{Column: column, Type: k.Expr.Type, Desc: k.Desc, NullsFirst: k.NullsFirst}
}

// Direction returns the SQL text that follows the expression of k.
func (k SortKey) Direction() (s string) {
	if k.Desc {
		s = " DESC"
	}
	if k.NullsFirst != k.Desc {
		s += map[bool]string{true: " NULLS FIRST", false: " NULLS LAST"}[k.NullsFirst]
	}
	return s
}

// A Request is a call of an aggregate function, as the query has written it.
type Request struct {
	syntax.Pos
	Name                  string
	Args                  []*expr.Expr // empty for count(*)
	Distinct, WithinGroup bool
	Order                 []SortKey
	Filter                *expr.Expr
	// Unordered is set for an any_value that need not agree with the order of the rows.
	Unordered bool
}

// A Call is a type-checked aggregate. It has one argument, which includes its FILTER, and skips NULL.
type Call struct {
	Type value.Type

	name     string // includes the constant parameters
	arg      *expr.Expr
	distinct bool

	// A function with a running result has fold, merge and result. Fold and merge run before Count is updated.
	fold   func(s *Slot, v value.Value, times int64)
	merge  func(s, from *Slot)
	result func(s *Slot) value.Value
	// unmerge undoes merge. It is nil if the result could then differ from that of the remaining values.
	unmerge func(s, from *Slot)
	// invertible is set if fold accepts negative times.
	invertible, isSketch, sumsFloats bool
	// kernel is equivalent to fold, for a vector of words.
	kernel kernel

	// Without a running result, a function computes its result from all values, in the order of compare. It has ofRanks
	// if it needs only the values at a few positions.
	ofSorted func(values []occurrence) value.Value
	ofRanks  func(values *valueIndex, count int64) value.Value
	compare  func(a, b value.Value) int
	// ranking is set for a percentile or the mode; see [Reducer].
	ranking *ranking

	// followsOrder is set if the arguments may have tie-breakers. Packed is set if each is a row of several parts, and
	// valueKind is the kind of the first.
	followsOrder, packed bool
	valueKind            value.Kind
	// normalize is set for a call with DISTINCT whose result depends on the form of a value, as on 1 year or 360 days. Its
	// slot counts each form, and the result uses one form of each value.
	normalize func(value.Value) value.Value
}

// FollowsOrder reports whether the result of c depends on the order of its rows.
func (c *Call) FollowsOrder() bool { return c.followsOrder }

// KeepsValues reports whether the state of c grows with the number of distinct values.
func (c *Call) KeepsValues() bool { return c.distinct || c.fold == nil }

// NeedsValuesToRetract reports whether c can remove a value only by computing its result from the others.
func (c *Call) NeedsValuesToRetract() bool { return !c.invertible }

// IsCount reports whether the result for no rows is 0, not NULL.
func (c *Call) IsCount() bool { return c.name == "count" || c.name == "approx_count_distinct" }

// Arg returns the expression that c aggregates, or nil.
func (c *Call) Arg() *expr.Expr { return c.arg }

// Equal reports whether c and o are the same aggregate.
func (c *Call) Equal(o *Call) bool {
	return c.name == o.name && c.distinct == o.distinct && (c.arg == o.arg || c.arg != nil && o.arg != nil && c.arg.Equal(o.arg))
}

func (c *Call) String() string { return c.text((*expr.Expr).String) }

// Canonical returns text that identifies the state of c. It is a stored format.
func (c *Call) Canonical() string {
	return c.text(func(e *expr.Expr) string { return e.Canonical() + " " + e.Type.String() })
}

func (c *Call) text(of func(*expr.Expr) string) string {
	switch {
	case c.arg == nil:
		return c.name + "(*)"
	case c.distinct:
		return c.name + "(DISTINCT " + of(c.arg) + ")"
	}
	return c.name + "(" + of(c.arg) + ")"
}

// New checks a request. The custom function, if not nil, is the program's own.
func New(ch *expr.Checker, r Request, custom *Function) *Call {
	c := &Call{name: r.Name, distinct: r.Distinct}
	switch collects := strings.HasSuffix(r.Name, "_agg") && custom == nil; {
	case custom == nil && (strings.Contains(r.Name, "percentile") || r.Name == "median" || r.Name == "mode"):
		c.defineRanked(ch, r)
	case r.WithinGroup || r.Order != nil && !collects:
		r.Fail("the result of %s does not depend on the order of its input; remove ORDER BY", r.Name)
	case custom != nil:
		c.arg, c.Type = ch.Arguments(r.Pos, r.Name, []value.Type{custom.param}, r.Args)[0], custom.result
		custom.define(c)
	case collects:
		c.defineCollection(ch, r)
	case r.Name == "arg_min" || r.Name == "arg_max":
		c.defineArgExtreme(ch, r)
	case regressions[r.Name] != nil:
		c.defineRegression(ch, r)
	case r.Name == "count" && len(r.Args) == 0:
		if c.defineCount(); r.Filter != nil {
			c.arg = expr.Int(1)
		}
	case len(r.Args) != 1:
		r.Fail("%s takes one argument", r.Name)
	default:
		c.arg = ch.Typed(r.Args[0])
		c.define(ch, r)
	}
	if r.Filter != nil {
		c.arg = ch.Call(r.Pos, "case", []*expr.Expr{r.Filter, c.arg, expr.Const(c.arg.Type, value.Null)})
	}
	if c.compare == nil && c.arg != nil {
		c.compare = value.Comparer(c.arg.Type)
	}
	if c.distinct && !c.IsCount() && !c.arg.Type.Kind.IsNormal() && !c.arg.Type.Kind.IsFloat() {
		c.normalize = func(v value.Value) value.Value { return value.Normalize(c.arg.Type, v) }
	}
	return c
}

func running(s *Slot) value.Value { return s.Value }

// foldWith makes the running result of c a value that the function combines, like a sum.
func (c *Call) foldWith(fold func(s *Slot, v value.Value, times int64)) {
	c.fold, c.result, c.merge = fold, running, func(s, from *Slot) { fold(s, from.Value, 1) }
}

func (c *Call) defineCount() {
	c.foldWith(func(*Slot, value.Value, int64) {})
	c.kernel = countKernel
	c.unmerge = c.unmergeByFolding
	c.Type, c.invertible, c.result = value.BigInt.Type(), true, func(s *Slot) value.Value { return value.Value{N: s.Count} }
}

func (c *Call) define(ch *expr.Checker, r Request) {
	switch k := c.arg.Type.Kind; r.Name {
	case "count":
		c.defineCount()
	case "approx_count_distinct":
		c.defineDistinctEstimate()
	case "min", "max":
		c.Type = expr.Ordered(c.arg).Type
		c.compare = value.Order{Type: c.Type, Desc: r.Name == "max"}.Comparer()
		c.pickFirst(unchanged)
		c.kernel = minKernel
		if r.Name == "max" {
			c.kernel = maxKernel
		}
	case "any_value":
		c.defineAnyValue(r)
	case "bit_and", "bit_or":
		if !k.IsInteger() {
			c.arg.Fail("%s needs an integer, not %v; add a cast, as in x::bigint", r.Name, c.arg.Type)
		}
		c.defineBitwise(r.Name == "bit_and")
	case "bool_and", "every", "bool_or":
		c.arg, c.Type, c.invertible = ch.Coerce(r.Args[0], value.Bool, "the argument of "+r.Name), value.Bool.Type(), true
		c.foldWith(func(s *Slot, v value.Value, times int64) { s.Value.N += v.N * times })
		c.unmerge = c.unmergeByFolding
		c.result = func(s *Slot) value.Value {
			return value.OfBool(s.Value.N == s.Count || r.Name == "bool_or" && s.Value.N > 0)
		}
	case "sum", "avg":
		if !k.IsNumber() && k != value.Interval {
			c.arg.Fail("%s needs a number or an interval, not %v; add a cast, as in x::numeric", r.Name, c.arg.Type)
		}
		c.defineSum(k, r.Name == "avg")
	default:
		if !k.IsNumber() {
			c.arg.Fail("%s needs a number, not %v; add a cast, as in x::numeric", r.Name, c.arg.Type)
		}
		c.defineVariance(k.IsFloat(), strings.HasSuffix(r.Name, "_pop"), strings.HasPrefix(r.Name, "stddev"))
	}
}

// addNumeric adds to a running sum. If the sum has digits in S, its N has the terms that are not yet in those digits,
// because parsing and printing them for each row is slow. Only [settled] makes such a sum a valid numeric.
func addNumeric(sum *value.Value, v value.Value, times int64) {
	if times != 1 {
		v = value.MulNumeric(v, value.Value{N: times})
	}
	if n, fits := value.AddInts(sum.N, v.N); fits && sum.Aux == v.Aux && v.S == "" {
		sum.N = n
		return
	}
	recent := value.AddNumeric(value.Value{N: sum.N, Aux: sum.Aux}, settled(v))
	switch {
	case sum.S == "":
		*sum = recent
	case recent.S == "" && recent.Aux == sum.Aux:
		sum.N = recent.N
	default:
		*sum = value.AddNumeric(value.Value{S: sum.S, Aux: sum.Aux}, recent)
	}
}

// settled returns a running sum of [addNumeric] as a numeric.
func settled(sum value.Value) value.Value {
	if sum.S == "" || sum.N == 0 {
		return sum
	}
	return value.AddNumeric(value.Value{S: sum.S, Aux: sum.Aux}, value.Value{N: sum.N, Aux: sum.Aux})
}

// checkOverflow returns a floating-point result of kind k. Like arithmetic, it fails if only the operands are finite.
func checkOverflow(k value.Kind, result float64, operands ...float64) float64 {
	if isNotFinite(result) && !slices.ContainsFunc(operands, isNotFinite) {
		value.FailRange(k)
	}
	return result
}

func isNotFinite(f float64) bool { return math.IsNaN(f - f) }

func (c *Call) defineSum(k value.Kind, average bool) {
	switch {
	case k.IsFloat(): // subtraction would leave rounding errors in the sum
		c.foldWith(func(s *Slot, v value.Value, times int64) {
			sum := s.Value.Float()
			s.Value = value.OfFloat(checkOverflow(value.Double, sum+v.Float()*float64(times), sum, v.Float()))
		})
		c.kernel = floatSumKernel
		if c.Type, c.sumsFloats = value.Double.Type(), true; average {
			c.result = func(s *Slot) value.Value { return value.OfFloat(s.Value.Float() / float64(s.Count)) }
		} else if k == value.Real {
			c.Type = k.Type()
			c.result = func(s *Slot) value.Value {
				return value.OfFloat(checkOverflow(k, float64(float32(s.Value.Float())), s.Value.Float()))
			}
		}
	case k == value.Interval:
		c.foldWith(func(s *Slot, v value.Value, times int64) {
			s.Value = value.AddIntervals(s.Value, value.OfInterval(v.Months()*times, int64(v.Aux)*times, v.N*times))
		})
		c.unmerge = c.unmergeByFolding
		if c.Type, c.invertible = k.Type(), true; average {
			c.result = func(s *Slot) value.Value { return value.ScaleInterval(s.Value, 1, float64(s.Count)) }
		}
	default:
		c.foldWith(func(s *Slot, v value.Value, times int64) { addNumeric(&s.Value, v, times) })
		c.result = func(s *Slot) value.Value { return settled(s.Value) }
		c.kernel = sumKernel
		if hasFixedScale(c.arg.Type) {
			c.unmerge = unmergeNumeric
		}
		if c.Type, c.invertible = value.Numeric.Type(), true; average {
			c.result = func(s *Slot) value.Value { return value.DivNumeric(settled(s.Value), value.Value{N: s.Count}) }
		} else if k < value.BigInt {
			c.Type, c.result = value.BigInt.Type(), func(s *Slot) value.Value {
				sum := settled(s.Value)
				if sum.S != "" {
					value.FailRange(value.BigInt)
				}
				return sum
			}
		}
	}
}

// defineVariance uses exact sums for exact numbers, and otherwise the mean and the sum of squared deviations, which
// Chan, Golub and LeVeque showed how to merge.
func (c *Call) defineVariance(float, population, root bool) {
	add := func(s *Slot, mean, squares float64, n int64) {
		delta, share := mean-s.Value.Float(), float64(n)/float64(s.Count+n)
		spread := delta * delta * share * float64(s.Count)
		if s.Count == 0 && !isNotFinite(delta) { // the square of the first value may overflow
			spread = 0
		}
		before := s.more().Squares.Float()
		s.More.Squares = value.OfFloat(checkOverflow(value.Double, before+squares+spread, before, squares, mean, s.Value.Float()))
		s.Value = value.OfFloat(s.Value.Float() + delta*share)
	}
	c.Type = value.Double.Type()
	c.fold = func(s *Slot, v value.Value, times int64) { add(s, v.Float(), 0, times) }
	c.merge = func(s, from *Slot) { add(s, from.Value.Float(), from.More.Squares.Float(), from.Count) }
	if !float {
		c.Type, c.invertible = value.Numeric.Type(), true
		c.fold = func(s *Slot, v value.Value, times int64) {
			addNumeric(&s.Value, v, times)
			addNumeric(&s.more().Squares, value.MulNumeric(v, v), times)
		}
		c.merge = func(s, from *Slot) {
			addNumeric(&s.Value, from.Value, 1)
			addNumeric(&s.more().Squares, from.More.Squares, 1)
		}
	}
	c.result = func(s *Slot) value.Value {
		n, degrees := value.Value{N: s.Count}, value.Value{N: s.Count - 1 + value.OfBool(population).N}
		switch {
		case degrees.N == 0:
			return value.Null
		case float && root:
			return value.OfFloat(math.Sqrt(s.More.Squares.Float() / float64(degrees.N)))
		case float:
			return value.OfFloat(s.More.Squares.Float() / float64(degrees.N))
		}
		sum := settled(s.Value)
		v := value.AddNumeric(value.MulNumeric(n, settled(s.More.Squares)), value.NegateNumeric(value.MulNumeric(sum, sum)))
		if value.Sign(v) <= 0 {
			return value.Value{}
		} else if v = value.DivNumeric(v, value.MulNumeric(n, degrees)); root {
			return value.SqrtNumeric(v)
		}
		return v
	}
}

func (c *Call) defineDistinctEstimate() {
	sketch, t := sketches.CountDistinct[value.Row](), c.arg.Type
	c.Type, c.isSketch = value.BigInt.Type(), true
	c.fold = func(s *Slot, v value.Value, _ int64) {
		s.more().Registers = sketch.Add(s.more().Registers, value.RowOf([]value.Kind{t.Kind}, value.Normalize(t, v)))
	}
	c.merge = func(s, from *Slot) { s.more().Registers = sketch.Merge(s.more().Registers, from.More.Registers) }
	c.result = func(s *Slot) value.Value {
		if s.Count == 0 {
			return value.Value{}
		}
		return value.Value{N: sketch.Result(s.More.Registers)}
	}
}

// Scale returns an aggregate for the number of decimal places of a numeric key, which is stored without trailing zeros.
// Its result is their mean, rounded up. It serves the groups that were stored without a [Spelling].
func Scale(key *expr.Expr) *Call {
	c := &Call{name: "scale", arg: key, Type: value.BigInt.Type(), invertible: true}
	c.fold = func(s *Slot, v value.Value, times int64) { s.Value.N += int64(v.Aux) * times }
	c.merge = func(s, from *Slot) { s.Value.N += from.Value.N }
	c.result = func(s *Slot) value.Value { return value.Value{N: (s.Value.N + s.Count - 1) / s.Count} }
	return c
}

// defineRanked defines the percentiles, median and mode.
func (c *Call) defineRanked(ch *expr.Checker, r Request) {
	switch {
	case r.Name == "median" && len(r.Args) == 1 && r.Order == nil:
		r.Order, r.Args = []SortKey{{Expr: r.Args[0]}}, []*expr.Expr{expr.Number(r.Pos, "0.5")}
	case r.Name == "median":
		r.Fail("median takes one argument")
	case r.Name == "mode" && r.WithinGroup && len(r.Order) == 1 && len(r.Args) == 0:
		r.Args = []*expr.Expr{expr.Int(0)}
	case r.Name == "mode":
		r.Fail("write mode() WITHIN GROUP (ORDER BY value)")
	case !r.WithinGroup || len(r.Order) != 1 || len(r.Args) != 1 || r.Distinct:
		r.Fail("write %s(0.95) WITHIN GROUP (ORDER BY value)", r.Name)
	}
	given := ch.Coerce(r.Args[0], value.Double, "the fraction").Constant("the fraction")
	fraction, key := given.Float(), r.Order[0]
	if given.Null || !(fraction >= 0 && fraction <= 1) {
		r.Args[0].Fail("the fraction must be between 0 and 1; write 0.95 for the 95th percentile")
	}
	if key.Expr = expr.Ordered(ch.Typed(key.Expr)); r.Name != "mode" && r.Name != "percentile_disc" {
		key.Expr = ch.Coerce(key.Expr, value.Double, "the input of "+r.Name)
	}
	c.name, c.arg, c.Type, c.compare = fmt.Sprint(r.Name, " ", fraction, key.Direction()), key.Expr, key.Expr.Type, key.Order(0).Comparer()
	c.ranking = &ranking{order: key.Order(0)}
	switch r.Name {
	case "mode":
		c.ofSorted = func(values []occurrence) value.Value {
			var mode modeFinder
			for _, o := range values {
				mode.add(o, c.compare)
			}
			return mode.best.Value
		}
	case "percentile_disc", "approx_percentile":
		c.ranking.firstNeeded = func(n int64) int64 { return max(int64(math.Ceil(fraction*float64(n)))-1, 0) }
		c.ofRanks = func(values *valueIndex, n int64) value.Value { return values.nth(c.ranking.firstNeeded(n)) }
		if r.Name == "approx_percentile" && key.Desc {
			c.definePercentileEstimate(1 - fraction)
		} else if r.Name == "approx_percentile" {
			c.definePercentileEstimate(fraction)
		}
	default:
		c.ranking.firstNeeded = func(n int64) int64 { return int64(fraction * float64(n-1)) }
		c.ofRanks = func(values *valueIndex, n int64) value.Value {
			rank := fraction * float64(n-1)
			low, high := values.nth(int64(rank)).Float(), values.nth(int64(math.Ceil(rank))).Float()
			if low == high {
				return value.OfFloat(low)
			}
			return value.OfFloat(low + float64((rank-math.Floor(rank))*(high-low)))
		}
	}
}

func (c *Call) definePercentileEstimate(fraction float64) {
	sketch := sketches.Quantiles[float64](0.01, fraction)()
	c.isSketch = true
	c.fold = func(s *Slot, v value.Value, times int64) {
		if f := v.Float(); math.IsNaN(f - f) {
			value.Fail("approx_percentile does not accept %v; exclude it with FILTER", f)
		}
		for range times {
			s.more().Histogram = sketch.Add(s.more().Histogram, v.Float())
		}
	}
	c.merge = func(s, from *Slot) { s.more().Histogram = sketch.Merge(s.more().Histogram, from.More.Histogram) }
	c.result = func(s *Slot) value.Value { return value.OfFloat(sketch.Result(s.More.Histogram)[0]) }
}

// defineBitwise defines bit_and and bit_or.
func (c *Call) defineBitwise(and bool) {
	c.Type = c.arg.Type
	c.foldWith(func(s *Slot, v value.Value, _ int64) {
		if and && s.Count > 0 {
			s.Value.N &= v.N
		} else {
			s.Value.N |= v.N
		}
	})
}
