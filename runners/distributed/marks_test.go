package distributed

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

// rowFeed returns a source with the rows from first to end, of which it reads four after each pause.
func rowFeed(first, end int, pause time.Duration, endless bool) *feed {
	f := &feed{splits: make([][]event, 2), pause: pause, endless: endless}
	for i := first; i < end; i++ {
		f.splits[i%2] = append(f.splits[i%2], event{model.Timestamp(i) * second, model.KVOf(fmt.Sprint(i), i)})
	}
	return f
}

// loadingRows reads a feed whose pauses do not end its initial load.
func loadingRows(p *model.Pipeline, f *feed) rows {
	return transforms.Read[model.KV[string, int]](p, loadingFeed{f})
}

type loadingFeed struct{ *feed }

func (f loadingFeed) Open(ctx context.Context, s source.Split) (source.Reader[model.KV[string, int]], error) {
	r, err := f.feed.Open(ctx, s)
	return loadingReader{r.(*feedSplitReader)}, err
}

type loadingReader struct{ *feedSplitReader }

func (r loadingReader) CaughtUp() (time.Duration, bool) { return 0, r.at == len(r.list) }

type rows = model.PCollection[model.KV[string, int]]

// lookUp writes whether the table has each of the keys.
func lookUp(keys, table rows, l *ledger) {
	transforms.Write(transforms.MapWith(keys, transforms.AsMap(table), func(kv model.KV[string, int], table transforms.MapView[string, int]) string {
		_, found := table.Get(kv.Key)
		return fmt.Sprint(found)
	}), l)
}

func untilLines(l *ledger, n int) func() bool { return func() bool { return len(l.lines()) >= n } }

func TestLookupsWaitUntilTheirTableIsLoaded(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it simulates many bundles")
	const size, pause = 24, 2 * time.Second
	for name, changes := range map[string]func(*model.Pipeline) rows{
		"unbounded": func(p *model.Pipeline) rows { return loadingRows(p, rowFeed(0, size, pause, true)) },
		"bounded":   func(p *model.Pipeline) rows { return numbers(p, rowFeed(0, size, pause, false)) },
		"slow history and fast changes": func(p *model.Pipeline) rows {
			return transforms.Flatten(numbers(p, rowFeed(2, size, pause, false)), numbers(p, rowFeed(0, 2, 0, true)))
		},
	} {
		for seed := range thorough.Size[uint64](1, 3) {
			var p model.Pipeline
			var l ledger
			lookUp(numbers(&p, rowFeed(0, size, 0, true)), transforms.Table(changes(&p)), &l)
			if _, err := (story{}).byLuck(t, &p, seed, untilLines(&l, size)); err != nil {
				t.Fatalf("%s, seed %d: %v", name, seed, err)
			}
			if got := l.lines(); !slices.Equal(got, slices.Repeat([]string{"true"}, size)) {
				t.Errorf("%s, seed %d: the lookups found %v", name, seed, got)
			}
		}
	}
}

func TestALoadContinuesAfterARestore(t *testing.T) {
	var p model.Pipeline
	var lookups ledger
	var read atomic.Int64
	f := rowFeed(0, 32, time.Second, true)
	f.splits = [][]event{f.splits[0][:1], slices.Concat(f.splits[0][1:], f.splits[1])} // one split loads early
	input := loadingRows(&p, f)
	transforms.ForEach(input, func(model.KV[string, int]) { read.Add(1) })
	lookUp(numbers(&p, rowFeed(0, 32, 0, true)), transforms.Table(input), &lookups)
	saved := runToSavepoint(t, &p, func() bool { return read.Load() >= 16 })
	if read.Load() == 32 {
		t.Fatal("the savepoint was taken after the load")
	}
	if err := restoreFrom(t, saved, &p, untilLines(&lookups, 32)); err != nil {
		t.Fatal(err)
	}
	if got := lookups.lines(); slices.Contains(got, "false") {
		t.Errorf("the lookups found %v", got)
	}
}

// Savepoints contain these values.
func TestStoredNotesDoNotChange(t *testing.T) {
	got := []string{notesStateID, loadPending, loadFinished, string(mark{1, 2, markStatus{75, true}}.encode()), string(encodeSourceWatermark(75))}
	want := []string{"notes", "loading", "loaded", "\xfc\x00\x01\x00\x02\x00\x00\x00\x00\x00\x00\x00\x4b\x01", "\xfa\x96\x01"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestStoredMarksAreRead(t *testing.T) {
	notes := []string{"loaded", `{"attempt":"a","sent":{"w":5,"l":true},"listed":true,"received":{"1 Table":[{"w":7},{"w":8,"l":true}]}}`}
	want := markRecord{"a", markStatus{5, true}, true, map[string][]markStatus{"1 Table": {{7, false}, {8, true}}}}
	if got, err := decodeMarkRecord(notes, "a"); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v and the error %v, want %+v", got, err, want)
	}

	earlier := []string{"loading", "\xfc\x00\x00\x80\x00"}
	if !hasMissedRelay(earlier, 0, false) || hasMissedRelay(earlier, 1, false) {
		t.Errorf("the notes %q do not show that only feed 0 has ended", earlier)
	}
}

func TestABacklogWaitsUntilItsTableHasCaughtUp(t *testing.T) {
	var p model.Pipeline
	var lookups ledger
	keys, table := rowFeed(0, 2, 0, true), rowFeed(0, 2, 3*time.Second, true)
	lookUp(numbers(&p, keys), transforms.Table(loadingRows(&p, table)), &lookups)
	saved := runToSavepoint(t, &p, untilLines(&lookups, 2))

	keys.splits = rowFeed(0, 32, 0, true).splits
	table.splits = keys.splits
	if err := restoreFrom(t, saved, &p, untilLines(&lookups, 32)); err != nil {
		t.Fatal(err)
	}
	if got := lookups.lines(); slices.Contains(got, "false") {
		t.Errorf("the lookups found %v", got)
	}
}

func TestAQuietSideInputDoesNotHoldBackWindows(t *testing.T) {
	thorough.SkipUnlessFull(t, "it simulates hours of bundles")
	const hour = 3600
	for name, input := range map[string]func(*model.Pipeline) rows{
		"unbounded": func(p *model.Pipeline) rows { return numbers(p, rowFeed(hour, hour+8, 0, true)) },
		"bounded":   func(p *model.Pipeline) rows { return numbers(p, rowFeed(hour, hour+8, 0, false)) },
		"shuffled":  func(p *model.Pipeline) rows { return transforms.Reshuffle(numbers(p, rowFeed(hour, hour+8, 0, true))) },
	} {
		for seed := range thorough.Size[uint64](2, 6) {
			var p model.Pipeline
			var l ledger
			rules := transforms.AsMap(transforms.Table(numbers(&p, rowFeed(0, 2, 0, true))))
			sizes := transforms.MapWith(input(&p), rules, func(_ model.KV[string, int], rules transforms.MapView[string, int]) model.KV[string, int] {
				return model.KVOf("all", rules.Len())
			})
			sums := transforms.CombinePerKey(byMinute(sizes, model.WindowingStrategy{}), transforms.Sum)
			writeRows(transforms.CombinePerKey(sums, transforms.Sum), &l, "sums")
			if _, err := (story{}).byLuck(t, &p, seed, untilLines(&l, 1)); err != nil {
				t.Fatalf("%s, seed %d: %.300v", name, seed, err)
			}
			if got := l.lines(); !slices.Equal(got, []string{model.KVOf("all", 16).String()}) {
				t.Errorf("%s, seed %d: the sums are %v", name, seed, got)
			}
		}
	}
}
