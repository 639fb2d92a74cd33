package checkpoint

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/testutil/thorough"
)

func openSynchronous(t *testing.T) *Store {
	s, err := Open(vfs.NewMem(), stateDir, Options{KeyGroups: 8, Logger: quiet, Synchronous: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func applyAndCommit(t *testing.T, s *Store, c changes) {
	t.Helper()
	if err := errors.Join(s.Apply(c), s.Commit(&Manifest{ID: s.NextID()})); err != nil {
		t.Fatal(err)
	}
}

func TestFewUpdatesDoNotRewriteTheState(t *testing.T) {
	keys := thorough.Size(10_000, 30_000)
	s := openSynchronous(t)
	source := rand.NewChaCha8([32]byte{})
	update := func(count int) {
		var c changes
		for _, key := range rand.New(source).Perm(keys)[:count] {
			value := make([]byte, 1000)
			_, _ = source.Read(value)
			c.puts = append(c.puts, [2]string{nthStateKey(1, key), string(value)})
		}
		applyAndCommit(t, s, c)
	}
	compacted := func() int64 { return int64(s.workingDB.db.(*pebbleDB).Metrics().Total().TableBytesCompacted) }

	update(keys)
	for range 2 * sublevelsBeforeCompaction {
		update(5)
	}
	before := compacted()
	for range 40 {
		update(5)
	}
	if n := compacted() - before; n > s.Bytes()/2 || s.workingDB.db.levels().sublevels > sublevelsBeforeCompaction {
		t.Errorf("%d bytes of %d were rewritten, and the tables are %+v", n, s.Bytes(), s.workingDB.db.levels())
	}
}

func TestCheckpointsOfOneInsertStaySmall(t *testing.T) {
	s := openSynchronous(t)
	for i := range thorough.Size(100, 1500) {
		applyAndCommit(t, s, changes{puts: [][2]string{{fmt.Sprintf("key %06d", i), "value"}}})
	}
	if files := len(s.baseCheckpoint.manifest.Files); files > 3*sublevelsBeforeCompaction || s.Bytes() > 80<<10 {
		t.Errorf("the last checkpoint has %d files of %d bytes", files, s.Bytes())
	}
}

func TestARestartStartsNoNeedlessCompaction(t *testing.T) {
	disk := vfs.NewMem()
	open := func() *Store {
		s, err := Open(disk, stateDir, Options{KeyGroups: 8, Logger: quiet, Synchronous: true})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	s := open()
	for i := range sublevelsBeforeCompaction - 2 {
		applyAndCommit(t, s, changes{puts: [][2]string{{nthStateKey(1, 0), fmt.Sprint(i)}, {nthStateKey(1, 1), "value"}}})
	}
	before := s.workingDB.db.levels()
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}

	s = open()
	defer s.Close()
	s.EnableCompactions()
	s.workingDB.compactions.wait()
	if after := s.workingDB.db.levels(); after.newBytes != before.newBytes {
		t.Errorf("the tables were %+v, and are %+v after a restart", before, after)
	}
}

func TestAScanWritesATableOnlyIfItsRangeHasChanged(t *testing.T) {
	s := openSynchronous(t)
	if err := s.Apply(changes{puts: [][2]string{{"b", "value"}}}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		start, end string
		want       int // entries, and also tables
	}{{"a", "b", 0}, {"c", "d", 0}, {"b", "c", 1}} {
		e := s.Entries([]byte(c.start), []byte(c.end))
		entries := 0
		for e.Next() {
			entries++
		}
		if err := e.Close(); err != nil || entries != c.want || len(s.stagedTablePaths) != c.want {
			t.Errorf("[%s, %s) has %d entries, with %d tables and the error %v", c.start, c.end, entries, len(s.stagedTablePaths), err)
		}
	}
}
