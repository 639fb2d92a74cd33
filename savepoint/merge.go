package savepoint

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/inspect"
	"github.com/millrace/millrace/model"
)

// A merger combines the newly built state of an aggregation with its saved state. Elements can reproduce accumulators,
// but not the history of a window: its trigger state, pane counts and retractions. The merger therefore keeps the saved
// entry if the accumulators are unchanged, and rejects a changed entry that would give wrong results.
type merger struct {
	replacement
	saved, built *inspect.State
	sameSchema   bool // saved entries can be kept
	feedsState   bool // a downstream transform has state
}

// newMerger returns the merger for the state with the given stored name, or nil if there is no history to keep.
func (r replacement) newMerger(built *inspect.Checkpoint, name string) *merger {
	_, state := inspect.SplitName(name)
	if r.From == nil || state != inspect.WindowsState && state != inspect.ClosedState {
		return nil
	}
	isWanted := func(s *inspect.State) bool { return s.Transform.Name == r.Transform && s.Name == state }
	i, j := slices.IndexFunc(r.From.c.States, isWanted), slices.IndexFunc(built.States, isWanted)
	if i < 0 || j < 0 {
		return nil
	}
	g := &merger{replacement: r, saved: r.From.c.States[i], built: built.States[j], feedsState: feedsState(r.From.c, r.Transform)}
	g.sameSchema = g.saved.LatestSchema().Text() == g.built.LatestSchema().Text()
	return g
}

// write writes the merged entries as the state with the given ID.
func (g *merger) write(ctx context.Context, id uint32, put putFunc) error {
	err := scanWithCounterparts(ctx, g.built, g.saved, func(e, saved *backend.StoredEntry, now, before []inspect.Window) error {
		if saved != nil && g.sameSchema && sameValues(before, now, accumulatorsOf) {
			g.saved.Encode(id, saved, put)
			return nil
		}
		if version := len(g.saved.Schemas) - 1; g.sameSchema { // the state keeps the saved schema history
			for _, v := range e.Values {
				v[0] = byte(version)
			}
			e.JournalVersion = version
		}
		g.built.Encode(id, e, put)
		return g.checkChange(e, before, now)
	})
	if err != nil {
		return err
	}
	return scanWithCounterparts(ctx, g.saved, g.built, func(e, built *backend.StoredEntry, before, _ []inspect.Window) error {
		switch {
		case g.saved.Name == inspect.ClosedState && g.overlaps(before): // the accumulators were also added to pending slices
			return g.reject(e, overlapReason)
		case built != nil:
		case g.roundTrip && g.sameSchema && sameValues(before, nil, accumulatorsOf): // ReadAccumulators omits empty accumulators
			g.saved.Encode(id, e, put)
		default:
			return g.checkChange(e, before, nil)
		}
		return nil
	})
}

const overlapReason = "its windows overlap, so each accumulator would be added to several of them"

// checkChange returns an error if replacing the windows of an entry would give wrong results.
func (g *merger) checkChange(e *backend.StoredEntry, before, now []inspect.Window) error {
	_, merging := g.windowFn().(model.MergingWindowFn)
	isNew := func(w inspect.Window) bool {
		return !slices.ContainsFunc(before, func(b inspect.Window) bool { return b.Bounds == w.Bounds })
	}
	switch {
	case now != nil && g.overlaps(before):
		return g.reject(e, overlapReason)
	case g.roundTrip && merging && before != nil && slices.ContainsFunc(now, isNew):
		return g.reject(e, "the bounds of its sessions would change")
	case g.feedsState && !sameValues(before, now, func(w inspect.Window) []inspect.Encoded { return w.Emitted }):
		return g.reject(e, "its next retraction would not match the result that downstream transforms hold")
	}
	return nil
}

func (g *merger) reject(e *backend.StoredEntry, reason string) error {
	key, _ := g.saved.KeyJSON(e.Key)
	return fmt.Errorf("savepoint.Write cannot write the key %.200s of %q: %s; change accumulators with savepoint.UpdateAccumulators, and add or delete keys through the job's input", key, g.Transform, reason)
}

func (g *merger) windowFn() model.WindowFn { return g.node.Inputs[0].Windowing.Strategy.Windows }

// overlaps reports whether an accumulator that was read from these windows has a timestamp that is in several windows.
func (g *merger) overlaps(windows []inspect.Window) bool {
	stage, _ := g.From.c.Stage(g.Transform)
	return g.roundTrip && g.windowFn() != nil && slices.ContainsFunc(windows, func(w inspect.Window) bool {
		return len(w.Values) > 0 && len(g.windowFn().AssignWindows(nil, clampToWindow(stage.Watermark, w.Bounds))) > 1
	})
}

// scanWithCounterparts visits each entry of s together with the corresponding entry of the other state, or nil, and the
// windows of both entries.
func scanWithCounterparts(ctx context.Context, s, other *inspect.State, visit func(e, counterpart *backend.StoredEntry, windows, counterparts []inspect.Window) error) error {
	return s.Scan(0, backend.DefaultKeyGroups, nil, false, func(e *backend.StoredEntry) error {
		windows, err := s.Windows(e)
		if err != nil || ctx.Err() != nil {
			return cmp.Or(s.WrapError(err), context.Cause(ctx))
		}
		found := false
		err = other.Lookup(e.Group, e.Key, func(o *backend.StoredEntry) error {
			if o.Window != e.Window {
				return nil
			}
			counterparts, err := other.Windows(o)
			if found = true; err != nil {
				return other.WrapError(err)
			}
			return visit(e, o, windows, counterparts)
		})
		if err != nil || found {
			return err
		}
		return visit(e, nil, windows, nil)
	})
}

func accumulatorsOf(w inspect.Window) []inspect.Encoded { return w.Values }

// sameValues reports whether two lists of windows have equal values. It ignores windows without values.
func sameValues(a, b []inspect.Window, values func(inspect.Window) []inspect.Encoded) bool {
	isEmpty := func(w inspect.Window) bool { return len(values(w)) == 0 }
	return slices.EqualFunc(slices.DeleteFunc(slices.Clone(a), isEmpty), slices.DeleteFunc(slices.Clone(b), isEmpty), func(v, w inspect.Window) bool {
		return v.Bounds == w.Bounds && slices.EqualFunc(values(v), values(w), func(x, y inspect.Encoded) bool { return bytes.Equal(x.JSON, y.JSON) })
	})
}

// feedsState reports whether a transform with state is downstream of the named transform.
func feedsState(c *inspect.Checkpoint, transform string) bool {
	reached := map[int]bool{}
	for i, t := range c.Manifest.Transforms { // in topological order
		downstream := slices.ContainsFunc(t.Inputs, func(input int) bool { return reached[input] })
		if _, err := c.StatesOf(t.Name); downstream && err == nil {
			return true
		}
		reached[i] = downstream || t.Name == transform
	}
	return false
}

// readsStateOf reports whether p reads the saved state of the named transform.
func readsStateOf(p *model.Pipeline, transform string) bool {
	return p != nil && slices.ContainsFunc(p.Nodes(), func(n *model.Node) bool {
		spec, ok := n.Spec.(engine.SourceSpec)
		if !ok {
			return false
		}
		src, ok := spec.Reads().(*entrySource)
		return ok && len(src.states) > 0 && src.states[0].Transform.Name == transform
	})
}
