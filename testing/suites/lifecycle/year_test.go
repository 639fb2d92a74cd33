package lifecycle_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

type tallyLonger struct { // one field is added
	N       int32
	Note    string
	Longest int32
}

type countingLonger struct{}

func countLonger() model.Combiner[int, tallyLonger, int64] { return countingLonger{} }

func (countingLonger) New() tallyLonger { return tallyLonger{} }
func (countingLonger) Add(a tallyLonger, length int) tallyLonger {
	a.N++
	a.Longest = max(a.Longest, int32(length))
	return a
}
func (countingLonger) Merge(a, b tallyLonger) tallyLonger {
	a.N += b.N
	a.Longest = max(a.Longest, b.Longest)
	return a
}
func (countingLonger) Result(a tallyLonger) int64 { return int64(a.N) }

// A upgradeSettings contains the settings that vary between versions of the program.
type upgradeSettings struct {
	windows model.WindowingStrategy
	filter  bool
	totals  bool // a second sink
	names   []model.Option
	sink    []model.Option
}

var everySecond = model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Second}}

// yearlyVersion returns a pipeline version with accumulators of type A.
func yearlyVersion[A any](name string, parallelism int, y upgradeSettings, count func() model.Combiner[int, A, int64]) version {
	return version{name, parallelism, func(folder string, words model.PCollection[string]) {
		if y.filter {
			words = transforms.Filter(words, func(w string) bool { return strings.HasPrefix(w, "w") }) // all words begin with w
		}
		keyed := transforms.Map(words, func(w string) word { return model.KVOf(w, len(w)) })
		counts := transforms.CombinePerKey(transforms.Window(keyed, y.windows), count, y.names...)
		lines := transforms.Map(counts, func(kv model.KV[string, int64]) string { return fmt.Sprint(kv.Key, " ", kv.Value) })
		transforms.Write(lines, textio.Sink(filepath.Join(folder, "out"), textio.WriteOptions{}), y.sink...)
		if y.totals {
			totals := transforms.CombineGlobally(transforms.Map(transforms.EachPane(counts), func(kv model.KV[string, int64]) int { return int(kv.Value) }), transforms.Sum, model.Name("totals"))
			lines := transforms.Map(totals, func(n int) string { return fmt.Sprint(n) })
			textio.Write(lines, filepath.Join(folder, "totals"), textio.WriteOptions{}, model.Name("write totals"))
		}
	}}
}

// This test simulates a year of upgrades. Each version resumes from the state of the previous one, and a rejected
// version leaves the state unchanged. The combined output must equal that of a single version.
func TestAYearOfUpgrades(t *testing.T) {
	y := upgradeSettings{windows: everySecond, names: []model.Option{model.Name("count")}}
	versions := []version{yearlyVersion("the first", 2, y, count1)}
	add := func(v version) { versions = append(versions, v) }
	add(yearlyVersion("a field is added", 2, y, countLonger))
	y.filter = true
	add(yearlyVersion("a filter is inserted", 2, y, countLonger))
	y.totals = true
	add(yearlyVersion("a sink is added", 2, y, countLonger))
	add(yearlyVersion("a number is widened, a field removed", 2, y, count2))
	add(yearlyVersion("another parallelism", 5, y, count2))
	y.names = []model.Option{model.Name("words a second"), model.FormerName("count")}
	y.sink = []model.Option{model.Name("write words"), model.FormerName("Write")}
	add(yearlyVersion("transforms are renamed", 3, y, count2))
	y.windows.Lateness, y.windows.Panes = time.Minute, model.Discarding
	last := yearlyVersion("another lateness", 3, y, count2)
	add(last)
	longer := y
	longer.windows.Windows = windowing.Fixed{Size: time.Minute}
	refused := map[string]version{
		"words a second/pending: the field N was an int64 and is now an int16":                                              yearlyVersion("a number is narrowed", 3, y, narrow),
		"it was saved in windows fixed(1s) lateness=1m0s discarding, and they are now fixed(1m0s) lateness=1m0s discarding": yearlyVersion("other windows", 3, longer, count2),
	}

	folder := fixture(t, 40_000)
	o := checkpointingOptions(folder)
	for _, v := range versions {
		if err := v.run(t, folder, o, 4000); !errors.Is(err, runners.ErrStopped) {
			t.Fatalf("%s: %v", v.name, err)
		}
	}
	before := listing(t, filepath.Join(folder, "state"))
	for why, v := range refused {
		if err := v.run(t, folder, o, -1); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("%s: got error %v, want %q", v.name, err, why)
		}
		if after := listing(t, filepath.Join(folder, "state")); !slices.Equal(before, after) {
			t.Fatalf("%s: the state directory changed from %v to %v", v.name, before, after)
		}
	}
	if err := last.run(t, folder, o, -1); err != nil {
		t.Fatal(err)
	}

	undisturbed := t.TempDir()
	writeCrashInput(t, filepath.Join(undisturbed, "in"), 40_000)
	if err := versions[0].run(t, undisturbed, millrace.Options{}, -1); err != nil {
		t.Fatal(err)
	}
	got, want := committed(t, folder), committed(t, undisturbed)
	if !slices.Equal(got, want) || len(want) < 1000 {
		t.Errorf("%d lines were committed, want %d: %s", len(got), len(want), firstDifference(got, want))
	}
}
