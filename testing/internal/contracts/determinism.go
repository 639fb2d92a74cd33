package contracts

import (
	"cmp"
	"context"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// minRepeatedCalls is the least number of calls that check a function. One that iterates over a small map often repeats its
// order by chance.
const minRepeatedCalls = 200

// A call is an element of a fused transform, with its outputs.
type call struct {
	meta    model.Meta
	input   snapshot
	outputs []output
	// element is the input itself, because its encoding lacks the locations of times.
	element reflect.Value
}

type output struct {
	snapshot
	port int
}

func (c *call) addOutput(port int, v any) {
	s, _ := snapshotOf(reflect.ValueOf(v))
	c.outputs = append(c.outputs, output{s, port})
}

// sortedOutputs removes the order of the outputs, which a retraction need not repeat.
func (c *call) sortedOutputs() []output {
	slices.SortFunc(c.outputs, func(a, b output) int { return cmp.Or(a.port-b.port, cmp.Compare(a.encoded, b.encoded)) })
	return c.outputs
}

// mustBeDeterministic reports whether n computes its output again for each retraction, within one call.
func mustBeDeterministic(n *model.Node) bool {
	isBuffering := slices.ContainsFunc(plan.FunctionsOf(n), func(fn any) bool {
		_, ok := fn.(interface{ Flush(context.Context) error })
		return ok
	})
	passesRetractions := n.Inputs[0].Windowing.Retractions && len(n.Outputs) > 0 && n.Outputs[0].Windowing.Retractions
	return passesRetractions && HasUserFunction(n) && !n.Traits.CallsService && !n.Traits.Retimes && !isBuffering
}

// RetractsResults reports whether n computes a table from rows or retractions, and must therefore be deterministic.
func RetractsResults(n *model.Node) bool {
	retracts := func(c *model.Collection) bool { return c.Windowing.TakenBack != nil }
	return (n.Traits.KeepsTable || slices.ContainsFunc(n.Inputs, retracts)) && slices.ContainsFunc(n.Outputs, retracts)
}

// NeedsRepetition reports whether only a repetition of the whole job can show that the user's code in n is deterministic.
func NeedsRepetition(n *model.Node) bool {
	return RetractsResults(n) && HasUserFunction(n) && !(n.Class == model.Fused && mustBeDeterministic(n))
}

func (c *Checker) beginCall(op *engine.Op, meta *model.Meta, input snapshot, element reflect.Value) {
	if mustBeDeterministic(op.Node) && input != (snapshot{}) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.currentCalls[op] = &call{meta: *meta, input: input, element: pointerToCopy(element.Elem())}
	}
}

func (c *Checker) recordOutput(op *engine.Op, port int, v any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if current := c.currentCalls[op]; current != nil {
		current.addOutput(port, v)
	}
}

func (c *Checker) endCall(op *engine.Op) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if current := c.currentCalls[op]; current != nil && !op.Failed() {
		c.calls[op.Node] = append(c.calls[op.Node], current)
	}
	delete(c.currentCalls, op)
}

const determinismRemedy = "downstream of a table, it is called again to retract its result, so it must not depend on the clock, random numbers, map order or changing variables; compute such values before the table, or after transforms.Changes"

func (c *Checker) checkDeterministic(ctx context.Context, n *model.Node, atAnotherTime func(func())) {
	if len(c.calls[n]) == 0 {
		return
	}
	c.repeatCalls(ctx, n)
	if !slices.ContainsFunc(plan.FunctionsOf(n), mayBlock) {
		atAnotherTime(func() { c.repeatCalls(ctx, n) })
	}
}

// MayUseNetwork reports whether the user's code in n is of a kind that calls services.
func MayUseNetwork(n *model.Node) bool {
	return n.Traits.CallsService || HasUserFunction(n) && userCombinerOf(n) == nil && slices.ContainsFunc(plan.FunctionsOf(n), mayBlock)
}

// mayBlock reports whether a function or DoFn receives a context. It may then use the network, which a simulated clock does not
// support.
func mayBlock(fn any) bool {
	t := reflect.TypeOf(fn)
	return t.Kind() != reflect.Func || t.NumIn() > 0 && t.In(0) == reflect.TypeFor[context.Context]()
}

func (c *Checker) repeatCalls(ctx context.Context, n *model.Node) {
	calls := c.calls[n]
	var again call
	feed := func(emit func(*model.Meta, any)) {
		for i := range max(len(calls), minRepeatedCalls) {
			first := calls[i%len(calls)]
			if !first.input.matches(first.element) {
				continue
			}
			again = call{meta: first.meta}
			emit(&again.meta, first.element.Interface())
			if !slices.Equal(first.sortedOutputs(), again.sortedOutputs()) {
				c.report(n, "the function is not deterministic: for %s it gave %s, and then %s; %s", first.input, first.outputs, again.outputs, determinismRemedy)
				return
			}
		}
	}
	if err := engine.RunFused(ctx, n, feed, again.addOutput); err != nil {
		c.report(n, "the function failed for a row that it had accepted: %v; %s", err, determinismRemedy)
	}
}
