package contracts

import (
	"fmt"
	"reflect"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/util/valuetext"
	"github.com/millrace/millrace/model"
)

// maxCombinedValues is the number of a key's values that are checked. The check is quadratic in it.
const maxCombinedValues = 24

// A combiner has the methods of a model.Combiner.
type combiner struct{ empty, add, merge, result reflect.Value }

func userCombinerOf(n *model.Node) *combiner {
	if !n.Traits.AwaitsWindows || !HasUserFunction(n) {
		return nil
	}
	for _, fn := range plan.FunctionsOf(n) {
		v := reflect.ValueOf(fn)
		c := combiner{v.MethodByName("New"), v.MethodByName("Add"), v.MethodByName("Merge"), v.MethodByName("Result")}
		if c.empty.IsValid() && c.add.IsValid() && c.merge.IsValid() && c.result.IsValid() {
			return &c
		}
	}
	return nil
}

// checkCombiner splits the values of each key in all ways that keep their order, and compares the merged parts with the whole.
func (c *Checker) checkCombiner(n *model.Node) {
	defer func() {
		if r := recover(); r != nil {
			c.report(n, "the combiner panicked when its accumulators were merged: %v; implement Merge, because runners merge accumulators in all kinds of windows", r)
		}
	}()
	for _, pairs := range groupByKeyAndWindow(c.combined[n]) {
		for split := range len(pairs) + 1 {
			// Splits with an empty part come last, because they make poor examples.
			if problem := userCombinerOf(n).check(pairs, (split+1)%(len(pairs)+1)); problem != "" {
				c.report(n, "%s", problem)
				return
			}
		}
	}
}

type windowedPair struct {
	snapshot
	window model.Window
}

// windowOf returns one window of an input element of n. All sessions count as one, because they may merge.
func windowOf(n *model.Node, meta *model.Meta) model.Window {
	w := n.Inputs[0].Windowing
	if _, isMerging := w.Strategy.Windows.(model.MergingWindowFn); isMerging || w.Strategy.Windows == nil {
		return model.GlobalWindow
	}
	if !w.Assigned {
		if windows := w.Strategy.Windows.AssignWindows(nil, meta.Timestamp); len(windows) > 0 {
			return windows[0]
		}
	}
	return meta.Window
}

func groupByKeyAndWindow(pairs []windowedPair) (groups [][]snapshot) {
	indexes := map[[2]any]int{}
	for _, pair := range pairs {
		key := [2]any{fieldOf(pair.snapshot, "Key").Interface(), pair.window}
		i, isKnown := indexes[key]
		if !isKnown {
			i, indexes[key] = len(groups), len(groups)
			groups = append(groups, nil)
		}
		if len(groups[i]) < maxCombinedValues {
			groups[i] = append(groups[i], pair.snapshot)
		}
	}
	return groups
}

func fieldOf(pair snapshot, name string) reflect.Value {
	decoded, _ := pair.decode() // it was decoded when it was shuffled
	return decoded.Elem().FieldByName(name)
}

var roundingErrors = cmp.Options{cmpopts.EquateApprox(1e-5, 1e-9)}

func (c *combiner) check(pairs []snapshot, split int) (problem string) {
	whole := c.accumulate(pairs)
	want := pointerToCopy(invoke(c.result, whole))
	for i := 0; split == 1 && i < minRepeatedCalls; i++ {
		if again := pointerToCopy(invoke(c.result, whole)); !areEqual(want, again, roundingErrors) {
			return fmt.Sprintf("Result gives %s and then %s for one accumulator; it must not modify the accumulator, and must sort what it takes from a map", format(want), format(again))
		}
	}
	if stored, isEncodable := snapshotOf(pointerToCopy(whole)); isEncodable {
		restored, err := stored.decode()
		if err != nil || !areEqual(want, pointerToCopy(invoke(c.result, restored.Elem())), roundingErrors) {
			return fmt.Sprintf("the result for %s differs once the accumulator has been encoded and decoded; make MarshalBinary and UnmarshalBinary keep every field", describeValues(pairs))
		}
	}

	second := pointerToCopy(c.accumulate(pairs[split:]))
	before, isEncodable := snapshotOf(second)
	got := pointerToCopy(invoke(c.result, invoke(c.merge, c.accumulate(pairs[:split]), second.Elem())))
	if !areEqual(want, got, roundingErrors) {
		return fmt.Sprintf("Merge disagrees with Add: adding %s gives %s, but merging the accumulators of %s and %s gives %s; the result must not depend on how the values are divided, and New must return an empty accumulator",
			describeValues(pairs), format(want), describeValues(pairs[:split]), describeValues(pairs[split:]), format(got))
	}
	if isEncodable && !before.matches(second) {
		return fmt.Sprintf("Merge modified its second argument from %s to %s; other windows may share it, so modify only the first", before, format(second))
	}
	return ""
}

func (c *combiner) accumulate(pairs []snapshot) reflect.Value {
	accumulator := invoke(c.empty)
	for _, pair := range pairs {
		accumulator = invoke(c.add, accumulator, fieldOf(pair, "Value"))
	}
	return accumulator
}

func invoke(method reflect.Value, args ...reflect.Value) reflect.Value { return method.Call(args)[0] }

func describeValues(pairs []snapshot) string {
	values := []any{}
	for _, pair := range pairs {
		values = append(values, fieldOf(pair, "Value").Interface())
	}
	return valuetext.Format(values, 200)
}
