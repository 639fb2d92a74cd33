package checkpoint

import (
	"bytes"
	"errors"
	"os"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/sinkcontract/pending"
	"github.com/millrace/millrace/model/sink"
)

func largeAndSmallOutput() []Sink {
	output := func(b byte, n int) pending.Output {
		return pending.Output{Shard: sink.Shard{Of: 1}, Data: bytes.Repeat([]byte{b}, n)}
	}
	return []Sink{
		{Name: "first", Prepared: []pending.Output{output('a', 3), output('b', 9*maxInlineBytes)}},
		{Name: "second", Prepared: []pending.Output{output('c', maxInlineBytes+1), output('d', 2)}},
	}
}

// commitAndCrash opens the directory, takes a checkpoint, and returns the data that was synced.
func commitAndCrash(t *testing.T, fs *vfs.MemFS, sinks []Sink) *vfs.MemFS {
	t.Helper()
	s, err := openOn(fs)
	if err != nil {
		t.Fatal(err)
	}
	err = s.Commit(&Manifest{ID: s.NextID(), Sinks: sinks})
	synced := fs.CrashClone(vfs.CrashCloneCfg{})
	if err := errors.Join(err, s.Close()); err != nil {
		t.Fatal(err)
	}
	return synced
}

func withLoadedOutput(t *testing.T, m *Manifest) *Manifest {
	t.Helper()
	for c := range m.committables() {
		data, err := c.Load()
		if err != nil {
			t.Fatal(err)
		}
		*c = pending.Output{Shard: c.Shard, Data: data}
	}
	return m
}

func TestLargeOutputIsOutsideTheManifest(t *testing.T) {
	fs := commitAndCrash(t, vfs.NewCrashableMem(), largeAndSmallOutput())
	if manifest, err := readFile(fs, pathOf(1, manifestFileName)); err != nil || len(manifest) > maxInlineBytes {
		t.Errorf("the manifest has %d bytes, %v", len(manifest), err)
	}

	r, err := OpenReader(fs, stateDir, 8)
	if err != nil {
		t.Fatal(err)
	}
	copied := vfs.NewMem()
	if err := errors.Join(r.CopyTo(copied, stateDir), r.Close()); err != nil {
		t.Fatal(err)
	}
	for name, fs := range map[string]vfs.FS{"original": fs, "copy": copied} {
		m := withLoadedOutput(t, mustOpen(t, fs).Recovered())
		if !reflect.DeepEqual(m.Sinks, largeAndSmallOutput()) {
			t.Errorf("the %s has other output", name)
		}
	}
}

func TestACheckpointWithoutChangesDoesNotInheritOutput(t *testing.T) {
	fs := commitAndCrash(t, vfs.NewCrashableMem(), largeAndSmallOutput())
	fs = commitAndCrash(t, fs, nil)
	id := mustOpen(t, fs).Recovered().ID
	if _, err := fs.Stat(pathOf(int(id), preparedFileName)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("checkpoint %d: got %v, want no file", id, err)
	}
}

func TestCorruptOutputIsDetected(t *testing.T) {
	fs := commitAndCrash(t, vfs.NewCrashableMem(), largeAndSmallOutput())
	overwrite(t, fs, pathOf(1, preparedFileName), flip)
	if _, err := openOn(fs); !errors.Is(err, ErrNoIntactCheckpoint) {
		t.Errorf("got %v", err)
	}
}

func TestStoredOutputOpens(t *testing.T) {
	const manifest = `{"format": 7, "id": 1, "keyGroups": 8, "files": [{"name": "prepared.bin", "size": 5}], "sinks": [
		{"name": "first", "prepared": [{"index": 0, "of": 1, "data": null, "fileBytes": 2}, {"index": 0, "of": 1, "data": "eA=="}]},
		{"name": "second", "prepared": [{"index": 0, "of": 1, "data": null, "fileBytes": 3}]}]`
	fs := commitAndCrash(t, vfs.NewCrashableMem(), largeAndSmallOutput())
	overwrite(t, fs, pathOf(1, manifestFileName), func([]byte) []byte { return []byte(manifest + checksumTrailer([]byte(manifest))) })
	overwrite(t, fs, pathOf(1, preparedFileName), func([]byte) []byte { return []byte("abcde") })

	found, err := Find(fs, stateDir, 8)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for c := range withLoadedOutput(t, found.Manifest).committables() {
		got = append(got, string(c.Data))
	}
	if want := []string{"ab", "x", "cde"}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
