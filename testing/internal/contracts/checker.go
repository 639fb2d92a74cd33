// Package contracts implements streamtest.CheckContracts. A [Checker] records elements while a job runs, and examines the user's
// functions afterwards.
//
// Invariant: no user function is called additionally while the job runs, so the checks do not change its results.
package contracts

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// maxElements is the number of elements that are checked at each input and output of a task's transform.
const maxElements = 10_000

// A Checker checks one job, whose processes may each build the pipeline anew. It implements [engine.Interceptor].
type Checker struct {
	mu sync.Mutex
	// nodes has the transforms of all processes.
	nodes []*model.Node
	// violations has the first violation of each transform.
	violations map[*model.Node]string
	// hasFoundMutation suppresses further mutations, because one changes the elements of all transforms that share the memory.
	hasFoundMutation bool
	watched          []watchedValue
	sideReads        map[sideValue]int
	combined         map[*model.Node][]windowedPair
	calls            map[*model.Node][]*call
	currentCalls     map[*engine.Op]*call
}

// NewChecker returns a Checker that has seen no element.
func NewChecker() *Checker {
	return &Checker{
		violations:   map[*model.Node]string{},
		sideReads:    map[sideValue]int{},
		combined:     map[*model.Node][]windowedPair{},
		calls:        map[*model.Node][]*call{},
		currentCalls: map[*engine.Op]*call{},
	}
}

// WrapInput implements [engine.Interceptor].
func (c *Checker) WrapInput(op *engine.Op, _ int, emit any) any {
	c.addNode(op.Node)
	next := reflect.ValueOf(emit)
	isTyped := next.Type().In(1).Kind() == reflect.Pointer
	if !isTyped || op.Node.Class == model.Fused && !HasUserFunction(op.Node) && !op.Node.Traits.ExposesMeta {
		return emit
	}

	count := 0
	return reflect.MakeFunc(next.Type(), func(args []reflect.Value) []reflect.Value {
		if count++; count > maxElements {
			return next.Call(args)
		}
		meta, element := args[0].Interface().(*model.Meta), args[1]
		before, isEncodable := snapshotOf(element)
		switch {
		case !isEncodable && op.Node.Class == model.Exchange:
			next.Call(args)
		case op.Node.Class == model.Exchange:
			next.Call([]reflect.Value{args[0], c.shuffle(op.Node, meta, before, element)})
		default:
			c.beginCall(op, meta, before, element)
			next.Call(args)
			c.endCall(op)
			c.checkUnchanged(watchedValue{op.Node, modifiedInput, before, element})
		}
		return nil
	}).Interface()
}

func (c *Checker) addNode(n *model.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Contains(c.nodes, n) {
		c.nodes = append(c.nodes, n)
	}
}

// shuffle returns the copy of an element that a worker would receive. The copy also separates the sender's memory from the
// receiver's, so that a mutation is attributed to the right one.
func (c *Checker) shuffle(n *model.Node, meta *model.Meta, sent snapshot, element reflect.Value) reflect.Value {
	received, err := sent.decode()
	if err != nil {
		c.report(n, "the element %s cannot be decoded after it was encoded: %v; make UnmarshalBinary read what MarshalBinary writes", format(element), err)
		return element
	}
	if !areEqual(element, received) {
		c.report(n, "an element changes when it is encoded: %s becomes %s; make MarshalBinary and UnmarshalBinary keep every field, or give the type an Equal method if the difference does not matter", format(element), format(received))
	}
	if HasUserFunction(n) || n.Traits.LooksUp || n.Traits.AwaitsWindows {
		c.watch(n, modifiedShuffled, received)
	}
	if !meta.Pane.Retraction && userCombinerOf(n) != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.combined[n] = append(c.combined[n], windowedPair{sent, windowOf(n, meta)})
	}
	return received
}

// WatchOutput implements [engine.Interceptor].
func (c *Checker) WatchOutput(op *engine.Op, port int) func(*model.Meta, any) {
	if op.Node.Class == model.Source || !HasUserFunction(op.Node) && !op.Node.Traits.LooksUp {
		return nil
	}
	c.addNode(op.Node)
	count := 0
	return func(_ *model.Meta, v any) {
		c.recordOutput(op, port, v)
		if count++; count <= maxElements {
			c.watch(op.Node, modifiedOutput, reflect.ValueOf(v))
		}
	}
}

// Finish completes the checks after the job has ended, and returns the violations in the order of their transforms.
// atAnotherTime must call its argument, if possible with a different clock.
func (c *Checker) Finish(ctx context.Context, p *model.Pipeline, atAnotherTime func(func())) (violations []string) {
	for _, m := range p.Metrics() {
		defer m.Restore(m.Snapshot())
	}
	for _, w := range c.watched {
		c.checkUnchanged(w)
	}
	slices.SortStableFunc(c.nodes, func(a, b *model.Node) int { return a.ID - b.ID })
	for _, n := range c.nodes {
		c.checkCombiner(n)
		c.checkDeterministic(ctx, n, atAnotherTime)
		if v := c.violations[n]; v != "" {
			violations = append(violations, fmt.Sprintf("%v: %s: %s", n.Site, NameOf(p, n), v))
		}
	}
	return violations
}

func (c *Checker) report(n *model.Node, format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.violations[n] == "" {
		c.violations[n] = fmt.Sprintf(format, args...)
	}
}
