package direct_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// expand emits n keys for each element, and calls onEmit before each.
func expand(c model.PCollection[int64], n int64, onEmit func()) model.PCollection[model.KV[int64, int64]] {
	return transforms.Do(c, func(_ context.Context, _ model.Element[int64], out transforms.Output[model.KV[int64, int64]]) error {
		for i := range n {
			onEmit()
			out.Emit(model.KVOf(i%2000, i))
		}
		return nil
	})
}

func TestTheOutputOfOneElementIsNotHeldInMemory(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs a large input")
	const n = 600_000
	for _, r := range []direct.Runner{{Parallelism: 1, Logger: quietLogger}, {Parallelism: 2, Logger: quietLogger}, checkpointingRunner(vfs.NewMem())} {
		t.Run(fmt.Sprint(r.Parallelism, r.Checkpoints.Dir), func(t *testing.T) {
			var p model.Pipeline
			var received *atomic.Int64
			var emitted, mostInFlight int64
			rows := expand(transforms.Create[int64](&p, 1), n, func() {
				emitted++
				mostInFlight = max(mostInFlight, emitted-received.Load())
			})
			received = summed(transforms.Values(transforms.ParDoKeyed(rows, newEmitOneCountFn())))
			if _, err := r.Run(t.Context(), &p); err != nil {
				t.Fatal(err)
			}
			if received.Load() != n || mostInFlight > n/3 {
				t.Errorf("%d of %d elements arrived, and up to %d were in flight", received.Load(), n, mostInFlight)
			}
		})
	}
}

// The receivers exceed their memory budget, and so wait for checkpoints that need the blocked senders.
func TestLargeOutputDoesNotDeadlockWithCheckpoints(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs a large input")
	const n = 70_000
	var p model.Pipeline
	rows := expand(transforms.Reshuffle(transforms.Create[int64](&p, 1, 2, 3)), n, func() {})
	received := summed(transforms.Values(transforms.ParDoKeyed(rows, newEmitOneCountFn())))
	r := spillingRunner(vfs.NewMem())
	r.SourceBatch = 1
	if _, err := r.Run(t.Context(), &p); err != nil || received.Load() != 3*n {
		t.Errorf("got %d elements and the error %v", received.Load(), err)
	}
}

func TestAFailureReleasesABlockedSender(t *testing.T) {
	var p model.Pipeline
	failure := errors.New("rejected")
	rows := expand(transforms.Create[int64](&p, 1), 300_000, func() {})
	transforms.ForEachElement(transforms.Reshuffle(transforms.Values(rows)), func(context.Context, model.Element[int64]) error { return failure })
	if _, err := (direct.Runner{Parallelism: 1, Logger: quietLogger}).Run(t.Context(), &p); !errors.Is(err, failure) {
		t.Errorf("got %v", err)
	}
}
