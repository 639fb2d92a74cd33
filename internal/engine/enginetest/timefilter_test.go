package enginetest

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// validOffers keeps offer n for n minutes from the epoch. All offers have one key.
func validOffers(offers model.PCollection[int64]) model.PCollection[model.KV[int64, int64]] {
	keyed := transforms.KeyBy(offers, func(int64) int64 { return 0 })
	return transforms.FilterByTime(keyed, func(offer model.KV[int64, int64]) (from, until model.Timestamp) {
		return 0, model.Timestamp(0).Add(time.Duration(offer.Value) * time.Minute)
	})
}

func TestATimeFilterOfABoundedInputEndsWithTheJob(t *testing.T) {
	var p model.Pipeline
	streamtest.NewStream[int64](&p).Elapse(90 * time.Second).End()
	valid := validOffers(transforms.Create[int64](&p, 1, 2))
	streamtest.Collect(t, transforms.Values(valid)).WantFinal(t, model.GlobalWindow, 2)
	streamtest.Run(t, &p)
}

func TestOtherRunnersNeedAnUnboundedInputForATimeFilter(t *testing.T) {
	var p model.Pipeline
	validOffers(streamtest.NewStream[int64](&p).End())
	if _, err := blocks.NewJob(&p, 1); err != nil {
		t.Fatal(err)
	}
	validOffers(transforms.Create[int64](&p, 1))
	if _, err := blocks.NewJob(&p, 1); err == nil || !strings.Contains(err.Error(), "read the input with an unbounded source") {
		t.Errorf("got %v", err)
	}
}
