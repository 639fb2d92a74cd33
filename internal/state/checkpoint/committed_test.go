package checkpoint

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A reopenedStore is a state directory that is reopened repeatedly.
type reopenedStore struct {
	*testing.T
	fs vfs.FS
	*Store
	commits int
}

func (l *reopenedStore) open() {
	l.Helper()
	s, err := Open(l.fs, "state", Options{KeyGroups: 8, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		l.Fatal(err)
	}
	l.Store = s
}

func (l *reopenedStore) reopen() {
	l.Helper()
	if err := l.Close(); err != nil {
		l.Fatal(err)
	}
	l.open()
}

// commit takes a checkpoint. If noted is true, it also records that the checkpoint's sink output is committed.
func (l *reopenedStore) commit(noted bool) (id uint64) {
	l.Helper()
	l.commits++
	m := &Manifest{ID: l.NextID(), Created: time.Unix(int64(l.commits), 0)}
	if err := l.Commit(m); err != nil {
		l.Fatal(err)
	}
	if noted {
		if err := l.RecordCommitted(m.ID); err != nil {
			l.Fatal(err)
		}
	}
	return m.ID
}

// remove deletes a checkpoint's directory, as a user might.
func (l *reopenedStore) remove(id uint64) {
	l.Helper()
	if err := l.fs.RemoveAll(l.join(checkpointsDirName, checkpointDir(id, ""))); err != nil {
		l.Fatal(err)
	}
}

func (l *reopenedStore) wantCommitted(want bool) {
	l.Helper()
	if got := l.SinksCommitted(); got != want {
		l.Errorf("checkpoint %d is recorded as committed: %t, want %t", l.Recovered().ID, got, want)
	}
}

func newReopenedStore(t *testing.T) *reopenedStore {
	l := &reopenedStore{T: t, fs: vfs.NewMem()}
	l.open()
	t.Cleanup(func() { l.Close() })
	return l
}

func TestSinkCommitsAreRecorded(t *testing.T) {
	l := newReopenedStore(t)
	l.commit(true)
	if l.SinksCommitted() {
		t.Error("output is recorded as committed, but no checkpoint was recovered")
	}
	l.reopen()
	l.wantCommitted(true)
	l.commit(false)
	l.reopen()
	l.wantCommitted(false) // the commit record refers to the previous checkpoint
	if err := l.RecordCommitted(l.Recovered().ID); err != nil {
		t.Fatal(err)
	}
	l.reopen()
	l.wantCommitted(true)
}

// The commit record survives a crash that keeps only synced data. So does the record of lost output.
func TestCommitRecordSurvivesACrash(t *testing.T) {
	for _, lost := range []bool{false, true} {
		disk := vfs.NewCrashableMem()
		l := &reopenedStore{T: t, fs: disk}
		l.open()
		if id := l.commit(!lost); lost {
			if err := l.RecordLostSinkOutput(id, "a sink"); err != nil {
				t.Fatal(err)
			}
		}
		l.fs = disk.CrashClone(vfs.CrashCloneCfg{})
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		l.open()
		l.wantCommitted(!lost)
		if (len(l.SinksWithLostOutput()) > 0) != lost {
			t.Errorf("sinks with lost output: %q", l.SinksWithLostOutput())
		}
		// A copy of the checkpoint keeps the record.
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		from, err := Find(l.fs, "state", 8)
		if err == nil {
			err = from.CopyTo("copy")
		}
		if err != nil {
			t.Fatal(err)
		}
		copied, err := Open(l.fs, "copy", Options{KeyGroups: 8, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		if (len(copied.SinksWithLostOutput()) > 0) != lost || copied.SinksCommitted() == lost {
			t.Errorf("the copy records lost %q, committed %t", copied.SinksWithLostOutput(), copied.SinksCommitted())
		}
		if err := copied.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// Lost output of one checkpoint does not mark earlier checkpoints as committed.
func TestLostUploadIsNotCommitted(t *testing.T) {
	l := newReopenedStore(t)
	owed := l.commit(false)
	newest := l.commit(false)
	for _, sink := range []string{"A \"quoted\" lost name", "B"} {
		if err := l.RecordLostSinkOutput(newest, sink); err != nil {
			t.Fatal(err)
		}
	}
	l.reopen()
	l.wantCommitted(false)
	if got := l.SinksWithLostOutput(); !slices.Equal(got, []string{"A \"quoted\" lost name", "B"}) {
		t.Errorf("sinks with lost output: %q", got)
	}
	l.remove(newest)
	l.reopen()
	if l.wantCommitted(false); l.Recovered().ID != owed || len(l.SinksWithLostOutput()) > 0 {
		t.Errorf("recovered %d, with %q lost", l.Recovered().ID, l.SinksWithLostOutput())
	}
}

// A savepoint remains committed after later jobs have recorded their commits.
func TestCommitRecordIncludesSavepoints(t *testing.T) {
	l := newReopenedStore(t)
	id := l.NextID()
	if err := l.Commit(&Manifest{ID: id, Savepoint: "kept"}); err != nil {
		t.Fatal(err)
	}
	if err := l.RecordCommitted(id); err != nil {
		t.Fatal(err)
	}
	for range 4 {
		l.commit(true)
		l.reopen()
	}
	from, err := Find(l.fs, "state/checkpoints/"+checkpointDir(id, "kept"), 8)
	if err != nil || !from.SinksCommitted {
		t.Errorf("the savepoint is %+v: %v", from, err)
	}
}

func TestUnreadableCommitRecordIsIgnored(t *testing.T) {
	l := newReopenedStore(t)
	l.commit(true)
	if err := l.SetNote(committedFileName, []byte("1 or so\n\n2")); err != nil {
		t.Fatal(err)
	}
	l.reopen()
	l.wantCommitted(false)
}

// Older versions wrote commit records that contain only checkpoint IDs.
func TestCommitRecordWithoutChecksums(t *testing.T) {
	l := newReopenedStore(t)
	l.commit(false)
	if err := l.SetNote(committedFileName, []byte("1\n")); err != nil {
		t.Fatal(err)
	}
	l.reopen()
	l.wantCommitted(true)
}

// A job that falls back to an older checkpoint sees that checkpoint as committed, too.
func TestFallingBackToACommittedCheckpoint(t *testing.T) {
	l := newReopenedStore(t)
	l.commit(true)
	newest := l.commit(true)
	l.remove(newest)
	l.reopen()
	l.wantCommitted(true)
	l.commit(false)
	l.reopen()
	l.wantCommitted(false)
}

// A commit record applies to one checkpoint, and not to a different checkpoint that reuses its ID.
func TestCommitRecordAppliesToOneCheckpoint(t *testing.T) {
	l := newReopenedStore(t)
	l.commit(true)
	newest := l.commit(true)
	note, err := l.Note(committedFileName)
	if err != nil {
		t.Fatal(err)
	}
	// Remove every trace of the checkpoint ID. The saved commit record is restored below.
	l.remove(newest)
	for _, n := range []string{committedFileName, checkpointsDirName + "/" + l.lastIDFile} {
		if err := l.fs.Remove(l.join(n)); err != nil {
			t.Fatal(err)
		}
	}
	l.reopen()
	if again := l.commit(false); again != newest {
		t.Fatalf("the next checkpoint ID is %d, but the test needs to reuse %d", again, newest)
	}
	if err := l.SetNote(committedFileName, note); err != nil {
		t.Fatal(err)
	}
	l.reopen()
	l.wantCommitted(false)
}

func TestCheckpointNumbersAreNotReused(t *testing.T) {
	l := newReopenedStore(t)
	for _, noted := range []bool{false, true} {
		l.commit(false)
		newest := l.commit(noted)
		l.remove(newest)
		l.reopen()
		if id := l.NextID(); id != newest+1 {
			t.Errorf("after checkpoint %d was removed, the next is %d", newest, id)
		}
		l.commit(false)
	}
	l.remove(l.commit(true))
	// If the file with the highest checkpoint ID is missing, the ID is recovered from the commit record.
	if err := l.fs.Remove(l.join(checkpointsDirName, l.lastIDFile)); err != nil {
		t.Fatal(err)
	}
	before := l.NextID()
	l.reopen()
	if id := l.NextID(); id != before {
		t.Errorf("the next checkpoint ID is %d, want %d", id, before)
	}
}

// A failAfterRenameFS simulates a rename that takes effect but returns an error.
type failAfterRenameFS struct {
	vfs.FS
	from string
}

func (f *failAfterRenameFS) Rename(from, to string) error {
	if err := f.FS.Rename(from, to); err != nil || from != f.from {
		return err
	}
	return syscall.EIO
}

func TestCheckpointMayExistAfterAFailedRename(t *testing.T) {
	l := &reopenedStore{T: t, fs: vfs.NewMem()}
	l.open()
	l.reopen()
	defer l.Close()
	fs := &failAfterRenameFS{l.fs, l.join(checkpointsDirName, checkpointDir(1, "")+tmpSuffix)}
	l.Store.fs = fs
	if err := l.Commit(&Manifest{ID: 1}); !errors.Is(err, ErrInDoubt) || !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v", err)
	}
	l.reopen()
	if m := l.Recovered(); m == nil || m.ID != 1 {
		t.Errorf("recovered %v", m)
	}
}

func TestStateDirectoryIDsAreUnique(t *testing.T) {
	a, b := newReopenedStore(t), newReopenedStore(t)
	id := a.ID()
	if len(id) != 16 || id == b.ID() {
		t.Errorf("the IDs are %q and %q", id, b.ID())
	}
	a.reopen()
	if a.ID() != id {
		t.Errorf("the ID was %q and is %q", id, a.ID())
	}
}

// While sinks cannot commit, the newest checkpoint with committed output is retained.
func TestTheNewestCommittedCheckpointStays(t *testing.T) {
	l := newReopenedStore(t)
	l.opts.Retain = 1
	want := func(ids ...uint64) {
		t.Helper()
		var got []uint64
		for _, c := range l.checkpoints {
			got = append(got, c.id)
		}
		if !slices.Equal(got, ids) {
			t.Errorf("the directory has checkpoints %v, want %v", got, ids)
		}
	}
	l.commit(true)
	l.commit(true)
	want(2)
	for range 3 {
		l.commit(false)
	}
	want(5, 2)
	l.reopen()
	l.opts.Retain = 1
	l.commit(false)
	want(6, 2)
	// After a restart, the old checkpoint is retained until the restored state has been read.
	l.reopen()
	l.opts.Retain = 1
	if err := l.RecordCommitted(6); err != nil {
		t.Fatal(err)
	}
	want(6, 2)
	l.commit(true)
	want(7)
}

// The fallback skips uncommitted checkpoints, because they may refer to the same lost sink output.
func TestFallbackCheckpointIsCommitted(t *testing.T) {
	l := newReopenedStore(t)
	good := l.commit(true)
	l.commit(false)
	newest := l.commit(false)
	if before, newer := l.FindFallbackCheckpoint(newest); before != good || !slices.Equal(newer, []string{"state/checkpoints/000000000003", "state/checkpoints/000000000002"}) {
		t.Errorf("the fallback is checkpoint %d, with newer checkpoints %v", before, newer)
	}
}

// Starting without checkpoints is a fallback if the sinks have committed one. A crash during the first checkpoint is not.
func TestAStartWithoutTheCheckpointsCanBeRefused(t *testing.T) {
	l := newReopenedStore(t)
	l.commit(true)
	newest := l.commit(false)
	if before, newer := l.FindFallbackCheckpoint(newest); len(newer) != 1 || before != newest-1 {
		t.Errorf("the fallback for checkpoint %d is %d, with newer checkpoints %v", newest, before, newer)
	}
	l.remove(newest - 1)
	if before, newer := l.FindFallbackCheckpoint(newest); newer != nil {
		t.Errorf("the fallback for checkpoint %d is %d, which was removed", newest, before)
	}
	l.remove(newest)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	refuse := func(f Fallback) error { return errors.New(f.String()) }
	for range 2 { // a refusal must leave the evidence in place
		_, err := Open(l.fs, "state", Options{KeyGroups: 8, AcceptFallback: refuse})
		if err == nil || !strings.Contains(err.Error(), "the checkpoints were removed") {
			t.Fatalf("got the error %v", err)
		}
	}
}

// If a crash interrupts a copy, the destination is treated as a state directory that never had a checkpoint.
func TestInterruptedCopyIsNotACheckpoint(t *testing.T) {
	l := newReopenedStore(t)
	l.commit(true)
	from, err := Find(l.fs, "state", 8)
	if err == nil {
		err = from.CopyTo("copy")
	}
	if err == nil { // undo the copy's final rename
		err = l.fs.Rename("copy/checkpoints/000000000001", "copy/checkpoints/000000000001.tmp")
	}
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	s, err := Open(l.fs, "copy", Options{KeyGroups: 8, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if strings.Contains(log.String(), "level=WARN") {
		t.Errorf("the log has\n%s", log.String())
	}
}

// Sinks name files after checkpoint IDs, so a copy must skip the IDs that the original may have used since the copy was
// made.
func TestACopyHasNumbersOfItsOwn(t *testing.T) {
	l := newReopenedStore(t)
	l.commit(true)
	for _, c := range []struct {
		from, to string
		next     uint64
	}{{"state", "copy", 1_000_001}, {"copy", "second copy", 2_000_001}} {
		from, err := Find(l.fs, c.from, 8)
		if err == nil {
			err = from.CopyTo(c.to)
		}
		if err != nil {
			t.Fatal(err)
		}
		s, err := Open(l.fs, c.to, Options{KeyGroups: 8, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		if next := s.NextID(); next != c.next {
			t.Errorf("the next checkpoint of the %s is %d, want %d", c.to, next, c.next)
		}
		if err := errors.Join(s.Commit(&Manifest{ID: s.NextID()}), s.Close()); err != nil {
			t.Fatal(err)
		}
	}
}

// A failingRemoveFS fails to remove directories that were renamed for deletion, while its stubborn field is true.
type failingRemoveFS struct {
	vfs.FS
	stubborn bool
}

func (f *failingRemoveFS) RemoveAll(name string) error {
	if f.stubborn && strings.HasSuffix(name, deletedSuffix) {
		return syscall.EIO
	}
	return f.FS.RemoveAll(name)
}

// Old checkpoints are still pruned after one was deleted externally, or after a removal failed.
func TestOldCheckpointsAreRemovedAfterAFailure(t *testing.T) {
	fs := &failingRemoveFS{FS: vfs.NewMem()}
	l := &reopenedStore{T: t, fs: fs}
	l.open()
	defer func() { l.Close() }()
	for range 2 {
		l.commit(true)
	}
	l.remove(1)
	fs.stubborn = true
	for range 2 {
		l.commit(true)
	}
	fs.stubborn = false
	l.commit(true)
	names, err := fs.List(l.join(checkpointsDirName))
	slices.Sort(names)
	if want := []string{checkpointDir(4, ""), checkpointDir(5, ""), lastIDFileName(5)}; err != nil || !slices.Equal(names, want) {
		t.Errorf("got checkpoints %v, want %v: %v", names, want, err)
	}
}
