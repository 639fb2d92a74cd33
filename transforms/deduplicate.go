package transforms

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// Deduplicate emits the first element of each key and drops its duplicates for a period: PCollection[T] ->
// PCollection[T].
//
//	once := transforms.Deduplicate(orders, func(o Order) string { return o.ID }, 24*time.Hour)
//
// The within argument is the length of the period, in event time. The period starts at the emitted element's timestamp
// or, for a late element, at the watermark when the element arrives. Out-of-order duplicates are dropped too. Once the
// watermark passes the end of the period, the key's next element is emitted regardless of its timestamp, so the period
// must be longer than the lateness of any duplicate.
//
// Deduplication is per window; to deduplicate across windows, apply it upstream of [Window]. Merging windows and
// inputs with retractions are construction errors.
//
// In the job's report, the count of dropped elements includes only late data, not duplicates.
//
// To deduplicate for the lifetime of a window, use [Distinct]. If the timestamps are not meaningful, use
// [DeduplicateByProcessingTime].
//
// State: about 200 bytes per key, for the period plus up to an eighth of it, or until the window expires. With a state
// directory and the global window, a key takes about 50 bytes plus its own size, and if it is spilled, stays on disk for up to
// half a period longer.
func Deduplicate[T any, K comparable](c model.PCollection[T], key func(T) K, within time.Duration, opts ...model.Option) model.PCollection[T] {
	// Use state expiry instead of a timer. For a late element, a timer set relative to the element's timestamp would fire
	// immediately and end the deduplication period.
	return deduplicate(c, "Deduplicate", key, within, state.ExpireAfterEventTime, opts)
}

// DeduplicateByProcessingTime is like [Deduplicate], but measures the period in processing time from the arrival of the
// first element: PCollection[T] -> PCollection[T].
//
//	alerts = transforms.DeduplicateByProcessingTime(alerts, func(a Alert) string { return a.Host }, time.Hour)
//
// The output therefore depends on arrival times. While a job catches up on a backlog, hours of data arrive within
// minutes and more elements are dropped; a replay may emit only the first element of each key.
//
// State: about 200 bytes per key, for the period plus up to an eighth of it, or until the window expires.
func DeduplicateByProcessingTime[T any, K comparable](c model.PCollection[T], key func(T) K, within time.Duration, opts ...model.Option) model.PCollection[T] {
	return deduplicate(c, "DeduplicateByProcessingTime", key, within, state.ExpireAfterProcessingTime, opts)
}

func deduplicate[T any, K comparable](c model.PCollection[T], kind string, key func(T) K, within time.Duration, expire func(time.Duration) state.Option, opts []model.Option) (out model.PCollection[T]) {
	err := errors.Join(checkFunctionNotNil(key == nil), requireNonMerging(c))
	if within < time.Microsecond {
		err = errors.Join(err, fmt.Errorf("deduplication period is %v; it must be at least 1µs, the resolution of a timestamp", within))
	}
	if err != nil {
		return model.Add1[T](c.Pipeline(), model.Definition{Kind: kind, Inputs: inputList(c), Err: err, Options: opts})
	}
	late, opts := model.PartLate(opts)
	inCompositeScope(c, kind, opts, func() {
		seen := state.NewValue[struct{}]("seen", expire(within))
		var dropped model.LateData[model.KV[K, T]]
		out = DoKeyed(KeyBy(c, key), []state.Cell{seen}, func(_ context.Context, e *Keyed[K, T], out Output[T]) error {
			if _, repeated := seen.Lookup(e); !repeated {
				seen.Set(e, struct{}{})
				out.Emit(e.Value)
			}
			return nil
		}, append(lateDataOptions(&dropped, late), model.Traits{Implements: kind}.With())...)
		if !forwardLateElements(c, &dropped, late, func(kv model.KV[K, T]) T { return kv.Value }) {
			out = model.OutputOf[T](c.Pipeline(), nil, 0)
		}
	})
	return out
}

// requireNonMerging returns an error if c has merging windows. It is for transforms whose state cannot be merged.
func requireNonMerging(c model.Input) error {
	w := windowingOf(c)
	if w == nil || w.Grouped {
		return nil
	}
	if _, merging := w.Strategy.Windows.(model.MergingWindowFn); !merging {
		return nil
	}
	return fmt.Errorf("input has merging windows (%v, set at %v), but this transform's state cannot be merged; move it upstream of transforms.Window, or use non-merging windows", w.Strategy, w.Site)
}
