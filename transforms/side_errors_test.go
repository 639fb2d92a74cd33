package transforms_test

import (
	"context"
	"errors"
	"regexp"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// helperLinePattern matches a line reference into a function that several scenarios share.
var helperLinePattern = regexp.MustCompile(`LINE-\d+`)

// TestSideErrors runs pipelines with side inputs that fail, and prints the errors, as
// [TestErrors] does.
//
//	error SCENARIO    an error fails the job
//	panic SCENARIO    a user's function panics
func TestSideErrors(t *testing.T) {
	datadriven.RunTest(t, "testdata/side", func(t *testing.T, d *datadriven.TestData) string {
		name := words(d)[len(d.Cmd)+1:]
		switch build := sideScenarios[d.Cmd][name]; {
		case build == nil:
			d.Fatalf(t, "no such scenario")
			return ""
		default:
			var p model.Pipeline
			build(&p)
			if d.Cmd == "panic" {
				return jobErrorMessage(t, &p)
			}
			_, err := direct.Runner{Parallelism: 1}.Run(context.Background(), &p)
			if err == nil {
				return "ok"
			}
			return helperLinePattern.ReplaceAllString(relativizeLineNumbers(err.Error(), build), "HELPER")
		}
	})
}

var sideScenarios = map[string]map[string]func(*model.Pipeline){"error": sideErrors, "panic": sidePanics}

// inMinutes assigns c to one-minute windows.
func inMinutes[T any](c model.PCollection[T]) model.PCollection[T] {
	return transforms.Window(c, every(60))
}

// consumeSideInput adds a trivial transform that reads the given side input.
func consumeSideInput[S any](p *model.Pipeline, side transforms.Side[S]) {
	timed := transforms.WithTimestamps(ones(p), func(int) model.Timestamp { return 30_000_000 })
	transforms.MapWith(inMinutes(timed), side, func(n int, _ S) int { return n })
}

var sideErrors = map[string]func(*model.Pipeline){
	"empty singleton": func(p *model.Pipeline) {
		consumeSideInput(p, transforms.AsSingleton(inMinutes(transforms.Create[int](p))))
	},
	"singleton without a matching window": func(p *model.Pipeline) {
		side := transforms.Window(transforms.Create[int](p), model.WindowingStrategy{Windows: windowing.Sliding{Size: time.Second, Every: time.Hour}})
		consumeSideInput(p, transforms.AsSingleton(side))
	},
	"singleton with two elements": func(p *model.Pipeline) {
		consumeSideInput(p, transforms.AsSingleton(transforms.Create(p, 1, 2)))
	},
	"singleton with two elements and a default": func(p *model.Pipeline) {
		consumeSideInput(p, transforms.AsSingletonOr(transforms.Create(p, 1, 2), 3))
	},
	"singleton with accumulating panes": func(p *model.Pipeline) {
		consumeSideInput(p, transforms.AsSingleton(transforms.Window(transforms.Create(p, 1, 2), model.WindowingStrategy{
			Windows: windowing.Global{}, Trigger: triggers.Repeatedly{Trigger: triggers.AfterCount{N: 2}}, Panes: model.Accumulating,
		})))
	},
	"map with a duplicate key": func(p *model.Pipeline) {
		consumeSideInput(p, transforms.AsMap(transforms.Create(p, model.KVOf("a", 1), model.KVOf("b", 2), model.KVOf("b", 3))))
	},
	"second of Both": func(p *model.Pipeline) {
		consumeSideInput(p, transforms.Both(transforms.AsSingleton(ones(p)), transforms.AsSingleton(transforms.Create[int](p))))
	},
	"first of Both": func(p *model.Pipeline) {
		consumeSideInput(p, transforms.Both(transforms.AsSingleton(transforms.Create[int](p)), transforms.AsSingleton(ones(p))))
	},
	"DoWith": func(p *model.Pipeline) {
		transforms.DoWith(ones(p), transforms.AsSingleton(ones(p)), func(context.Context, model.Element[int], int, ints) error {
			return errors.New("the wheel is broken")
		})
	},
	"EmitAt": func(p *model.Pipeline) {
		timed := transforms.WithTimestamps(ones(p), func(int) model.Timestamp { return 30_000_000 })
		transforms.DoWith(timed, transforms.AsSingleton(ones(p)), func(_ context.Context, e model.Element[int], _ int, out ints) error {
			out.EmitAt(e.Timestamp-1, 1)
			return nil
		})
	},
	// No main input element reads the side input's window.
	"invalid singleton that is never read": func(p *model.Pipeline) {
		transforms.MapWith(transforms.Create[int](p), transforms.AsSingleton(transforms.Create(p, 1, 2)), func(n, _ int) int { return n })
	},
}

var sidePanics = map[string]func(*model.Pipeline){
	"DoWith": func(p *model.Pipeline) {
		transforms.DoWith(annsOrder(p), transforms.AsSingleton(ones(p)), func(context.Context, element, int, ints) error { broken(); return nil })
	},
	"DoWith on a buffered element": func(p *model.Pipeline) {
		side := streamtest.NewStream[int](p).Bounded().Add(0, 1).End()
		transforms.DoWith(annsOrder(p), transforms.AsSingleton(side), func(context.Context, element, int, ints) error { broken(); return nil })
	},
	"DoWith after Emit": func(p *model.Pipeline) {
		emitted := transforms.DoWith(annsOrder(p), transforms.AsSingleton(ones(p)), func(_ context.Context, _ element, _ int, out ints) error {
			out.Emit(1)
			broken()
			return nil
		})
		transforms.Map(emitted, func(n int) int { return n })
	},
	"MapWith": func(p *model.Pipeline) {
		transforms.MapWith(annsOrder(p), transforms.AsSingleton(ones(p)), func(order, int) int { broken(); return 0 })
	},
	"FilterWith": func(p *model.Pipeline) {
		transforms.FilterWith(annsOrder(p), transforms.AsSingleton(ones(p)), func(order, int) bool { broken(); return true })
	},
	"downstream": func(p *model.Pipeline) {
		addPanickingMap(transforms.FilterWith(annsOrder(p), transforms.AsSingleton(ones(p)), func(order, int) bool { return true }))
	},
	"window function of the main input": func(p *model.Pipeline) {
		side := transforms.AsSingleton(ones(p))
		transforms.FilterWith(inWindows(annsOrder(p), faultyWindows{assign: broken}), side, func(order, int) bool { return true })
	},
}
