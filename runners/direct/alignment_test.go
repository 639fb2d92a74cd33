package direct_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// A watermarkedCounter is a counter source whose watermark is the next number or, if still is set, does not advance.
type watermarkedCounter struct {
	*counter
	still bool
}

type watermarkedCounterReader struct {
	*counterReader
	still bool
}

func (l watermarkedCounter) Open(ctx context.Context, s source.Split) (source.Reader[int], error) {
	r, err := l.counter.Open(ctx, s)
	return watermarkedCounterReader{r.(*counterReader), l.still}, err
}

func (r watermarkedCounterReader) Watermark() model.Timestamp {
	if r.still {
		return 0
	}
	return model.Timestamp(r.next)
}

// A fastAndSlowSources reads a fast and a slow source. The slow source takes ten times as long per number.
type fastAndSlowSources struct {
	still bool         // the slow source's watermark never advances
	read  atomic.Int64 // the number of elements read from the slow source
	most  int64        // the fast source's largest lead, in elements
	left  int64        // the slow source's unread elements when the fast source finished
}

const numbersPerSource = 30000

func (r *fastAndSlowSources) sources(p *model.Pipeline) (slow, fast model.PCollection[int]) {
	atSlow := func(_ context.Context, next int) error {
		time.Sleep(time.Millisecond)
		r.read.Store(int64(next))
		return nil
	}
	atFast := func(_ context.Context, next int) error {
		time.Sleep(100 * time.Microsecond)
		read := r.read.Load()
		r.most, r.left = max(r.most, int64(next)-read), numbersPerSource-read
		return nil
	}
	return transforms.Read(p, watermarkedCounter{&counter{n: numbersPerSource, onRead: atSlow}, r.still}), transforms.Read(p, watermarkedCounter{&counter{n: numbersPerSource, onRead: atFast}, false})
}

func (r *fastAndSlowSources) run(t *testing.T, p *model.Pipeline, parallelism int) {
	if _, err := (direct.Runner{Parallelism: parallelism}).Run(t.Context(), p); err != nil {
		t.Fatal(err)
	}
}

// The fast source is paused, so that a join of the two sources buffers little state.
func TestNoSourceIsReadFarAheadOfOneThatItIsJoinedWith(t *testing.T) {
	for _, parallelism := range []int{1, 2} {
		t.Run(fmt.Sprint(parallelism), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var p model.Pipeline
				var r fastAndSlowSources
				transforms.Write(transforms.Reshuffle(transforms.Flatten(r.sources(&p))), &book{})
				if r.run(t, &p, parallelism); r.most > numbersPerSource/5 {
					t.Errorf("the fast source was %d numbers ahead", r.most)
				}
			})
		})
	}
}

func TestSourcesThatAreNotJoinedDoNotWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p model.Pipeline
		var r fastAndSlowSources
		slow, fast := r.sources(&p)
		transforms.Write(slow, &book{})
		transforms.Write(fast, &book{})
		if r.run(t, &p, 1); r.left < numbersPerSource/2 {
			t.Errorf("only %d numbers of the slow source were left when the fast one ended", r.left)
		}
	})
}

func TestNoSourceWaitsForAStalledWatermark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p model.Pipeline
		r := fastAndSlowSources{still: true}
		slow, fast := r.sources(&p)
		transforms.Write(transforms.Reshuffle(transforms.Flatten(slow, fast)), &book{})
		if r.run(t, &p, 1); r.left < numbersPerSource/2 {
			t.Errorf("only %d numbers of the slow source were left when the fast one ended", r.left)
		}
	})
}

// An idleMidwaySource source is idle for an hour in the middle of its input.
type idleMidwaySource struct{ watermarkedCounter }

type idleMidwayReader struct {
	watermarkedCounterReader
	dozed *bool
}

func (d idleMidwaySource) Open(ctx context.Context, s source.Split) (source.Reader[int], error) {
	r, err := d.watermarkedCounter.Open(ctx, s)
	return idleMidwayReader{r.(watermarkedCounterReader), new(bool)}, err
}

func (r idleMidwayReader) Read(ctx context.Context, limit int, emit func(*int, model.Timestamp)) (source.Status, error) {
	if r.next >= numbersPerSource/2 && !*r.dozed {
		*r.dozed = true
		return source.Status{ResumeAfter: time.Hour}, nil
	}
	return r.watermarkedCounterReader.Read(ctx, limit, emit)
}

// The idle source was ahead of the other source before it became idle.
func TestNoSourceWaitsForOneThatHasNothingToRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		var took time.Duration
		slowly := func(_ context.Context, next int) error {
			time.Sleep(time.Millisecond)
			took = time.Since(begun)
			return nil
		}
		var p model.Pipeline
		slow := transforms.Read(&p, watermarkedCounter{&counter{n: numbersPerSource, onRead: slowly}, false})
		other := transforms.Read(&p, idleMidwaySource{watermarkedCounter{&counter{n: numbersPerSource}, false}})
		transforms.Write(transforms.Reshuffle(transforms.Flatten(slow, other)), &book{})
		if _, err := (direct.Runner{Parallelism: 1}).Run(t.Context(), &p); err != nil {
			t.Fatal(err)
		}
		if took > 2*numbersPerSource*time.Millisecond {
			t.Errorf("it took %v to read the source that was behind", took)
		}
	})
}
