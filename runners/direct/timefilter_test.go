package direct_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// validOffers keeps offer n for n minutes from start. All offers have one key.
func validOffers(offers model.PCollection[int64], start model.Timestamp) model.PCollection[model.KV[int64, int64]] {
	keyed := transforms.KeyBy(offers, func(int64) int64 { return 0 })
	return transforms.FilterByTime(keyed, func(offer model.KV[int64, int64]) (from, until model.Timestamp) {
		return start, start.Add(time.Duration(offer.Value) * time.Minute)
	})
}

func TestRowsOfABoundedInputExpireAcrossRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		start := model.TimestampOf(time.Now())
		var total atomic.Int64
		for _, want := range []int64{2 + 4 + 100, 4 + 100, 100} {
			var p model.Pipeline
			(&numbers{n: 1, unbounded: true}).read(&p)
			sum := transforms.CombinePerKey(validOffers(transforms.Create[int64](&p, 1, 2, 4, 100), start), transforms.Sum[int64])
			transforms.ForEachElement(transforms.Values(sum), func(_ context.Context, e model.Element[int64]) error {
				if !e.Pane.Retraction {
					total.Store(e.Value)
				}
				return nil
			}, model.WithRetractions())

			stop := make(chan struct{})
			time.AfterFunc(90*time.Second, func() { close(stop) })
			r := direct.Runner{Parallelism: 2, Logger: quietLogger, Stop: stop, Checkpoints: direct.Checkpoints{Dir: "state", Every: 20 * time.Second}.On(fs)}
			if _, err := r.Run(t.Context(), &p); !errors.Is(err, runners.ErrStopped) || total.Load() != want {
				t.Fatalf("got the sum %d and the error %v, want %d", total.Load(), err, want)
			}
		}
	})
}

func TestATimeFilterOfABoundedInputDoesNotStallItsConsumers(t *testing.T) {
	type offer = model.KV[int64, int64]
	type offers = model.PCollection[offer]
	type values = model.PCollection[int64]
	sumWith := func(trigger model.Trigger) func(offers, values) values {
		return func(valid offers, _ values) values {
			strategy := model.WindowingStrategy{Windows: windowing.Global{}, Trigger: trigger, Panes: model.Retracting}
			return transforms.Values(transforms.CombinePerKey(transforms.Window(valid, strategy), transforms.Sum[int64]))
		}
	}
	for name, c := range map[string]struct {
		consume func(valid offers, stream values) values
		want    int64
	}{
		"net changes": {func(valid offers, _ values) values { return transforms.Values(valid) }, 100},
		"an empty side input": {func(valid offers, stream values) values {
			none := transforms.Values(transforms.Filter(valid, func(offer) bool { return false }))
			return transforms.MapWith(stream, transforms.AsIterable(none), func(n int64, _ []int64) int64 { return n })
		}, 7},
		"a trigger by time": {sumWith(triggers.Repeatedly{Trigger: triggers.AfterProcessingTime{Delay: time.Second}}), 100},

		// These consumers need the end of the filter.
		"Wait":               {func(valid offers, stream values) values { return transforms.Wait(stream, valid) }, 7},
		"a trigger by count": {sumWith(triggers.Repeatedly{Trigger: triggers.AfterCount{N: 10}}), 101},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var p model.Pipeline
				stream := transforms.Map((&numbers{n: 1, unbounded: true}).read(&p), func(int) int64 { return 7 })
				valid := validOffers(transforms.Create[int64](&p, 1, 100), model.TimestampOf(time.Now()))
				out := new(totalSink)
				transforms.Write(c.consume(valid, stream), out, transforms.NetChanges())

				job := direct.Runner{Parallelism: 2, Logger: quietLogger}.Start(t.Context(), &p)
				time.Sleep(90 * time.Second)
				got := out.total.Load()
				job.Stop()
				if _, err := job.Wait(); !errors.Is(err, runners.ErrStopped) || got != c.want {
					t.Errorf("got the sum %d and the error %v, want %d", got, err, c.want)
				}
			})
		})
	}
}
