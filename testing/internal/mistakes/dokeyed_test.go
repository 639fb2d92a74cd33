package mistakes_test

import (
	"context"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
)

// visits is a KeyedDoFn with the given state cells.
type visits []state.Cell

func (v visits) Cells() []state.Cell { return v }
func (visits) Process(context.Context, *transforms.Keyed[string, int], transforms.Output[int]) error {
	return nil
}

// closing has an OnTimer method with the wrong signature.
type closing struct{ visits }

func (closing) OnTimer(context.Context, string) error { return nil }

// parDoKeyedCases are cases in which the methods or input of a ParDoKeyed are incompatible with its state cells.
var parDoKeyedCases = []mistake{
	{"a timer without OnTimer", func(p *model.Pipeline) {
		transforms.ParDoKeyed(somePairs(p), visits{state.NewEventTimer("reminder")})
	}},
	{"a processing-time timer without OnWindowExpiration", func(p *model.Pipeline) {
		transforms.ParDoKeyed(somePairs(p), visits{state.NewProcessingTimer("reminder")})
	}},
	{"OnTimer with the wrong signature", func(p *model.Pipeline) {
		transforms.ParDoKeyed(somePairs(p), closing{visits{state.NewEventTimer("reminder")}})
	}},
	{"value state in session windows", func(p *model.Pipeline) {
		transforms.ParDoKeyed(transforms.Window(somePairs(p), strategy{Windows: sessions}), visits{state.NewValue[int]("count")})
	}},
	{"Deduplicate in sessions", func(p *model.Pipeline) {
		transforms.Deduplicate(transforms.Window(someInts(p), strategy{Windows: sessions}), same, day)
	}},
	{"retractions for ParDoKeyed", func(p *model.Pipeline) {
		sums := transforms.CombinePerKey(transforms.Window(somePairs(p), strategy{Windows: minutes, Lateness: day, Panes: model.Retracting}), transforms.Sum)
		transforms.ParDoKeyed(sums, visits{state.NewValue[int]("count")})
	}},
}

// stateCellCases are cases with invalid state cell declarations.
var stateCellCases = []mistake{
	{"an uninitialized cell", func(p *model.Pipeline) { transforms.ParDoKeyed(somePairs(p), visits{state.Value[int]{}}) }},
	{"an uninitialized cell for DoKeyed", func(p *model.Pipeline) {
		transforms.DoKeyed(somePairs(p), []state.Cell{state.Value[int]{}}, func(context.Context, *transforms.Keyed[string, int], transforms.Output[int]) error { return nil })
	}},
	{"a cell without a name", func(p *model.Pipeline) { transforms.ParDoKeyed(somePairs(p), visits{state.NewValue[int]("")}) }},
	{"a cell listed twice", func(p *model.Pipeline) {
		count := state.NewValue[int]("count")
		transforms.ParDoKeyed(somePairs(p), visits{count, count})
	}},
	{"two cells with the same name", func(p *model.Pipeline) {
		transforms.ParDoKeyed(somePairs(p), visits{state.NewValue[int]("count"), state.NewBag[int]("count")})
	}},
	{"a cell shared by two DoFns", func(p *model.Pipeline) {
		count := state.NewValue[int]("count")
		transforms.ParDoKeyed(somePairs(p), visits{count})
		transforms.ParDoKeyed(somePairs(p), visits{count, state.NewBag[int]("all")})
	}},
	{"a cell that cannot be encoded", func(p *model.Pipeline) { transforms.ParDoKeyed(somePairs(p), visits{state.NewValue[func()]("call")}) }},
	{"a cell without a combiner", func(p *model.Pipeline) {
		transforms.ParDoKeyed(somePairs(p), visits{state.NewCombining[int, int, int]("sum", nil)})
	}},
	{"a cell with a TTL of zero", func(p *model.Pipeline) {
		transforms.ParDoKeyed(somePairs(p), visits{state.NewValue[int]("count", state.ExpireAfterEventTime(0))})
	}},
	{"a cell with two expiry options", func(p *model.Pipeline) {
		transforms.ParDoKeyed(somePairs(p), visits{state.NewValue[int]("count", state.ExpireAfterEventTime(time.Hour), state.ExpireAfterProcessingTime(time.Hour))})
	}},
}
