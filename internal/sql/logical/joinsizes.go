package logical

import (
	"cmp"
	"maps"
	"math/bits"
	"slices"

	"github.com/millrace/millrace/internal/sql/expr"
)

// An InputSet is a subset of the inputs of an inner join, with a bit for each.
type InputSet uint64

// MaxInputs is the capacity of an [InputSet].
const MaxInputs = 64

// InputsOf returns the inputs whose columns e uses.
func InputsOf(e *expr.Expr, inputs []*Node) (set InputSet) {
	for i, input := range inputs {
		if e.Uses(input.Has) {
			set |= 1 << i
		}
	}
	return set
}

// Contains reports whether s has all inputs of another set.
func (s InputSet) Contains(other InputSet) bool { return s&other == other }

// Len returns the number of inputs.
func (s InputSet) Len() int { return bits.OnesCount64(uint64(s)) }

// First returns the index of the first input.
func (s InputSet) First() int { return bits.TrailingZeros64(uint64(s)) }

// EqualityClasses groups the expressions that the given equalities make equal, directly or through others.
func EqualityClasses(equalities []*expr.Expr) (classes [][]*expr.Expr) {
	classOf := func(e *expr.Expr) int {
		i := slices.IndexFunc(classes, func(class []*expr.Expr) bool { return slices.ContainsFunc(class, e.Equal) })
		if i >= 0 {
			return i
		}
		classes = append(classes, []*expr.Expr{e})
		return len(classes) - 1
	}
	for _, c := range equalities {
		first := classOf(c.Args[0])
		second := classOf(c.Args[1])
		if first != second {
			classes[first] = append(classes[first], classes[second]...)
			classes = slices.Delete(classes, second, second+1)
		}
	}
	return classes
}

// JoinSizes estimates the inner join of each subset of some inputs. An estimate does not depend on the order of joining.
type JoinSizes struct {
	inputs []*estimate
	// all has the columns of all inputs.
	all    *estimate
	keys   []joinKey
	others []joinFilter
	// correlations has the results of correlation, by pair of inputs.
	correlations map[InputSet]float64
}

// A joinKey is a class of equal expressions, which some inputs have.
type joinKey struct {
	inputs InputSet
	// members has an estimate for each of those inputs, by its index.
	members []columnEstimate
}

// A joinFilter is a condition that keeps a share of the rows once its inputs are joined.
type joinFilter struct {
	inputs InputSet
	share  float64
}

// JoinSizes returns the estimates for joining at most [MaxInputs] inputs on the given conditions.
func (e *Estimator) JoinSizes(inputs []*Node, conditions []*expr.Expr) *JoinSizes {
	j := &JoinSizes{all: &estimate{columns: map[*expr.Column]columnEstimate{}}, correlations: map[InputSet]float64{}}
	for _, input := range inputs {
		s := e.of(input)
		j.inputs = append(j.inputs, s)
		j.all.isGuess = j.all.isGuess || s.isGuess
		j.all.unfiltered = max(j.all.unfiltered, s.unfiltered)
		for _, c := range input.Columns {
			j.all.columns[c] = s.values(expr.Of(c))
		}
	}

	var equalities []*expr.Expr
	for _, c := range conditions {
		if isJoinKey(c, inputs) {
			equalities = append(equalities, c)
		} else if !e.IgnoresFilters {
			j.others = append(j.others, joinFilter{InputsOf(c, inputs), j.all.selectivity(c)})
		}
	}

	// After the join, each column of a class has only the values of its smallest member.
	joined := map[*expr.Column]columnEstimate{}
	for _, class := range EqualityClasses(equalities) {
		key, smallest := j.keyOf(class, inputs, e.IgnoresGuessedKeys)
		j.keys = append(j.keys, key)
		for _, member := range class {
			if member.Column != nil {
				joined[member.Column] = smallest
			}
		}
	}
	maps.Copy(j.all.columns, joined)
	return j
}

// isJoinKey reports whether c is an equality whose operands each use one input.
func isJoinKey(c *expr.Expr, inputs []*Node) bool {
	isEquality := c.Op == "=" || c.Op == "is not distinct from"
	return isEquality && InputsOf(c.Args[0], inputs).Len() == 1 && InputsOf(c.Args[1], inputs).Len() == 1
}

// keyOf returns the key of a class, and its member with the fewest values.
func (j *JoinSizes) keyOf(class []*expr.Expr, inputs []*Node, ignoresGuesses bool) (key joinKey, smallest columnEstimate) {
	var members []columnEstimate
	for _, e := range class {
		key.inputs |= InputsOf(e, inputs)
		members = append(members, j.all.values(e))
	}
	smallest = slices.MinFunc(members, func(a, b columnEstimate) int { return cmp.Compare(a.Distinct, b.Distinct) })

	guess := 1.0
	if !ignoresGuesses {
		guess = guessKeyValues(members, smallest)
	}
	key.members = make([]columnEstimate, len(inputs))
	for i, m := range members {
		if !m.isCounted {
			m = columnEstimate{ColumnStatistics: ColumnStatistics{Distinct: guess}}
		}
		key.members[InputsOf(class[i], inputs).First()] = m
	}
	return key, smallest
}

// guessKeyValues assumes that the smallest member is a primary key, to which the others refer. A range has more values
// than its column if keys are sparse, so a member has more values than that key only as far as its range is wider.
func guessKeyValues(members []columnEstimate, smallest columnEstimate) float64 {
	values := smallest.Distinct
	for _, m := range members {
		if m.Step > 0 && smallest.Step > 0 {
			values = max(values, min(m.Distinct, smallest.Distinct*m.width()/smallest.width()))
		}
	}
	return values
}

// values returns the number of values by which the key joins an input with a set of others. The side with more values is
// assumed to have all those of the other side.
func (k joinKey) values(joined InputSet, input int) float64 {
	fewest := float64(maxRows)
	for rest := joined & k.inputs; rest != 0; rest &= rest - 1 {
		fewest = min(fewest, k.members[rest.First()].Distinct)
	}
	return max(fewest, k.members[input].Distinct)
}

// Rows returns the estimated rows of the join of a set of inputs.
func (j *JoinSizes) Rows(set InputSet) float64 {
	rows := 1.0
	var joined InputSet
	for i, input := range j.inputs {
		if set.Contains(1 << i) {
			rows = min(rows*input.rows/j.keyValues(joined, i), maxRows)
			joined |= 1 << i
		}
	}
	for _, f := range j.others {
		if set.Contains(f.inputs) {
			rows *= f.share
		}
	}
	return max(rows, 1)
}

// keyValues returns the number of values of the key by which an input is joined with a set of others.
func (j *JoinSizes) keyValues(joined InputSet, input int) float64 {
	values := 1.0
	for _, key := range j.keys {
		if key.inputs.Contains(1<<input) && key.inputs&joined != 0 {
			values = min(values*key.values(joined, input), maxRows)
		}
	}

	excess := 1.0
	for other := range j.inputs {
		if joined.Contains(1 << other) {
			excess = max(excess, j.correlation(input, other))
		}
	}
	return max(values/excess, 1)
}

// correlation returns the factor by which a composite key of two inputs has fewer values than if its columns were
// independent.
func (j *JoinSizes) correlation(a, b int) float64 {
	pair := InputSet(1<<a | 1<<b)
	if factor, ok := j.correlations[pair]; ok {
		return factor
	}
	product := 1.0
	largest := 1.0
	var ofA, ofB []storedColumn
	for _, key := range j.keys {
		if key.inputs.Contains(pair) {
			values := key.values(1<<a, b)
			product = min(product*values, maxRows)
			largest = max(largest, values)
			ofA = append(ofA, key.members[a].stored)
			ofB = append(ofB, key.members[b].stored)
		}
	}

	factor := 1.0
	if len(ofA) > 1 {
		// Without a sample, the key is assumed to be unique in the smaller table.
		sampled := max(sampledDistinct(ofA...), sampledDistinct(ofB...))
		combinations := cmp.Or(sampled, min(j.inputs[a].unfiltered, j.inputs[b].unfiltered))
		factor = product / max(combinations, largest)
	}
	j.correlations[pair] = factor
	return factor
}
