package localstate

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/millrace/millrace/runners/kafka/internal/changelog"
)

const tableName = "state t"

// putEntry returns a state log entry that sets a key, or deletes it if value is empty.
func putEntry(key, value string) []byte {
	entry := changelog.AppendLengthPrefixed([]byte{0, 0, 0, 1}, []byte(key))
	if value != "" {
		entry[3] = 2
		entry = changelog.AppendLengthPrefixed(entry, []byte(value))
	}
	return changelog.AppendLengthPrefixed(nil, entry)
}

// history is a random changelog with its final values. Values whose names start with "key" represent table entries.
type history struct {
	records []changelog.Record
	begins  []int // the offsets before which records may be deleted
	objects map[string][]byte
	values  map[string]string
}

func (h *history) snapshot() (e changelog.Entry) {
	for _, name := range slices.Sorted(maps.Keys(h.values)) {
		if strings.HasPrefix(name, "key") {
			e.Append(tableName, putEntry(name, h.values[name]))
		} else {
			e.Set(name, []byte(h.values[name]))
		}
	}
	return e
}

func drawHistory(t *rapid.T) *history {
	h := &history{begins: []int{0}, objects: map[string][]byte{}, values: map[string]string{}}
	var pending []changelog.Record
	var begin int
	for step := uint64(1); step <= 25; step++ {
		var e changelog.Entry
		for range rapid.IntRange(1, 3).Draw(t, "changes") {
			name, value := rapid.SampledFrom(strings.Fields("a b key1 key2 key3")).Draw(t, "name"), rapid.SampledFrom([]string{"", fmt.Sprint(step)}).Draw(t, "value")
			if strings.HasPrefix(name, "key") {
				e.Append(tableName, putEntry(name, value))
			} else if value != "" && rapid.Bool().Draw(t, "append") {
				e.Append(name, []byte(value))
				value = h.values[name] + value
			} else {
				e.Set(name, []byte(value))
			}
			if h.values[name] = value; value == "" {
				delete(h.values, name)
			}
		}
		h.records = append(h.records, changelog.TransactionRecords(step, e)...)
		switch kind := rapid.IntRange(0, 7).Draw(t, "snapshot"); kind { // a new snapshot abandons the pending one
		case 0:
			ref := changelog.SnapshotRef{Name: fmt.Sprint(step)}
			h.objects[ref.Name] = h.snapshot()
			ref.Write(h.objects[ref.Name])
			pending, begin = []changelog.Record{changelog.SnapshotStartRecord(step), ref.Record(step)}, len(h.records)
		case 1:
			pieces := append(slices.Collect(slices.Chunk(h.snapshot(), 11)), nil)
			pending, begin = nil, len(h.records)
			for i, piece := range pieces {
				pending = append(pending, changelog.SnapshotRecord(step, i, len(pieces), piece))
			}
		}
		if n := min(len(pending), rapid.IntRange(1, 4).Draw(t, "parts")); n > 0 {
			if h.records, pending = append(h.records, pending[:n]...), pending[n:]; len(pending) == 0 {
				h.begins = append(h.begins, begin)
			}
		}
	}
	return h
}

func (h *history) open(ref changelog.SnapshotRef, read func(io.Reader) error) error {
	return read(bytes.NewReader(h.objects[ref.Name]))
}

type testingT interface {
	Helper()
	Fatal(...any)
}

func must(t testingT, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// contents returns the values and table entries of a key group's local store.
func contents(t testingT, c *KeyGroupStore) map[string]string {
	saved, err := c.RecoverValues()
	must(t, err)
	got := map[string]string{}
	for name, pieces := range saved.Values {
		if name != tableName {
			got[name] = string(slices.Concat(pieces...))
		}
	}
	keys := c.Table(tableName).Iterate([]byte("key"), []byte("kez"))
	for keys.Next() {
		got[string(keys.Key())] = string(keys.Value())
	}
	must(t, keys.Close())
	return got
}

func TestCopyHasTheValuesOfItsChangelog(t *testing.T) {
	path := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		h := drawHistory(t)
		options := Options{Groups: 2, FS: vfs.NewMem(), OnFailure: func(err error) { t.Error(err) }}
		var c *KeyGroupStore
		// Each worker reads up to some offset. Meanwhile, the cluster may have deleted records.
		for ends, begin := append(slices.Sorted(slices.Values(rapid.SliceOfN(rapid.IntRange(0, len(h.records)), 0, 3).Draw(t, "ends"))), len(h.records)), 0; len(ends) > 0; ends = ends[1:] {
			d, err := Open(path, options)
			must(t, err)
			defer d.Close()
			c, err = d.Acquire(1, h.open)
			must(t, err)
			begin = max(begin, rapid.SampledFrom(h.begins).Draw(t, "begin"))
			for offset := max(begin, int(c.Next())); offset < ends[0]; offset++ {
				must(t, c.Append(int64(offset), h.records[offset]))
			}
			if len(ends) > 1 {
				d.Close()
			}
		}
		if diff := cmp.Diff(h.values, contents(t, c)); diff != "" {
			t.Fatalf("(-want +got):\n%s", diff)
		}
		var reader changelog.Reader
		for offset, r := range h.records {
			must(t, reader.ReplayRecord(int64(offset), r))
		}
		want, err := reader.TakeRecoveredState(func(ref changelog.SnapshotRef) (changelog.Entry, error) { return h.objects[ref.Name], nil })
		if got, _ := c.Progress(); err != nil || got != want.Progress {
			t.Fatalf("the copy is at %+v, and a reader at %+v: %v", got, want.Progress, err)
		}
	})
}

func openCopy(t *testing.T, o Options) (*Dir, *KeyGroupStore) {
	o.Groups = 1
	if o.OnFailure == nil {
		o.OnFailure = func(err error) { t.Error(err) }
	}
	d, err := Open(t.TempDir(), o)
	must(t, err)
	t.Cleanup(d.Close)
	c, err := d.Acquire(0, nil)
	must(t, err)
	return d, c
}

func put(c *KeyGroupStore, step uint64, key, value string) error {
	var e changelog.Entry
	e.Append(tableName, putEntry(key, value))
	return c.Append(int64(step), changelog.TransactionRecords(step, e)[0])
}

func TestMissingAndRepeatedStepsAreErrors(t *testing.T) {
	_, c := openCopy(t, Options{})
	must(t, errors.Join(put(c, 1, "key", "1"), put(c, 3, "key", "3")))
	if _, err := c.RecoverValues(); !errors.Is(err, changelog.ErrCorrupt) || !strings.Contains(err.Error(), "transaction 2 is missing") {
		t.Error(err)
	}
	if err := c.Append(4, changelog.TransactionRecords(1, nil)[0]); err == nil || !strings.Contains(err.Error(), "transaction 1 twice") {
		t.Error(err)
	}
}

func TestOverlayAndSnapshotAreIsolated(t *testing.T) {
	d, c := openCopy(t, Options{})
	must(t, put(c, 1, "key", "committed"))
	snapshot, err := c.Snapshot()
	must(t, err)
	defer snapshot.Close()
	table := c.Table(tableName)
	must(t, errors.Join(table.Set([]byte("key"), []byte("evicted")), put(c, 2, "key", "later")))
	var written bytes.Buffer
	must(t, snapshot.WriteTables(&written, []string{tableName}))
	if got, _, _ := table.Get([]byte("key"), nil); string(got) != "evicted" || !strings.HasSuffix(written.String(), "committed") || contents(t, c)["key"] != "later" {
		t.Errorf("the overlay has %q, the snapshot %q, and the copy %v", got, &written, contents(t, c))
	}
	next, err := d.Acquire(0, nil)
	must(t, err)
	if _, _, err := table.Get([]byte("key"), nil); err != ErrUnavailable || !errors.Is(put(c, 3, "key", "stale"), ErrUnavailable) || contents(t, next)["key"] != "later" {
		t.Errorf("after its lease, a copy returns %v, and leaves %v", err, contents(t, next))
	}
}

func TestUnneededCopyExpires(t *testing.T) {
	d, c := openCopy(t, Options{})
	must(t, put(c, 1, "key", "1"))
	later := time.Now().Add(time.Hour)
	if d.RemoveExpiredStores(later, time.Minute, func(int) bool { return true }); d.ChangelogBytes(0) == 0 {
		t.Error("a needed copy has expired")
	}
	if d.RemoveExpiredStores(later.Add(time.Hour), time.Minute, func(int) bool { return false }); d.ChangelogBytes(0) > 0 || c.IsHeld() {
		t.Error("an unneeded copy remains")
	}
}

func TestFullDiskEndsTheLeaseInsteadOfBlocking(t *testing.T) {
	var full atomic.Bool
	var failures atomic.Int32
	letWritesStall := sync.OnceFunc(func() { time.Sleep(100 * time.Millisecond) })
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if full.Load() && op.Kind == errorfs.OpFileWrite && (strings.HasSuffix(op.Path, ".sst") || strings.HasSuffix(op.Path, ".blob")) {
			letWritesStall()
			return errors.New("no space left on device")
		}
		return nil
	}))
	_, c := openCopy(t, Options{FS: fs, OnFailure: func(error) { failures.Add(1) }})
	full.Store(true)
	var err error
	for step := uint64(1); err == nil && step < 10_000; step++ {
		err = put(c, step, string(binary.BigEndian.AppendUint64(nil, step)), strings.Repeat("x", 100_000))
	}
	if !errors.Is(err, ErrUnavailable) || failures.Load() != 1 {
		t.Errorf("got %v after %d failures", err, failures.Load())
	}
}
