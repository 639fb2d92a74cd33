package direct_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// Split 1 is 500 µs ahead of split 0. Watermark alignment limits its drift to 100 µs until split 0 runs out of data.
func TestSplitsThatAreAheadWait(t *testing.T) {
	const batch, drift = 10, 100
	for _, parallelism := range []int{1, 2, 3} {
		synctest.Test(t, func(t *testing.T) {
			var p model.Pipeline
			src := &numbers{n: 1000, splits: 2, unbounded: true, promises: true}
			c := transforms.Read(&p, source.WithWatermarks(src, source.Manual().MaxDrift(drift*micro)))
			var mu sync.Mutex
			behind, all := 0, 0
			transforms.ForEach(c, func(v int) {
				mu.Lock()
				defer mu.Unlock()
				switch all++; {
				case v < 500:
					behind = max(behind, v+1)
				case v >= 500+batch && v > behind+drift+batch && behind < 500:
					t.Errorf("parallelism %d: number %d is read, and split 0 is at %d", parallelism, v, behind)
				}
			})
			r := direct.Runner{Parallelism: parallelism, SourceBatch: batch, Logger: silentLogger, Stop: after(time.Minute)}
			if _, err := r.Run(t.Context(), &p); err != runners.ErrStopped {
				t.Fatal(err)
			}
			if all != 1000 {
				t.Errorf("parallelism %d: %d numbers were read, want 1000", parallelism, all)
			}
		})
	}
}

// A delayedMessageSource is a source that receives a message after five seconds. It asks to be polled again in an hour.
type delayedMessageSource struct{ begun time.Time }

func (delayedMessageSource) Bounded() bool { return false }
func (delayedMessageSource) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "all"}}, nil
}
func (p delayedMessageSource) Open(context.Context, source.Split) (source.Reader[string], error) {
	return &delayedMessageReader{delayedMessageSource: p}, nil
}

type delayedMessageReader struct {
	delayedMessageSource
	read bool
}

func (r *delayedMessageReader) WakeBy(wake func()) {
	time.AfterFunc(time.Until(r.begun.Add(5*time.Second)), wake)
}

func (r *delayedMessageReader) Read(_ context.Context, _ int, emit func(*string, model.Timestamp)) (source.Status, error) {
	if letter := "a letter"; !r.read && time.Since(r.begun) >= 5*time.Second {
		r.read = true
		emit(&letter, 0)
	}
	return source.Status{ResumeAfter: time.Hour}, nil
}
func (*delayedMessageReader) Position() source.Split        { return source.Split{ID: "all"} }
func (*delayedMessageReader) Watermark() model.Timestamp    { return model.MinTimestamp }
func (*delayedMessageReader) Progress() (p source.Progress) { return p }
func (*delayedMessageReader) Close() error                  { return nil }

func TestAReaderWakesItsTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p model.Pipeline
		begun, came := time.Now(), time.Duration(0)
		letters := transforms.Read(&p, source.WithWatermarks(delayedMessageSource{begun}, source.Monotonic()))
		transforms.ForEach(letters, func(string) { came = time.Since(begun) })
		if _, err := (direct.Runner{Parallelism: 2, Logger: silentLogger, Stop: after(time.Minute)}).Run(t.Context(), &p); err != runners.ErrStopped {
			t.Fatal(err)
		}
		if came != 5*time.Second {
			t.Errorf("the message arrived after %v, want 5s", came)
		}
	})
}
