package transforms_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

var backfillStart = time.Date(2025, time.March, 1, 0, 0, 0, 0, time.UTC)

func backfillTime(second int64) time.Time {
	return backfillStart.Add(time.Duration(second) * time.Second)
}

func ExampleBackfill() {
	// Both sources produce one number per second, and they overlap at 2 and 3.
	history := source.Sequence{From: 0, To: 4, Count: 1, Per: time.Second, Start: backfillTime(0)}
	live := source.Sequence{From: 2, To: 6, Count: 1, Per: time.Second, Start: backfillTime(2)}

	var p model.Pipeline
	numbers, err := direct.Collect(context.Background(), transforms.Flatten(transforms.Backfill(&p, history, live, backfillTime(3))))
	slices.Sort(numbers)
	fmt.Println(numbers, err)
	// Output: [0 1 2 3 4 5] <nil>
}

// secondSplits is a source with one split per slice. Each element's value is also its event time, in seconds.
type secondSplits struct {
	splits       [][]int64
	unbounded    bool
	open, peak   atomic.Int64
	acknowledged atomic.Bool
}

func (s *secondSplits) Bounded() bool      { return !s.unbounded }
func (s *secondSplits) Acknowledges() bool { return true }

func (s *secondSplits) Acknowledge(_ context.Context, splits []source.Split) (err error) {
	for _, split := range splits {
		if _, err := strconv.Atoi(string(split.Position)); err != nil {
			return err
		}
		s.acknowledged.Store(true)
	}
	return nil
}

func (s *secondSplits) Splits(context.Context, int) (splits []source.Split, _ error) {
	for i := range s.splits {
		splits = append(splits, source.Split{ID: strconv.Itoa(i), Position: []byte("0")})
	}
	return splits, nil
}

func (s *secondSplits) Open(_ context.Context, split source.Split) (source.Reader[int64], error) {
	r := &secondReader{of: s}
	_, err := fmt.Sscan(split.ID+" "+string(split.Position), &r.split, &r.next)
	s.peak.Store(max(s.peak.Load(), s.open.Add(1)))
	return r, err
}

func (s *secondSplits) timed(w source.Watermarks) source.Source[int64] {
	return source.WithEventTime(s, func(second int64) model.Timestamp { return model.TimestampOf(backfillTime(second)) }, w)
}

type secondReader struct {
	of          *secondSplits
	split, next int
}

func (r *secondReader) Read(_ context.Context, limit int, emit func(*int64, model.Timestamp)) (source.Status, error) {
	seconds := r.of.splits[r.split]
	for ; limit > 0 && r.next < len(seconds); limit-- {
		r.next++
		emit(&seconds[r.next-1], model.NoTimestamp)
	}
	if r.next == len(seconds) && r.of.unbounded {
		return source.Status{ResumeAfter: time.Millisecond}, nil
	}
	return source.Status{Done: r.next == len(seconds)}, nil
}

func (r *secondReader) Position() source.Split {
	return source.Split{ID: strconv.Itoa(r.split), Position: []byte(strconv.Itoa(r.next))}
}
func (r *secondReader) Watermark() model.Timestamp { return model.MinTimestamp }
func (r *secondReader) Progress() source.Progress  { return source.Progress{} }
func (r *secondReader) Close() error               { r.of.open.Add(-1); return nil }

func TestBackfillWatermarkAcrossTheCutover(t *testing.T) {
	const cutover = 60
	for _, c := range []struct {
		name string
		live [][]int64
		idle time.Duration
		want []int64 // element counts of the minutes that close
	}{
		{"an empty live source closes only historical windows", [][]int64{{}}, 0, []int64{3000}},
		{"an idle live source holds the watermark at the cutover", [][]int64{{61}}, time.Microsecond, []int64{3000}},
		{"a live source far ahead does not make historical data late", [][]int64{{58, 59, 60, 61, 120, 600}}, 0, []int64{3000, 2, 1}},
	} {
		t.Run(c.name, func(t *testing.T) {
			history, live := new(secondSplits), &secondSplits{splits: c.live, unbounded: true}
			for i := range int64(3000) {
				history.splits = append(history.splits, []int64{59 - i%60, cutover, 500})
			}
			var p model.Pipeline
			seconds := transforms.Flatten(transforms.Backfill(&p, history.timed(source.Monotonic()), live.timed(source.Monotonic().IdleAfter(c.idle)), backfillTime(cutover)))
			minutes := transforms.Window(transforms.Map(seconds, func(s int64) int64 { return s / 60 }), model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}})
			closed := make(chan model.KV[int64, int64], 10)
			transforms.ForEach(transforms.Count(minutes), func(count model.KV[int64, int64]) { closed <- count })

			job := direct.Runner{Parallelism: 2, SourceBatch: 1, Checkpoints: direct.Checkpoints{Dir: t.TempDir()}}.Start(t.Context(), &p)
			for range c.want {
				select {
				case got := <-closed:
					if got.Key >= int64(len(c.want)) || got.Value != c.want[got.Key] {
						t.Errorf("minute %d has %d elements, want the counts %v", got.Key, got.Value, c.want)
					}
				case <-job.Done():
					_, err := job.Wait()
					t.Fatal(err)
				}
			}
			job.Stop()
			<-job.Done()
			if len(closed) > 0 {
				t.Errorf("minute %d closed too early", (<-closed).Key)
			}
			if history.peak.Load() > 2 {
				t.Errorf("%d history splits were open at once, want one per task", history.peak.Load())
			}
			if !live.acknowledged.Load() {
				t.Error("the live source was not acknowledged")
			}
		})
	}
}

func TestBackfillRejectsLiveElementsWithoutEventTime(t *testing.T) {
	var p model.Pipeline
	_, err := direct.Collect(t.Context(), transforms.Flatten(transforms.Backfill(&p, source.Sequence{}, source.Sequence{To: 1}, backfillStart)))
	if err == nil || !strings.Contains(err.Error(), "has no event time") {
		t.Errorf("got %v, want an error about the event time", err)
	}
}

func TestBackfillRejectsEventsBetweenTheStartAndAFutureCutover(t *testing.T) {
	run := func(cutover time.Time, at func(int64) model.Timestamp) ([]int64, error) {
		var p model.Pipeline
		live := source.WithEventTime(source.Sequence{To: 1}, at, source.Monotonic())
		return direct.Collect(t.Context(), transforms.Flatten(transforms.Backfill(&p, source.Sequence{}, live, cutover)))
	}
	now := func(int64) model.Timestamp {
		first := model.TimestampOf(time.Now())
		for model.TimestampOf(time.Now()) == first { // the event must follow the start, even with a coarse clock
		}
		return model.TimestampOf(time.Now())
	}
	future := time.Now().Add(48 * time.Hour)
	if _, err := run(future, now); err == nil || !strings.Contains(err.Error(), "cut-over time in the past") {
		t.Errorf("got %v, want an error about the cut-over time", err)
	}
	if got, err := run(backfillStart, now); err != nil || len(got) != 1 {
		t.Errorf("with a cut-over time in the past: got %v, %v", got, err)
	}
	if _, err := run(future, func(int64) model.Timestamp { return model.TimestampOf(future.Add(-time.Hour)) }); err != nil {
		t.Errorf("with planned events: %v", err)
	}
}
