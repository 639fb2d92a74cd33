package direct_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

// startCountingSource is a source that counts how often its start position is requested.
type startCountingSource struct {
	counter
	tails bool
	asked int
}

func (s *startCountingSource) Tails() bool { return s.tails }

func (s *startCountingSource) Splits(ctx context.Context, hint int) ([]source.Split, error) {
	s.asked++
	return s.counter.Splits(ctx, hint)
}

// If a source starts at the latest element, a job that fails before its first periodic checkpoint must restart at the
// original start position. Other sources need no initial checkpoint.
func TestATailIsSavedBeforeItIsRead(t *testing.T) {
	for tails, asked := range map[bool]int{true: 1, false: 2} {
		synctest.Test(t, func(t *testing.T) {
			src, out := &startCountingSource{counter: counter{n: 15, pause: 100 * time.Millisecond}, tails: tails}, &book{}
			var failed atomic.Bool
			var p model.Pipeline
			numbers := transforms.TryMap(transforms.Read(&p, source.Source[int](src)), func(_ context.Context, v int) (int, error) {
				if v == 3 && failed.CompareAndSwap(false, true) {
					return 0, errBroken
				}
				return v, nil
			})
			transforms.Write(numbers, out)
			r := checkpointingRunner(vfs.NewMem())
			r.Restart = restart.FixedDelay{Attempts: 1, Delay: time.Second}
			if _, err := r.Run(t.Context(), &p); err != nil {
				t.Fatal(err)
			}
			if src.asked != asked {
				t.Errorf("tails %t: the start position was requested %d times, want %d", tails, src.asked, asked)
			}
			out.want(t, 15)
		})
	}
}
