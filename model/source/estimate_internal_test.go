package source

import (
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/util/timestats"
	"github.com/millrace/millrace/model"
)

func TestBatchesAndSingleElementsGiveTheSameEstimate(t *testing.T) {
	eventTime := rapid.OneOf(rapid.Int64Range(0, 20), rapid.Int64Range(0, 20), rapid.Int64Range(10, 14),
		rapid.SampledFrom([]int64{int64(model.NoTimestamp), int64(model.MaxTimestamp), int64(model.MaxTimestamp) + 1}))
	rapid.Check(t, func(t *rapid.T) {
		single := watermarkEstimator{
			basis: eventTimes, latestObserved: model.MinTimestamp, eventTimeRange: timestats.EmptyRange(),
			maxPlausibleTime: rapid.SampledFrom([]model.Timestamp{15, model.MaxTimestamp}).Draw(t, "maxTime"),
			delayHistogram:   timestats.DelayHistogram{Allowed: model.Timestamp(rapid.IntRange(0, 20).Draw(t, "allowed delay"))},
		}
		batched := single
		for _, batch := range rapid.SliceOf(rapid.SliceOfN(eventTime, 0, 5)).Draw(t, "batches") {
			var got, want []model.Timestamp
			for _, micros := range batch {
				at := model.Timestamp(micros)
				if got = append(got, at); at == model.NoTimestamp {
					want = append(want, single.defaultTimestamp(single.watermark()))
				} else {
					want = append(want, single.observeEventTime(at))
				}
			}
			if batched.observeBatch(got); !slices.Equal(got, want) || !reflect.DeepEqual(batched, single) {
				t.Fatalf("the batch %v got the timestamps %v and the estimate %+v, want %v and %+v", batch, got, batched, want, single)
			}
		}
	})
}
