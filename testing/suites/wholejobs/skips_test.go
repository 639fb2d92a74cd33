package wholejobs

import (
	"context"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

func one(shop string) amount { return amount{Key: shop, Value: 1} }

func TestATableThatNeverChangesExemptsNothing(t *testing.T) {
	wantFailure(t, func(t testing.TB) {
		var p model.Pipeline
		script := streamtest.NewScript(&p)
		fees := streamtest.Input[amount](script, "fees")
		orders := streamtest.Input[amount](script, "orders")
		fees.Add(0, one("north"), one("south"))
		orders.Add(1, one("north")).Add(2, one("south"))
		script.End()

		count := int64(0)
		table := transforms.AsMap(transforms.Table(fees.Collection()))
		streamtest.Capture(transforms.MapWith(orders.Collection(), table, func(a amount, _ transforms.MapView[string, int64]) amount {
			count++
			return model.KVOf(a.Key, count)
		}, model.Name("number")))
		streamtest.Run(t, &p, streamtest.CheckVariations())
	}, "number: the results differ")
}

func TestASkippedVariationNeedsConsent(t *testing.T) {
	// In a backlog, one period covers all orders, so the timeouts have other input.
	test := func(t testing.TB, except ...string) {
		var p model.Pipeline
		orders := streamtest.NewStream[amount](&p).
			Add(streamtest.At(0), one("north")).Watermark(streamtest.At(2*time.Hour)).Elapse(2*time.Hour).
			Add(streamtest.At(3*time.Hour), one("north")).End()
		first := transforms.DeduplicateByProcessingTime(orders, func(a amount) string { return a.Key }, time.Hour, model.Name("first"))
		streamtest.Capture(transforms.ParDoKeyed(first, timeout{state.NewEventTimer("gone")}, model.Name("timeouts")))
		streamtest.Run(t, &p, streamtest.CheckVariations(except...))
	}
	wantFailure(t, func(t testing.TB) { test(t) }, "skips_test.go:", "timeouts: not checked with a backlog", `CheckVariations("first")`)
	test(t, "first")
	test(t, "timeouts")
}

func TestASkippedCheckOfDeterminismNeedsConsent(t *testing.T) {
	test := func(t testing.TB, opts ...streamtest.Option) {
		var p model.Pipeline
		orders := transforms.Do(transforms.Create(&p, one("north")), func(_ context.Context, e model.Element[amount], out transforms.Output[amount]) error {
			out.Emit(e.Value)
			return nil
		}, model.Name("fetch"))
		streamtest.Capture(transforms.CombinePerKey(transforms.Table(orders), func() model.Combiner[int64, int64, int64] { return total{} }, model.Name("totals")))
		streamtest.Run(t, &p, append(opts, streamtest.CheckContracts())...)
	}
	wantFailure(t, func(t testing.TB) { test(t) }, "totals: not checked for determinism", "fetch at skips_test.go:", `AssumeDeterministic("totals")`)
	wantFailure(t, func(t testing.TB) { test(t, streamtest.AssumeDeterministic("total")) }, `no transform "total"`)
	test(t, streamtest.AssumeDeterministic("totals"))
	test(t, streamtest.CheckVariations())
}

type total struct{}

func (total) New() int64             { return 0 }
func (total) Add(a, v int64) int64   { return a + v }
func (total) Merge(a, b int64) int64 { return a + b }
func (total) Result(a int64) int64   { return a }

func TestAReportNamesACompositeInsteadOfItsParts(t *testing.T) {
	wantFailure(t, func(t testing.TB) {
		var p model.Pipeline
		streamtest.Capture(transforms.Count(transforms.Create(&p, "north")))
		streamtest.Run(t, &p, streamtest.CheckVariations("counts"))
	}, `"Count" "Create"]`)
}
