package distributed_test

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// story is an unbounded test pipeline with known results. Its input is the numbers from 0 up, where number n has a
// timestamp n/perSecond seconds after the start. For each second and last digit, it writes a line with the second, the
// digit and a result.
type story struct {
	build func(numbers model.PCollection[model.KV[int64, int64]], began model.Timestamp) model.PCollection[string]
	want  func(second, digit int64) int64
}

const perSecond = 2000

// stories contains the test pipelines by name.
var stories = map[string]story{"sums": {sums, sumOf}, "totals": {totals, totalOf}, "hottest": {rankDigitsBySum, expectedSlidingSum}}

// pipeline builds the named test pipeline, which reads two sources and writes to the given directory. The suffix
// "+sink" selects a later version, which also writes a copy.
func pipeline(name, folder string, began time.Time) *model.Pipeline {
	var p model.Pipeline
	half := source.Sequence{Unbounded: true, Count: perSecond / 2, Per: time.Second, Start: began}
	even := transforms.Map(transforms.Read(&p, half), func(n int64) int64 { return 2 * n })
	odd := transforms.Map(transforms.Read(&p, half), func(n int64) int64 { return 2*n + 1 })
	numbers := transforms.Flatten(even, odd)
	byDigit := transforms.Map(numbers, func(n int64) model.KV[int64, int64] { return model.KVOf(n%10, n) })
	name, hasCopy := strings.CutSuffix(name, "+sink")
	lines := stories[name].build(byDigit, model.TimestampOf(began))
	textio.Write(lines, folder+"/results", textio.WriteOptions{})
	if hasCopy {
		textio.Write(lines, folder+"/copy", textio.WriteOptions{})
	}
	return &p
}

func line(second, digit, result int64) string {
	return fmt.Sprintf("%05d %d %d", second, digit, result)
}

// sums sums the numbers by last digit in one-second windows.
func sums(numbers model.PCollection[model.KV[int64, int64]], began model.Timestamp) model.PCollection[string] {
	seconds := transforms.Window(numbers, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Second}})
	return transforms.MapElement(transforms.CombinePerKey(seconds, transforms.Sum), func(e model.Element[model.KV[int64, int64]]) string {
		return line(int64(e.Window.Start.Sub(began)/time.Second), e.Value.Key, e.Value.Value)
	})
}

func sumOf(second, digit int64) (sum int64) {
	for n := second*perSecond + digit; n < (second+1)*perSecond; n += 10 {
		sum += n
	}
	return sum
}

// totals keeps a running total per digit in DoFn state, and emits it from a timer at the end of each second. A lost or
// duplicated number therefore affects all later lines.
func totals(numbers model.PCollection[model.KV[int64, int64]], began model.Timestamp) model.PCollection[string] {
	return transforms.ParDoKeyed(numbers, runningTotalDoFn{
		began: began, total: state.NewValue[int64]("total"), waiting: state.NewMap[int64, int64]("waiting"), over: state.NewEventTimerFamily("over"),
	})
}

func totalOf(second, digit int64) (total int64) {
	for s := range second + 1 {
		total += sumOf(s, digit)
	}
	return total
}

// rankDigitsBySum ranks the digits by their sums in three-second windows that slide every second. It mirrors Nexmark query 5,
// which finds the auction with the most bids.
func rankDigitsBySum(numbers model.PCollection[model.KV[int64, int64]], began model.Timestamp) model.PCollection[string] {
	windows := transforms.Window(numbers, model.WindowingStrategy{Windows: windowing.Sliding{Size: 3 * time.Second, Every: time.Second}})
	ranked := transforms.CombineGlobally(transforms.CombinePerKey(windows, transforms.Sum), transforms.Top(10, func(a, b model.KV[int64, int64]) int { return cmp.Compare(a.Value, b.Value) }))
	return transforms.Do(ranked, func(_ context.Context, e model.Element[[]model.KV[int64, int64]], out transforms.Output[string]) error {
		if e.Window.Start < began { // the window starts before the input, so it is incomplete
			return nil
		}
		for rank, kv := range e.Value {
			out.Emit(line(int64(e.Window.Start.Sub(began)/time.Second), 9-int64(rank), kv.Value))
		}
		return nil
	})
}

// expectedSlidingSum returns a digit's expected sum in a sliding window. Higher digits have higher sums, so the digit also
// determines the rank.
func expectedSlidingSum(second, digit int64) int64 {
	return sumOf(second, digit) + sumOf(second+1, digit) + sumOf(second+2, digit)
}

type runningTotalDoFn struct {
	began   model.Timestamp
	total   state.Value[int64]      // the sum over all completed seconds
	waiting state.Map[int64, int64] // the sum for each incomplete second
	over    state.EventTimerFamily  // by second
}

func (d runningTotalDoFn) Cells() []state.Cell { return []state.Cell{d.total, d.waiting, d.over} }

func (d runningTotalDoFn) Process(_ context.Context, e *transforms.Keyed[int64, int64], _ transforms.Output[string]) error {
	second := int64(e.Timestamp.Sub(d.began) / time.Second)
	sum, before := d.waiting.Lookup(e, second)
	if !before {
		d.over.Set(e, fmt.Sprint(second), d.began.Add(time.Duration(second+1)*time.Second))
	}
	d.waiting.Put(e, second, sum+e.Value)
	return nil
}

func (d runningTotalDoFn) OnTimer(_ context.Context, f *transforms.Firing[int64], out transforms.Output[string]) error {
	second := int64(f.At.Sub(d.began)/time.Second) - 1
	total := d.total.Get(f) + d.waiting.Get(f, second)
	d.total.Set(f, total)
	d.waiting.Remove(f, second)
	out.Emit(line(second, f.Key, total))
	return nil
}

// results collects the output lines of a test pipeline. Output files appear atomically, so each is read only once.
type results struct {
	folder string
	read   map[string]bool
	lines  []string
}

func newResults(folder string) *results { return &results{folder: folder, read: map[string]bool{}} }

// upTo returns the sorted lines for all seconds before the given one.
func (r *results) upTo(t *testing.T, second int) []string {
	t.Helper()
	r.look(t)
	end := fmt.Sprintf("%05d", second)
	i, _ := slices.BinarySearch(r.lines, end)
	return r.lines[:i]
}

// newest returns the latest second that has a line, or -1.
func (r *results) newest(t *testing.T) int {
	t.Helper()
	r.look(t)
	if len(r.lines) == 0 {
		return -1
	}
	second, err := strconv.Atoi(r.lines[len(r.lines)-1][:5])
	if err != nil {
		t.Fatal(err)
	}
	return second
}

// look reads the output files that have not been read yet.
func (r *results) look(t *testing.T) {
	t.Helper()
	names, err := filepath.Glob(r.folder + "/results-*")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if !r.read[name] {
			r.read[name] = true
			r.lines = append(r.lines, linesOf(t, name)...)
		}
	}
	slices.Sort(r.lines)
}

// check verifies that each line for the seconds before end is correct and appears exactly once.
func (r *results) check(t *testing.T, name string, end int) {
	t.Helper()
	got := r.upTo(t, end)
	if len(got) != 10*end {
		t.Errorf("there are %d lines, want %d", len(got), 10*end)
	}
	for i, text := range got {
		second, digit := int64(i/10), int64(i%10)
		if want := line(second, digit, stories[name].want(second, digit)); text != want {
			t.Fatalf("line %d is %q, want %q", i, text, want)
		}
	}
}
