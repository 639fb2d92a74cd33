package source_test

import (
	"context"
	"reflect"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/util/timestats"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// fillingEvents is an events source whose reader is a Filler.
type fillingEvents struct{ events }

func (e fillingEvents) Open(context.Context, source.Split) (source.Reader[int], error) {
	return &fillingEventsReader{eventsReader{events: e.events}}, nil
}

type fillingEventsReader struct{ eventsReader }

func (r *fillingEventsReader) Fill(_ context.Context, vs []int, _ []model.Timestamp) (int, source.Status, error) {
	n := copy(vs, r.events[r.next:])
	r.next += n
	return n, source.Status{Done: r.next == len(r.events)}, nil
}

// An estimate is everything that a source with event times reports after a read.
type estimate struct {
	Timestamps []model.Timestamp
	Watermark  model.Timestamp
	Position   string
	Disorder   timestats.OutOfOrdernessBound
}

// readEstimates reads src in batches of the given sizes, with Fill or with Read, and returns the estimate after each.
func readEstimates(t *testing.T, src source.Source[int], sizes []int, fill bool) []estimate {
	r := open(t, src, onlySplit(t, src))
	if clocked, ok := r.(source.Clocked); ok {
		clocked.AdvanceProcessingTime(10)
	}
	filler := r.(interface {
		FillWrapped(context.Context, any, []model.Timestamp) (int, source.Status, error)
	})
	reporter, _ := source.As[timestats.OutOfOrdernessReporter](src)
	var estimates []estimate
	for _, size := range sizes {
		times := make([]model.Timestamp, 0, size)
		var err error
		if fill {
			var n int
			n, _, err = filler.FillWrapped(t.Context(), make([]int, size), times[:size])
			times = times[:n]
		} else {
			_, err = r.Read(t.Context(), size, func(_ *int, at model.Timestamp) { times = append(times, at) })
		}
		if err != nil {
			t.Fatal(err)
		}
		disorder, _ := reporter.DisorderBound()
		estimates = append(estimates, estimate{times, r.Watermark(), string(r.Position().Position), disorder})
	}
	return estimates
}

func TestBatchesAndSingleElementsGiveTheSameEstimate(t *testing.T) {
	// An element is an event time in microseconds, or a negative index into unusual.
	unusual := []model.Timestamp{model.NoTimestamp, model.MaxTimestamp, model.MaxTimestamp + 1}
	element := rapid.OneOf(rapid.IntRange(0, 20), rapid.IntRange(0, 20), rapid.IntRange(10, 14), rapid.IntRange(-len(unusual), -1))
	eventTime := func(n int) model.Timestamp {
		if n < 0 {
			return unusual[-n-1]
		}
		return model.Timestamp(n)
	}
	rapid.Check(t, func(rt *rapid.T) {
		w := source.BoundedOutOfOrderness(time.Duration(rapid.IntRange(0, 20).Draw(rt, "allowed delay")) * time.Microsecond)
		if rapid.Bool().Draw(rt, "limit event times") {
			w = w.MaxAhead(5 * time.Microsecond)
		}
		var input fillingEvents
		var sizes []int
		for _, batch := range rapid.SliceOf(rapid.SliceOfN(element, 0, 5)).Draw(rt, "batches") {
			input.events, sizes = append(input.events, batch...), append(sizes, len(batch))
		}
		got := readEstimates(t, source.WithEventTime(input, eventTime, w), sizes, true)
		want := readEstimates(t, source.WithEventTime(input, eventTime, w), sizes, false)
		if !reflect.DeepEqual(got, want) {
			rt.Fatalf("batches give\n%+v\nand single elements give\n%+v", got, want)
		}
	})
}
