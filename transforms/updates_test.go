package transforms_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// These tests cover updates: a pane together with the retractions that precede it.

// prices returns two values for tea and one for salt.
func prices(p *model.Pipeline) keyed {
	return streamtest.NewStream[model.KV[string, int]](p).
		Add(10*second, of("tea", 3)...).
		Add(20*second, of("salt", 1)...).
		Add(30*second, of("tea", 4)...).
		End()
}

func TestASideInputKeepsUpdatesTogether(t *testing.T) {
	var p model.Pipeline
	names := transforms.AsMap(transforms.Create(&p, model.KVOf("tea", 10), model.KVOf("salt", 20)))
	named := transforms.MapWith(transforms.Table(prices(&p)), names, func(v model.KV[string, int], names transforms.MapView[string, int]) model.KV[string, int] {
		n, _ := names.Get(v.Key)
		return model.KVOf(v.Key, n+v.Value)
	})
	wantChanges(t, changesOf(t, &p, named), "insert : 0 tea: 13; ", "insert : 0 salt: 21; ", "update tea: 13 tea: 14; ")
}

// A window's side input, the factor, arrives after the window's sum has fired two panes.
func TestElementsReleasedByASideInputAreOneStep(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	rows, factor := streamtest.Input[model.KV[string, int]](s, "rows"), streamtest.Input[int](s, "factor")
	rows.Add(10*second, of("tea", 3)...)
	rows.Watermark(60 * second)
	rows.Add(20*second, of("tea", 1)...)
	factor.Add(0, 10)
	s.Watermark(60 * second)
	s.End()
	sums := transforms.CombinePerKey(intoPanes(rows.Collection(), model.Retracting), transforms.Sum)
	factors := transforms.Window(factor.Collection(), model.WindowingStrategy{Windows: minutes})
	scaled := transforms.MapWith(sums, transforms.AsSingleton(factors), func(v model.KV[string, int], f int) model.KV[string, int] {
		return model.KVOf(v.Key, f*v.Value)
	})
	wantChanges(t, changesOf(t, &p, scaled), "insert : 0 tea: 40; ")
}

// The second Changes transform runs in the same task as the first.
func TestChangesOfChanges(t *testing.T) {
	var p model.Pipeline
	kinds := transforms.Map(transforms.Changes(transforms.Table(prices(&p))), func(c transforms.Change[model.KV[string, int]]) model.KV[string, int] {
		return model.KVOf(c.Kind.String(), c.New.Value)
	})
	wantChanges(t, changesOf(t, &p, kinds), "insert : 0 insert: 3; ", "insert : 0 insert: 1; ", "insert : 0 update: 4; ")
}

// A row that moves to another key is deleted from the old key.
func TestARowWithAnotherKeyIsNoUpdate(t *testing.T) {
	var p model.Pipeline
	byPrice := transforms.Map(transforms.Table(prices(&p)), func(v model.KV[string, int]) model.KV[string, int] {
		return model.KVOf(fmt.Sprint(v.Value), 1)
	})
	wantChanges(t, changesOf(t, &p, byPrice), "insert : 0 3: 1; ", "insert : 0 1: 1; ", "delete 3: 1 : 0; insert : 0 4: 1; ")
}

// Two sessions of a user merge. Reshuffle must route the retractions of the old sessions to the same task as the new
// session. Package streamtest orders the changes of a step by window.
func TestChangesOfSessionsAfterAReshuffle(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewStream[model.KV[string, int]](&p).
		Add(10*second, of("ann", 1)...).
		Add(100*second, of("ann", 1)...).
		Watermark(300*second).
		Add(55*second, of("ann", 1)...). // merges the two sessions
		End()
	sessions := transforms.Window(s, model.WindowingStrategy{Windows: windowing.Sessions{Gap: time.Minute}, Lateness: time.Hour, Panes: model.Retracting})
	sums := transforms.Reshuffle(transforms.CombinePerKey(sessions, transforms.Sum))
	steps := changesOf(t, &p, sums)
	wantChanges(t, steps[len(steps)-1:], "delete ann: 1 : 0; insert : 0 ann: 3; delete ann: 1 : 0; ")
}

// The first aggregation fires a single pane, so the second has nothing to retract. Each of its windows fires when it
// ends.
func TestOnePaneInSeveralWindowsIsOnTimeInEach(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewStream[model.KV[string, int]](&p).
		Add(10*second, of("a", 1)...).Add(20*second, of("b", 1)...).
		Watermark(60 * second).Watermark(120 * second).Watermark(180 * second).End()
	first := transforms.CombinePerKey(transforms.Window(s, model.WindowingStrategy{Windows: minutes, Panes: model.Retracting}), transforms.Sum)
	again := transforms.Window(first, model.WindowingStrategy{Windows: windowing.Sliding{Size: 2 * time.Minute, Every: time.Minute}, Lateness: time.Hour, Panes: model.Accumulating})
	streamtest.Collect(t, transforms.CombineGlobally(transforms.Values(again), transforms.Sum)).WantPanes(t,
		streamtest.OnTime(fromTo(-60, 60), 2), streamtest.OnTime(fromTo(0, 120), 2))
}

// The function fails for the new price, so the retraction of the old one must not be emitted.
func TestAnUpdateThatFailsDeletesNothing(t *testing.T) {
	var p model.Pipeline
	var heard atomic.Int64
	checked := transforms.Map(transforms.Table(prices(&p)), func(v model.KV[string, int]) model.KV[string, int] {
		if v.Value == 4 {
			panic("a wrong price")
		}
		return v
	})
	transforms.ForEachElement(transforms.Changes(checked), func(_ context.Context, e model.Element[transforms.Change[model.KV[string, int]]]) error {
		if heard.Add(1); e.Value.Kind != transforms.Insert {
			t.Errorf("there is a change: %+v", e.Value)
		}
		return nil
	})
	if err := direct.Run(t.Context(), &p); err == nil || heard.Load() != 2 {
		t.Errorf("%v, after %d changes", err, heard.Load())
	}
}
