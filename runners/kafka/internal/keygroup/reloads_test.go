package keygroup

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"reflect"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/internal/transforms/reloads"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// A reloadedTable is a source that emits the latest version of a table when it is opened, and after each edit.
type reloadedTable struct{ versions []map[int]string }

func newReloadedTable(size int) *reloadedTable {
	rows := map[int]string{}
	for key := range size {
		rows[key] = fmt.Sprint("row ", key)
	}
	return &reloadedTable{versions: []map[int]string{rows}}
}

func (t *reloadedTable) latest() map[int]string { return t.versions[len(t.versions)-1] }

func (t *reloadedTable) edit(change func(rows map[int]string)) {
	rows := maps.Clone(t.latest())
	change(rows)
	t.versions = append(t.versions, rows)
}

func (*reloadedTable) Bounded() bool { return false }

func (*reloadedTable) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "loads"}}, nil
}

func (t *reloadedTable) Open(context.Context, source.Split) (source.Reader[map[int]string], error) {
	return &reloadReader{table: t}, nil
}

type reloadReader struct {
	table  *reloadedTable
	loaded int
}

func (r *reloadReader) Read(_ context.Context, most int, emit func(*map[int]string, model.Timestamp)) (source.Status, error) {
	if r.loaded < len(r.table.versions) && most > 0 {
		r.loaded = len(r.table.versions)
		emit(new(r.table.latest()), 0)
	}
	return source.Status{ResumeAfter: time.Millisecond}, nil
}

func (*reloadReader) Position() source.Split     { return source.Split{ID: "loads"} }
func (*reloadReader) Progress() source.Progress  { return source.Progress{} }
func (*reloadReader) Watermark() model.Timestamp { return 0 }
func (*reloadReader) Close() error               { return nil }

// reloadingLookups records the map that each key finds.
type reloadingLookups struct {
	*lookupApplication
	keys  *numberLog
	table *reloadedTable
	seen  map[int]map[int]string
	name  string // of the lookup
}

func newReloadingLookups(t *testing.T, seed uint64, rows int) *reloadingLookups {
	keys := &numberLog{size: 1, perRead: 100, isOneSplit: true}
	return &reloadingLookups{newLookupApplication(t, seed), keys, newReloadedTable(rows), map[int]map[int]string{}, "lookup"}
}

// start deploys the pipeline. Without the mark, it has an ordinary singleton, as in earlier releases.
func (a *reloadingLookups) start(isMarked bool) {
	var p model.Pipeline
	loads := transforms.Window(transforms.Read[map[int]string](&p, a.table), model.WindowingStrategy{
		Windows: windowing.Global{}, Trigger: triggers.Always{}, Panes: model.Discarding,
	})
	if isMarked {
		loads = reloads.Mark(loads)
	}
	shuffled := transforms.Reshuffle(transforms.Read[model.KV[int, int]](&p, a.keys))
	transforms.MapWith(shuffled, transforms.AsSingleton(loads), func(kv model.KV[int, int], rows map[int]string) int {
		a.seen[kv.Key] = rows
		return 0
	}, model.Name(a.name))
	a.deploy(&p)
}

// wantLatest looks up new keys, which must all find the latest version. It returns the number of maps that they have found.
func (a *reloadingLookups) wantLatest() (copies int) {
	a.t.Helper()
	first := a.keys.size
	a.keys.size += 30
	a.run(2000)

	addresses := map[uintptr]bool{}
	for key := first; key < a.keys.size; key++ {
		rows, ok := a.seen[key]
		if !ok || !maps.Equal(rows, a.table.latest()) {
			a.t.Fatalf("key %d (processed: %t) has found %d rows that differ from the latest %d", key, ok, len(rows), len(a.table.latest()))
		}
		addresses[reflect.ValueOf(rows).Pointer()] = true
	}
	return len(addresses)
}

// writtenBytes returns the uncompressed size of the shuffle topic and the changelog.
func (a *lookupApplication) writtenBytes() (n int) {
	for i := range a.groups {
		for _, record := range a.partitions[i] {
			n += len(record)
		}
		for _, record := range a.changelogs[i] {
			n += len(record.Key) + len(record.Value)
		}
	}
	return n
}

func TestALoadWritesOnlyItsChangedRows(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs a large input")
	const loads = 10
	bytesPerLoad := func(isMarked bool) int {
		a := newReloadingLookups(t, 1, 20_000)
		a.start(isMarked)
		a.run(2000)
		before := a.writtenBytes()
		for i := range loads {
			a.table.edit(func(rows map[int]string) { rows[i] = "changed" })
			a.run(500)
		}
		written := a.writtenBytes() - before
		if copies := a.wantLatest(); isMarked && copies != 1 {
			t.Errorf("the key groups have %d maps, want 1", copies)
		}
		return written / loads / len(a.groups)
	}

	whole := bytesPerLoad(false)
	changed := bytesPerLoad(true)
	t.Logf("bytes per load and key group: %d, against %d for an ordinary singleton", changed, whole)
	if changed > 50_000/32 {
		t.Error("want less than 50 kB per load for 32 key groups")
	}
}

func TestLoadsAreAtomicThroughKillsAndMoves(t *testing.T) {
	for seed := range uint64(30) {
		a := newReloadingLookups(t, seed, 20)
		a.start(seed%2 == 0)
		for step := range 20 {
			a.run(a.random.IntN(300))
			a.keys.size += 3
			a.table.edit(func(rows map[int]string) {
				if a.random.IntN(10) == 0 {
					clear(rows)
					return
				}
				delete(rows, a.random.IntN(20))
				rows[a.random.IntN(20)] = fmt.Sprint(step)
				rows[a.random.IntN(20)] = fmt.Sprint(step)
			})

			switch {
			case step == 5: // the backlog must meet the fresh table
				a.start(true)
				a.wantLatest()
			case step%4 == 0:
				a.reopen(a.random.IntN(len(a.groups)))
			}
		}
		a.run(2000)
		a.wantLatest()

		for key, rows := range a.seen {
			isVersion := false
			for _, version := range a.table.versions {
				isVersion = isVersion || maps.Equal(rows, version)
			}
			if !isVersion {
				t.Fatalf("seed %d: key %d has found a mixture of loads: %v", seed, key, rows)
			}
		}
	}
}

func changeThreeRows(rows map[int]string) {
	delete(rows, 1)
	rows[2] = "changed"
	rows[9] = "added"
}

// sendWithoutReceiving commits the next elements of the sources, which then are in flight.
func (a *reloadingLookups) sendWithoutReceiving() {
	a.now = a.now.Add(time.Second)
	for _, g := range a.groups {
		a.check(g.Read(model.TimestampOf(a.now)))
		a.commit(g, model.TimestampOf(a.now))
	}
}

// A saving worker reads no load, and looks up the elements in flight in the tables that it has.
func TestANewLookupIgnoresADifferenceInFlight(t *testing.T) {
	for seed := range uint64(10) {
		a := newReloadingLookups(t, seed, 5)
		a.start(true)
		a.wantLatest()
		a.table.edit(changeThreeRows)
		first := a.keys.size
		a.keys.size += 10
		a.sendWithoutReceiving()

		a.name = "new lookup"
		for _, a.isSaving = range []bool{true, false} {
			a.start(true)
			a.run(2000)
		}
		for key := first; key < a.keys.size; key++ {
			if !maps.Equal(a.seen[key], a.table.latest()) {
				t.Fatalf("seed %d: key %d has found %v, want %v", seed, key, a.seen[key], a.table.latest())
			}
		}
	}
}

// storedTopics is the form of a stored sample.
type storedTopics struct {
	Partitions [3][][]byte
	Changelogs [3][]changelog.Record
}

// The sample has five rows in chunks, and the difference of changeThreeRows in flight. It must never be regenerated.
func TestStoredChunksAndDifferencesAreRead(t *testing.T) {
	data, err := os.ReadFile("testdata/reloads.json")
	a := newReloadingLookups(t, 1, 5)
	a.check(err)
	var sample storedTopics
	a.check(json.Unmarshal(data, &sample))
	a.partitions = sample.Partitions
	a.changelogs = sample.Changelogs
	a.table.edit(changeThreeRows)
	a.now = a.now.Add(time.Hour)

	// A saving worker does not load the table, so the keys in flight find the stored rows.
	a.isSaving = true
	a.start(true)
	a.run(2000)
	if len(a.seen) != 10 {
		t.Fatalf("%d keys were looked up, want 10", len(a.seen))
	}
	for key, rows := range a.seen {
		if !maps.Equal(rows, a.table.latest()) {
			t.Errorf("key %d has found %v, want %v", key, rows, a.table.latest())
		}
	}
}
