package direct_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// A growingSource source gains splits, called parts, while it is read. Part i contains the numbers from 10i to 10i+9. The
// first number is available when the part is added, and another arrives every second. A number's event time is its
// arrival time.
type growingSource struct {
	every time.Duration // returned by RefreshEvery
	begun time.Time
	size  int                   // if nonzero, overrides the part size of 10
	added []time.Duration       // when each part is added, relative to the begun field
	ends  bool                  // a part is done after its last number
	fails func(time.Time) error // if set, supplies the error that NewSplits returns
}

func (*growingSource) Bounded() bool                 { return false }
func (g *growingSource) RefreshEvery() time.Duration { return g.every }

func (g *growingSource) Splits(ctx context.Context, _ int) ([]source.Split, error) {
	return g.parts(func(string) bool { return false }), nil
}

func (g *growingSource) NewSplits(_ context.Context, known func(string) bool) ([]source.Split, error) {
	if g.fails != nil {
		if err := g.fails(time.Now()); err != nil {
			return nil, err
		}
	}
	return g.parts(known), nil
}

func (g *growingSource) parts(known func(string) bool) (list []source.Split) {
	for i, at := range g.added {
		if s := (&part{growingSource: g, part: i}).Position(); time.Since(g.begun) >= at && !known(s.ID) {
			list = append(list, s)
		}
	}
	return list
}

func (g *growingSource) Open(_ context.Context, s source.Split) (source.Reader[int], error) {
	p := &part{growingSource: g}
	_, err := fmt.Sscan(string(s.Position), &p.part, &p.next)
	return p, err
}

// A part is the reader of one split of a growing source.
type part struct {
	*growingSource
	part, next int
}

func (p *part) end() int { return cmp.Or(p.size, 10) }

func (p *part) Read(_ context.Context, limit int, emit func(*int, model.Timestamp)) (source.Status, error) {
	for ; limit > 0 && p.next < p.end(); limit-- {
		due := p.begun.Add(p.added[p.part] + time.Duration(p.next)*time.Second)
		if wait := time.Until(due); wait > 0 {
			return source.Status{ResumeAfter: wait}, nil
		}
		v := p.end()*p.part + p.next
		p.next++
		emit(&v, model.TimestampOf(due))
	}
	if p.next < p.end() || p.ends {
		return source.Status{Done: p.next == p.end()}, nil
	}
	return source.Status{ResumeAfter: time.Second}, nil
}

func (p *part) Position() source.Split {
	return source.Split{ID: fmt.Sprint("part ", p.part), Position: fmt.Append(nil, p.part, p.next)}
}
func (*part) Watermark() model.Timestamp    { return model.MinTimestamp }
func (*part) Progress() (p source.Progress) { return p }
func (*part) Close() error                  { return nil }

// after returns a channel that is closed after d.
func after(d time.Duration) <-chan struct{} {
	c := make(chan struct{})
	time.AfterFunc(d, func() { close(c) })
	return c
}

// Split discovery runs every 30 seconds. With three tasks, one initially has no split.
func TestSplitsThatAppearAreReadFromTheirBeginning(t *testing.T) {
	for parallelism := 1; parallelism <= 3; parallelism++ {
		synctest.Test(t, func(t *testing.T) {
			src := &growingSource{every: 30 * time.Second, begun: time.Now(), added: []time.Duration{0, 0, 45 * time.Second, 70 * time.Second, 70 * time.Second}}
			var p model.Pipeline
			c := transforms.Read(&p, source.WithWatermarks(src, source.Monotonic()))
			var mu sync.Mutex
			came := map[int]time.Duration{}
			transforms.ForEachElement(c, func(_ context.Context, e model.Element[int]) error {
				mu.Lock()
				defer mu.Unlock()
				if _, twice := came[e.Value]; twice {
					t.Errorf("%d was duplicated", e.Value)
				}
				came[e.Value] = time.Since(src.begun).Round(time.Second)
				return nil
			})
			r := direct.Runner{Parallelism: parallelism, Logger: silentLogger, Stop: after(2 * time.Minute)}
			if _, err := r.Run(t.Context(), &p); err != runners.ErrStopped {
				t.Fatal(err)
			}
			if len(came) != 50 {
				t.Errorf("parallelism %d: %d numbers arrived, want all 50 of five parts", parallelism, len(came))
			}
			for first, want := range map[int]time.Duration{10: 0, 20: 60 * time.Second, 30: 90 * time.Second, 40: 90 * time.Second} {
				if came[first] != want {
					t.Errorf("parallelism %d: %d arrived after %v, want %v", parallelism, first, came[first], want)
				}
			}
		})
	}
}

// Part 1 is added after 10 seconds, and discovered after 31.5. By then the watermark is at 31 seconds.
func TestElementsOfANewSplitAreLateByTheNormalRule(t *testing.T) {
	for _, parallelism := range []int{1, 2} {
		synctest.Test(t, func(t *testing.T) {
			src := &growingSource{every: 31500 * time.Millisecond, begun: time.Now(), size: 60, added: []time.Duration{0, 10 * time.Second}} // the fake clock starts on a minute boundary
			var p model.Pipeline
			c := transforms.Read(&p, source.WithWatermarks(src, source.Monotonic().IdleAfter(3*time.Second)))
			counts := transforms.CombineGlobally(transforms.Window(c, model.WindowingStrategy{Windows: windowing.Fixed{Size: 10 * time.Second}}), transforms.Counting)
			sum, last := summed(counts), model.MinTimestamp
			r := direct.Runner{Parallelism: parallelism, Logger: silentLogger, Stop: after(2 * time.Minute), Progress: func(r runners.Report) {
				if w := r.Groupings[0].Watermark; w < last {
					t.Errorf("parallelism %d: the watermark went back from %v to %v", parallelism, last, w)
				}
				last = r.Groupings[0].Watermark
			}}
			report, err := r.Run(t.Context(), &p)
			if err != runners.ErrStopped {
				t.Fatal(err)
			}
			// The elements of part 1 for seconds 10 to 29 are dropped as late. The windows up to second 60 have fired.
			if dropped := report.Dropped(); dropped != 20 || sum.Load() != 60+30 {
				t.Errorf("parallelism %d: %d elements were dropped and %d counted, want 20 and 90", parallelism, dropped, sum.Load())
			}
		})
	}
}

// Two parts are added while the pipeline is stopped. Part 0 has already been read to its end.
func TestSplitsThatAppearedWhileThePipelineWasStoppedAreRead(t *testing.T) {
	for _, ends := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			src := &growingSource{every: time.Hour, begun: time.Now(), ends: ends, added: []time.Duration{0, 15 * time.Second, 25 * time.Second, 25 * time.Second}}
			fs, out := vfs.NewMem(), &book{}
			for _, d := range []time.Duration{20 * time.Second, 5 * time.Second, 20 * time.Second} {
				r := checkpointingRunner(fs)
				r.Stop = after(d)
				if _, err := r.Run(t.Context(), src.copied(out)); !errors.Is(err, runners.ErrStopped) {
					t.Fatal(err)
				}
				time.Sleep(time.Second) // instant under synctest's fake clock
			}
			out.want(t, 40)
		})
	}
}

// copied returns a pipeline that copies g to b.
func (g *growingSource) copied(b *book) *model.Pipeline {
	var p model.Pipeline
	transforms.Write(transforms.Reshuffle(transforms.Read(&p, g, model.Name("Growing"))), b, model.Name("Book"))
	return &p
}

// Parts are added at random times, including during checkpoints, and jobs fail at random times.
func TestNewSplitsAreReadOnceThoughRunsFail(t *testing.T) {
	for seed := range thorough.Size[uint64](4, 20) {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			upTo := func(d time.Duration) time.Duration { return time.Duration(rng.Int64N(int64(d))) }
			src := &growingSource{every: time.Second / 2, begun: time.Now(), ends: seed%2 == 0, added: []time.Duration{0}}
			for range 9 {
				src.added = append(src.added, upTo(20*time.Second).Round(time.Second/2))
			}
			fs, out := vfs.NewMem(), &book{}
			for time.Since(src.begun) < 25*time.Second {
				ctx, cancel := context.WithTimeoutCause(t.Context(), upTo(5*time.Second).Round(time.Second/2)+1, errBroken)
				if _, err := checkpointingRunner(fs).Run(ctx, src.copied(out)); !errors.Is(err, errBroken) {
					t.Fatal(err)
				}
				cancel()
			}
			r := checkpointingRunner(fs)
			r.Stop = after(20 * time.Second)
			if _, err := r.Run(t.Context(), src.copied(out)); !errors.Is(err, runners.ErrStopped) {
				t.Fatal(err)
			}
			out.want(t, 100)
		})
	}
}

// The source cannot list its splits between second 15 and second 35.
func TestASourceThatCannotListItsNewSplits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, fs, out := newCapturingLogger(), vfs.NewMem(), &book{}
		src := &growingSource{every: 10 * time.Second, begun: time.Now(), added: []time.Duration{0, 12 * time.Second}}
		src.fails = func(now time.Time) error {
			if d := now.Sub(src.begun); d > 15*time.Second && d < 35*time.Second {
				return errBroken
			}
			return nil
		}
		run := func(d time.Duration) error {
			r := checkpointingRunner(fs)
			r.Logger, r.Stop = log.Logger, after(d)
			_, err := r.Run(t.Context(), src.copied(out))
			return err
		}
		if err := run(32 * time.Second); !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
		if n := log.count("could not list its new splits"); n != 2 {
			t.Errorf("the log reports a failure %d times, want 2:\n%s", n, log.lines.String())
		}
		// The job must fail, because resuming without the new splits would make their elements late.
		var failed *model.SourceError
		if err := run(time.Minute); !errors.As(err, &failed) || failed.Transform != "Growing" || !strings.Contains(err.Error(), "listing its new splits") {
			t.Errorf("the job that resumed from the checkpoint returned %v", err)
		}
		time.Sleep(5 * time.Second) // instant under synctest's fake clock
		if err := run(time.Minute); !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
		out.want(t, 20)
	})
}
