package transforms_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// instances is a DoFn with an Instance method. If fresh is set, each instance declares new state cells.
type instances struct {
	remembering
	fresh bool
}

func (d instances) Instance() transforms.KeyedDoFn[string, int, string] {
	if d.fresh {
		d.cells = []state.Cell{state.NewValue[int]("count")}
	}
	return d
}

// impostors is a DoFn whose Instance method returns a different type.
type impostors struct{ remembering }

func (d impostors) Instance() transforms.KeyedDoFn[string, int, string] { return d.remembering }

// flushing is a DoFn that accesses state in Flush, when no element is being processed.
type flushing struct {
	remembering
	kept  *keyedOrder
	count state.Value[int]
}

func (d *flushing) Process(_ context.Context, e *keyedOrder, _ lines) error {
	d.kept = e
	return nil
}

func (d *flushing) Flush(context.Context) error {
	d.count.Set(d.kept, 1)
	return nil
}

// failingKeyedDoFn is a DoFn whose methods return the configured errors.
type failingKeyedDoFn struct {
	whole
	process, timer, expiry error
}

func (d failingKeyedDoFn) Process(ctx context.Context, e *keyedOrder, out lines) error {
	_ = d.whole.Process(ctx, e, out)
	return d.process
}

func (d failingKeyedDoFn) OnTimer(context.Context, *firing, lines) error            { return d.timer }
func (d failingKeyedDoFn) OnWindowExpiration(context.Context, *firing, lines) error { return d.expiry }

func applyKeyedFunc(c orders, cells []state.Cell, process func(e *keyedOrder, out lines)) {
	transforms.ParDoKeyed(c, remembering{cells, process})
}

func timerIn(c orders, t state.Cell, process func(e *keyedOrder)) {
	nothing := func(*firing, lines) {}
	transforms.ParDoKeyed(c, whole{timed{remembering{[]state.Cell{t}, func(e *keyedOrder, _ lines) { process(e) }}, nothing}, nothing})
}

// faultyKeyedPipelines are pipelines whose DoFn fails or misuses the API.
var faultyKeyedPipelines = map[string]func(orders){
	"unlisted cell in ParDoKeyed": func(c orders) {
		v := state.NewValue[int]("count")
		applyKeyedFunc(c, nil, func(e *keyedOrder, _ lines) { v.Set(e, 1) })
	},
	"unlisted cell in DoKeyed": func(c orders) {
		v := state.NewValue[int]("count")
		transforms.DoKeyed(c, nil, func(_ context.Context, e *keyedOrder, _ lines) error {
			v.Set(e, 1)
			return nil
		})
	},
	"different cell with the same name": func(c orders) {
		v := state.NewValue[int]("count")
		applyKeyedFunc(c, []state.Cell{state.NewValue[int]("count")}, func(e *keyedOrder, _ lines) { v.Set(e, 1) })
	},
	"state access outside a call": func(c orders) {
		v := state.NewValue[int]("count")
		transforms.ParDoKeyed(c, &flushing{remembering: remembering{cells: []state.Cell{v}}, count: v})
	},
	"Instance with different cells": func(c orders) {
		transforms.ParDoKeyed(c, instances{remembering{cells: []state.Cell{state.NewValue[int]("count")}}, true})
	},
	"Instance of a different type": func(c orders) {
		transforms.ParDoKeyed(c, impostors{remembering{cells: []state.Cell{state.NewValue[int]("count")}}})
	},
	"timer after window expiry": func(c orders) {
		t := state.NewEventTimer("alarm")
		timerIn(c, t, func(e *keyedOrder) { t.Set(e, e.Window.End) })
	},
	"timer that repeats forever": func(c orders) {
		t := state.NewEventTimer("tick")
		transforms.ParDoKeyed(inWindows(c, windowing.Global{}), timed{
			remembering{[]state.Cell{t}, func(e *keyedOrder, _ lines) { t.Set(e, e.Timestamp+second) }},
			func(f *firing, _ lines) { t.Set(f, f.At+second) },
		})
	},
	"timer set in OnWindowExpiration": func(c orders) {
		t := state.NewProcessingTimer("soon")
		transforms.ParDoKeyed(c, whole{timed{remembering{[]state.Cell{t}, func(e *keyedOrder, _ lines) { t.SetAfter(e, time.Hour) }}, func(*firing, lines) {}},
			func(f *firing, _ lines) { t.SetAfter(f, time.Hour) }})
	},
	"timer output timestamp before the element": func(c orders) {
		t := state.NewEventTimer("alarm")
		timerIn(c, t, func(e *keyedOrder) { t.SetWithOutput(e, e.Timestamp+second, e.Timestamp-1) })
	},
	"timer output timestamp after the window": func(c orders) {
		t := state.NewProcessingTimerFamily("soon")
		timerIn(c, t, func(e *keyedOrder) { t.SetWithOutput(e, "a", 0, e.Window.End) })
	},
	"error in Process": func(c orders) { transforms.ParDoKeyed(c, failingKeyedDoFn{process: errBroken}) },
	"error in OnTimer": func(c orders) {
		t := state.NewEventTimerFamily("alarms")
		d := failingKeyedDoFn{timer: errBroken}
		d.cells, d.whole.process = []state.Cell{t}, func(e *keyedOrder, _ lines) { t.Set(e, "first", e.Timestamp+second) }
		transforms.ParDoKeyed(c, d)
	},
	"error in OnWindowExpiration": func(c orders) {
		v := state.NewValue[int]("count")
		d := failingKeyedDoFn{expiry: errBroken}
		d.cells, d.whole.process = []state.Cell{v}, func(e *keyedOrder, _ lines) { v.Set(e, 1) }
		transforms.ParDoKeyed(c, d)
	},
	"panic in Process": func(c orders) { applyKeyedFunc(c, nil, func(*keyedOrder, lines) { broken() }) },
	"panic in OnTimer": func(c orders) {
		t := state.NewEventTimer("alarm")
		transforms.ParDoKeyed(c, timed{remembering{[]state.Cell{t}, func(e *keyedOrder, _ lines) { t.Set(e, e.Timestamp) }}, func(*firing, lines) { broken() }})
	},
	"panic after an Emit": func(c orders) {
		emitted := transforms.ParDoKeyed(c, remembering{nil, func(_ *keyedOrder, out lines) { out.Emit("x"); broken() }})
		transforms.Map(emitted, func(s string) string { return s })
	},
	"panic downstream": func(c orders) {
		addPanickingMap(transforms.ParDoKeyed(c, remembering{nil, func(_ *keyedOrder, out lines) { out.Emit("x") }}))
	},
	"EmitAt": func(c orders) {
		applyKeyedFunc(c, nil, func(e *keyedOrder, out lines) { out.EmitAt(e.Timestamp-1, "x") })
	},
}

// TestKeyedMistakes prints the errors reported for faulty DoFns. LINE stands for the user's file and line.
func TestKeyedMistakes(t *testing.T) {
	seen := map[string]bool{}
	datadriven.RunTest(t, "testdata/dokeyed", func(t *testing.T, d *datadriven.TestData) string {
		name := []string{d.Cmd}
		for _, a := range d.CmdArgs {
			name = append(name, a.Key)
		}
		what := strings.Join(name, " ")
		build := faultyKeyedPipelines[what]
		if build == nil {
			d.Fatalf(t, "no such test case")
		}
		seen[what] = true
		var p model.Pipeline
		build(annsOrder(&p))
		_, err := direct.Runner{Parallelism: 1}.Run(context.Background(), &p)
		if err == nil {
			return "ok"
		}
		said, _, _ := strings.Cut(err.Error(), "\ngoroutine ")
		return userLine.ReplaceAllString(said, "LINE")
	})
	for name := range faultyKeyedPipelines {
		if !seen[name] {
			t.Errorf("testdata/dokeyed has no case for %q", name)
		}
	}
}

// A DoFn may be used several times in a pipeline, and each use has its own state.
func TestOneDoFnInSeveralPlaces(t *testing.T) {
	count := state.NewValue[int]("count")
	d := remembering{[]state.Cell{count}, func(e *keyedOrder, out lines) {
		count.Set(e, count.Get(e)+1)
		if count.Get(e) > 1 {
			out.Emit("again")
		}
	}}
	for range 2 {
		var p model.Pipeline
		a, b := orderScript(&p).Add(0, buy("ann", 1)).End(), orderScript(&p).Add(0, buy("ann", 1)).End()
		streamtest.Collect(t, transforms.Flatten(transforms.ParDoKeyed(a, d), transforms.ParDoKeyed(b, d))).WantEmpty(t)
	}
}

// Each task opens, flushes and closes its instance, as with ParDo.
func TestInstancesOfAKeyedDoFn(t *testing.T) {
	count := state.NewValue[int]("count")
	var p model.Pipeline
	life := &lifecycleLog{}
	out := transforms.ParDoKeyed(orderScript(&p).Add(0, buy("ann", 1)).Add(0, buy("ann", 2)).End(), lifecycleDoFn{
		remembering{[]state.Cell{count}, func(e *keyedOrder, _ lines) { count.Set(e, e.Value) }}, life, 0,
	})
	k := streamtest.Capture(out)
	streamtest.Run(t, &p, streamtest.Parallelism(1))
	k.WantEmpty(t)
	if want := []string{"open 1", "flush 1", "close 1"}; !slices.Equal(life.log, want) {
		t.Errorf("%q, want %q", life.log, want)
	}
}

type lifecycleLog struct {
	made int
	log  []string
}

type lifecycleDoFn struct {
	remembering
	*lifecycleLog
	n int
}

func (d lifecycleDoFn) Instance() transforms.KeyedDoFn[string, int, string] {
	d.made++
	d.n = d.made
	return d
}

func (d lifecycleDoFn) note(what string) error {
	if d.n == 0 {
		return errors.New("the original is called")
	}
	d.log = append(d.log, what+" "+string(rune('0'+d.n)))
	return nil
}

func (d lifecycleDoFn) Open(context.Context) error  { return d.note("open") }
func (d lifecycleDoFn) Flush(context.Context) error { return d.note("flush") }
func (d lifecycleDoFn) Close() error                { return d.note("close") }

var (
	_ transforms.KeyedInstancer[string, int, string] = lifecycleDoFn{}
	_ transforms.Opener                              = lifecycleDoFn{}
)
