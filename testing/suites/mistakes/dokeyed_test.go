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

// twoInputs is a KeyedCoDoFn with the given state cells.
type twoInputs[R any] []state.Cell

func (t twoInputs[R]) Cells() []state.Cell { return t }
func (twoInputs[R]) ProcessLeft(context.Context, *transforms.Keyed[string, int], transforms.Output[int]) error {
	return nil
}
func (twoInputs[R]) ProcessRight(context.Context, *transforms.Keyed[string, R], transforms.Output[int]) error {
	return nil
}

// coParDoKeyedCases are cases in which the inputs of a CoParDoKeyed do not fit each other, its function or its options.
var coParDoKeyedCases = []mistake{
	{"a nil function", func(p *model.Pipeline) {
		transforms.CoParDoKeyed[string, int, int, int](somePairs(p), somePairs(p), nil)
	}},
	{"a timer without OnTimer", func(p *model.Pipeline) {
		transforms.CoParDoKeyed(somePairs(p), somePairs(p), twoInputs[int]{state.NewEventTimer("reminder")})
	}},
	{"different windows", func(p *model.Pipeline) {
		left := transforms.Window(somePairs(p), strategy{Windows: minutes})
		transforms.CoParDoKeyed(left, transforms.Window(somePairs(p), strategy{Windows: sessions}), twoInputs[int]{})
	}},
	{"retractions in the right input", func(p *model.Pipeline) {
		windowed := transforms.Window(somePairs(p), strategy{Windows: minutes, Lateness: day, Panes: model.Retracting})
		transforms.CoParDoKeyed(windowed, transforms.CombinePerKey(windowed, transforms.Sum), twoInputs[int]{})
	}},
	{"value state in sessions that only the right input still merges", func(p *model.Pipeline) {
		windowed := transforms.Window(somePairs(p), strategy{Windows: sessions})
		transforms.CoParDoKeyed(transforms.CombinePerKey(windowed, transforms.Sum), windowed, twoInputs[int]{state.NewValue[int]("count")})
	}},
	{"only one input in time order", func(p *model.Pipeline) {
		transforms.CoParDoKeyed(transforms.OrderByTime(somePairs(p), nil), somePairs(p), twoInputs[int]{})
	}},
	{"a right value that cannot be encoded", func(p *model.Pipeline) {
		transforms.CoParDoKeyed(somePairs(p), transforms.Create(p, model.KVOf("a", func() {})), twoInputs[func()]{})
	}},
	{"inputs of different pipelines", func(p *model.Pipeline) {
		transforms.CoParDoKeyed(somePairs(p), somePairs(new(model.Pipeline)), twoInputs[int]{})
	}},
	{"a LateData for neither input", func(p *model.Pipeline) {
		var late model.LateData[int]
		transforms.CoParDoKeyed(somePairs(p), somePairs(p), twoInputs[int]{}, late.To())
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
