package streamtest

import (
	"reflect"
	"testing"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// WantFinal asserts that the last panes of the keys in window w together contain exactly these values, in any order.
//
// A key's last pane is the one that the key emitted most recently, even if its trigger could have fired again. The pane
// includes only the elements emitted in that script step, and its contents depend on the pane mode. An accumulating
// pane covers all of the key's input, so the last one is the final result. With retracting panes, the final
// result is all elements that have not been retracted. A discarding pane covers only the input
// since the previous pane, so [Captured.WantInWindow] is usually the better check. An element that was not emitted by a
// trigger firing counts as a last pane of its own.
//
// The key of a [model.KV] is its Key. Any other element, such as a struct, has the key of the aggregation result that it
// was mapped from. If accumulating or discarding panes fire several times, only element-wise transforms such as Map may
// lie between the aggregation and such an element. If a Filter removes a key's last pane, the key has no final
// result. That cannot be observed across a Reshuffle or an asynchronous call: the assertion then fails, except that for a
// model.KV the previous pane counts as the last.
func (k *Captured[T]) WantFinal(t testing.TB, w model.Window, want ...T) {
	t.Helper()
	k.recording.wantFinal(t, w, want)
}

func (k *recording) wantFinal(t testing.TB, w model.Window, want any) {
	t.Helper()
	if !k.requireRun(t) {
		return
	}
	if n := findHiddenFilter(k.input.Collection()); n != nil && keyType(k.valueType) == nil {
		t.Fatalf("WantFinal of %s: %s may remove a key's last pane, which cannot be observed from here; check the aggregation's output or a Map or Filter of it, or use WantInWindow", k.name(), n.Name)
	}
	fired, ok := k.finalPaneElements(w)
	if !ok {
		t.Fatalf("WantFinal of %s: elements of type %v cannot be traced to their pane's key; check the aggregation's output or a Map of it, or use WantInWindow", k.name(), k.valueType)
	}
	k.checkValues(t, " in final panes of "+formatWindow(w), fired, want)
}

// A paneOrigin is a pane of the aggregation upstream of a Capture.
type paneOrigin struct {
	key        any
	index      int64
	step       int
	superseded bool // the key has a later pane in the same window, which may not have reached the Capture
}

type keyWindow struct {
	key    any
	window model.Window
}

// tracedOutput returns the output of the exchange from whose panes the elements of c are mapped. It returns nil if
// panes do not replace each other, cannot be traced, or all reach c with their keys.
func tracedOutput(c *model.Collection) *model.Collection {
	needed := keyType(c.Type) == nil && !hasSingleKey(c)
	// A call to a service returns while another element is being processed.
	for n := c.Producer; n.Class == model.Fused && len(n.Inputs) == 1 && !n.Traits.CallsService; n = c.Producer {
		c, needed = n.Inputs[0], needed || !n.Traits.KeepsAll
	}
	if !needed || c.Producer.Class != model.Exchange || c.Windowing.Several == nil || keyType(c.Type) == nil && !hasSingleKey(c) {
		return nil
	}
	return c
}

// watchPanes returns a variable that holds the pane from which the current input of the Capture op was mapped, or nil.
func (k *recording) watchPanes(op *engine.Op) **paneOrigin {
	current := new(*paneOrigin)
	if c := tracedOutput(op.Node.Inputs[0]); c != nil {
		op.WatchUpstream(c, func(m *model.Meta, v any) {
			if *current = nil; v == nil {
				return
			}
			k.mu.Lock()
			defer k.mu.Unlock()
			id, step := keyWindow{keyOf(reflect.ValueOf(v).Elem().Interface()), m.Window}, k.currentStep()
			if before := k.latestPanes[id]; before == nil || before.index != m.Pane.Index || before.step != step {
				if k.latestPanes[id] = (&paneOrigin{key: id.key, index: m.Pane.Index, step: step}); before != nil {
					before.superseded = true
				}
			}
			*current = k.latestPanes[id]
		})
	}
	return current
}

// findHiddenFilter returns a transform that may remove a pane of c where watchPanes cannot observe it, or nil.
func findHiddenFilter(c *model.Collection) *model.Node {
	several := c.Windowing.Several
	if traced := tracedOutput(c); traced != nil {
		c = traced
	}
	for n := c.Producer; several != nil && len(n.Inputs) == 1 && n.Inputs[0].Windowing.Several == several; n = n.Inputs[0].Producer {
		if !n.Traits.KeepsAll {
			return n
		}
	}
	return nil
}

// finalPaneElements returns the elements of each key's last pane in w, and their retractions. It relies on arrival order rather
// than the pane index, because the index restarts at 0 after a table row is deleted. It returns false if a key is needed but unknown.
func (k *recording) finalPaneElements(w model.Window) (fired []Fired[any], ok bool) {
	var keys []any // in arrival order
	last := map[any][]Fired[any]{}
	c := k.input.Collection()
	retracts, hasKeys := c.Windowing.TakenBack != nil, keyType(k.valueType) != nil || hasSingleKey(c)
	for i, e := range k.emitted {
		if e.Window != w {
			continue
		}
		if e.Pane.Timing == model.Unknown || retracts { // a join's results stay valid in later panes, until they are retracted
			fired = append(fired, e)
			continue
		}
		key := keyOf(e.Value)
		switch origin := k.origins[i]; {
		case origin != nil && origin.superseded:
			continue
		case hasKeys:
		case origin != nil:
			key = origin.key
		case c.Windowing.Several == nil && e.Pane.Index == 0: // each key has only this pane
			fired = append(fired, e)
			continue
		default:
			return nil, false
		}
		pane, ok := last[key]
		if !ok {
			keys = append(keys, key)
		}
		switch samePane := len(pane) > 0 && pane[0].Pane.Index == e.Pane.Index; {
		case len(pane) == 0, samePane && (e.Pane.Retraction || e.Step == pane[0].Step):
			last[key] = append(pane, e)
		case !e.Pane.Retraction:
			last[key] = []Fired[any]{e}
		}
	}
	for _, key := range keys {
		fired = append(fired, last[key]...)
	}
	return fired, true
}

// hasSingleKey reports whether the nearest aggregations upstream of c, which assign its pane indices, each have a
// single key. It returns true if there is no such aggregation.
func hasSingleKey(c *model.Collection) bool {
	for _, in := range c.Producer.Inputs {
		if c.Producer.Class == model.Exchange && in.Type.Kind() == reflect.Struct {
			if key, ok := in.Type.FieldByName("Key"); ok && key.Type != reflect.TypeFor[struct{}]() {
				return false
			} else if ok {
				continue // an aggregation assigns new pane indices
			}
		}
		if !hasSingleKey(in) {
			return false
		}
	}
	return true
}
