package direct_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// burstySource is an unbounded source that emits bursts of thousands of numbers ten times a second. Number i is due after i
// microseconds.
type burstySource struct{}

func (burstySource) Bounded() bool { return false }
func (burstySource) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "all"}}, nil
}
func (burstySource) Open(context.Context, source.Split) (source.Reader[int64], error) {
	return &burstyReader{}, nil
}

type burstyReader struct{ next, until int64 }

func (r *burstyReader) Read(_ context.Context, max int, emit func(*int64, model.Timestamp)) (source.Status, error) {
	if r.next == r.until {
		r.until += 8000
		return source.Status{ResumeAfter: 100 * time.Millisecond}, nil
	}
	for ; max > 0 && r.next < r.until; max-- {
		v := r.next
		emit(&v, model.Timestamp(v))
		r.next++
	}
	return source.Status{}, nil
}
func (r *burstyReader) Position() source.Split     { return source.Split{ID: "all"} }
func (r *burstyReader) Watermark() model.Timestamp { return model.Timestamp(r.next) }
func (r *burstyReader) Progress() source.Progress  { return source.Progress{} }
func (r *burstyReader) Close() error               { return nil }

// A key that accounts for half of the elements is logged once for each aggregation that receives the elements
// individually. Nothing is logged for evenly distributed keys, or for a combine, which pre-aggregates.
func TestHotKeyIsLogged(t *testing.T) {
	for _, c := range []struct {
		what      string
		each      int64 // the key 7 occurs once per this many elements
		transform func(numbered)
		want      []string
	}{
		{"a join", 2, func(c numbered) {
			few := transforms.Filter(c, func(kv model.KV[int64, int64]) bool { return kv.Value%10_000 == 0 })
			transforms.Join(c, few, sumOfBoth)
		}, []string{"key=7 ", "transform=Join ", "hotkeys_test.go:", "SpreadHotKeys"}},
		{"a join whose windows have late panes", 2, func(c numbered) { // SpreadHotKeys would reject such windows
			late := transforms.Window(c, model.WindowingStrategy{Windows: windowing.Fixed{Size: 100 * time.Millisecond}, Lateness: time.Second, Panes: model.Accumulating})
			few := transforms.Filter(late, func(kv model.KV[int64, int64]) bool { return kv.Value%10_000 == 0 })
			transforms.Join(late, few, sumOfBoth)
		}, []string{"key=7 ", "transform=Join ", "nothing, if the job keeps up"}},
		{"a grouping", 2, func(c numbered) { transforms.GroupByKey(c) }, []string{"key=7 ", "transform=GroupByKey "}},
		{"a grouping without a hot key", 1000, func(c numbered) { transforms.GroupByKey(c) }, nil},
		{"a combine", 2, func(c numbered) { transforms.CombinePerKey(c, transforms.Sum[int64]) }, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			log, stop := newCapturingLogger(), make(chan struct{})
			time.AfterFunc(10*time.Second+time.Millisecond, func() { close(stop) })
			var p model.Pipeline
			c.transform(inTenths(transforms.KeyBy(transforms.Read(&p, source.Source[int64](burstySource{})), func(n int64) int64 {
				if n%c.each == 0 {
					return 7
				}
				return n % 1000
			})))
			if _, err := (direct.Runner{Parallelism: 2, Stop: stop, Logger: log.Logger}).Run(t.Context(), &p); err != runners.ErrStopped {
				t.Fatal(err)
			}
			if n := log.count("one key has a large share"); n != min(1, len(c.want)) {
				t.Errorf("%s: the log reports a hot key %d times:\n%s", c.what, n, log.lines.String())
			}
			if log.count("SpreadHotKeys") > 0 && !slices.Contains(c.want, "SpreadHotKeys") {
				t.Errorf("%s: the log suggests an inapplicable remedy:\n%s", c.what, log.lines.String())
			}
			for _, want := range c.want {
				if log.count(want) != 1 {
					t.Errorf("%s: the log has %q %d times, want it once:\n%s", c.what, want, log.count(want), log.lines.String())
				}
			}
		})
	}
}

type numbered = model.PCollection[model.KV[int64, int64]]

func sumOfBoth(k, a, b int64) int64 { return k + a + b }

func inTenths(c numbered) numbered {
	return transforms.Window(c, model.WindowingStrategy{Windows: windowing.Fixed{Size: 100 * time.Millisecond}})
}
