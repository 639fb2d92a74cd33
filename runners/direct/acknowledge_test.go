package direct_test

import (
	"context"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/objectstore"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// ackRecordingSource is a counter source that passes each acknowledged position to a callback.
type ackRecordingSource struct {
	*counter
	tell func(next int) error
}

func (ackRecordingSource) Acknowledges() bool { return true }

func (s ackRecordingSource) Acknowledge(_ context.Context, left []source.Split) error {
	for _, split := range left {
		next, err := strconv.Atoi(string(split.Position))
		if err == nil {
			err = s.tell(next)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s ackRecordingSource) to(b *book) *model.Pipeline {
	var p model.Pipeline
	numbers := transforms.Read(&p, source.WithWatermarks(s, source.Monotonic()), model.Name("Numbers"))
	transforms.Write(numbers, b, model.Name("Book"))
	return &p
}

func (b *book) size() (n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, elements := range b.committed {
		n += len(elements)
	}
	return n
}

// Two numbers arrive between checkpoints, and are acknowledged to the source once they are committed. Occasional
// acknowledgement failures are harmless.
func TestSourcesAreAcknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, out, calls, last := vfs.NewMem(), &book{}, 0, 0
		src := ackRecordingSource{&counter{n: 20, pause: time.Second / 2}, func(next int) error {
			if calls++; calls%3 == 1 {
				return errBroken
			}
			if n := out.size(); n != next {
				t.Errorf("%d numbers are acknowledged, but %d are committed", next, n)
			}
			last = next
			return nil
		}}
		ctx, cancel := context.WithTimeoutCause(t.Context(), 4200*time.Millisecond, errBroken)
		defer cancel()
		if _, err := checkpointingRunner(fs).Run(ctx, src.to(out)); err != errBroken {
			t.Fatal(err)
		}
		if last == 0 || last == 20 {
			t.Errorf("midway, %d numbers are acknowledged", last)
		}
		if _, err := checkpointingRunner(fs).Run(t.Context(), src.to(out)); err != nil {
			t.Fatal(err)
		}
		if last != 20 && calls%3 != 1 {
			t.Errorf("at the end, %d numbers are acknowledged, want 20", last)
		}
	})
}

func TestWithoutCheckpointsSourcesAreAcknowledgedAtTheEnd(t *testing.T) {
	var told []int
	src := ackRecordingSource{&counter{n: 20}, func(next int) error { told = append(told, next); return nil }}
	if err := direct.Run(t.Context(), src.to(&book{})); err != nil || len(told) != 1 || told[0] != 20 {
		t.Errorf("acknowledged %v, want [20]; %v", told, err)
	}
	told = nil
	src.onRead = func(_ context.Context, next int) error {
		if next == 10 {
			return errBroken
		}
		return nil
	}
	if err := direct.Run(t.Context(), src.to(&book{})); err == nil || len(told) > 0 {
		t.Errorf("a failed job acknowledged %v; %v", told, err)
	}
}

// After a machine is lost, the job resumes from the last uploaded checkpoint, so the source must retain all input after
// that checkpoint.
func TestSourcesAreAcknowledgedOnlyUpToTheUploadedCheckpoint(t *testing.T) {
	store := &outage{}
	objectstore.Register(store)
	dir := filepath.ToSlash(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		var acknowledged atomic.Int64
		src := ackRecordingSource{&counter{n: 200, pause: 100 * time.Millisecond}, func(next int) error {
			acknowledged.Store(int64(next))
			return nil
		}}
		r, out := checkpointingRunner(vfs.NewMem()), &book{}
		r.Logger, r.Checkpoints.Storage = newCapturingLogger().Logger, "outage://"+dir
		r.Checkpoints.CommitBeforeUpload = true
		job := r.Start(t.Context(), src.to(out))
		time.Sleep(3500 * time.Millisecond)
		store.down.Store(true)
		uploaded := out.size()
		time.Sleep(5 * time.Second)
		if got := int(acknowledged.Load()); got != uploaded || out.size() <= uploaded {
			t.Errorf("%d elements are acknowledged, %d uploaded and %d committed", got, uploaded, out.size())
		}
		store.down.Store(false)
		if _, err := job.Wait(); err != nil || acknowledged.Load() != 200 {
			t.Errorf("at the end, %d elements are acknowledged: %v", acknowledged.Load(), err)
		}
	})
}

type replayable struct{ ackRecordingSource }

func (replayable) Replayable() bool { return true }

func TestAcknowledgementsAloneGuaranteeNothing(t *testing.T) {
	for want, src := range map[runners.Level]source.Source[int]{
		runners.NoGuarantee: ackRecordingSource{counter: &counter{}},
		runners.ExactlyOnce: replayable{ackRecordingSource{counter: &counter{}}},
	} {
		var p model.Pipeline
		transforms.Write(transforms.Read(&p, source.WithWatermarks(src, source.Monotonic())), &book{})
		if got, err := checkpointingRunner(vfs.NewMem()).Guarantees(&p); err != nil || got[0].Level != want {
			t.Errorf("got %v, %v; want %s", got, err, want)
		}
	}
}
