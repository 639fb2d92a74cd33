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

// A life is a state directory that is reopened repeatedly.
type life struct {
	*testing.T
	fs vfs.FS
	*Store
	commits int
}

func (l *life) open() {
	l.Helper()
	s, err := Open(l.fs, "state", Options{KeyGroups: 8, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		l.Fatal(err)
	}
	l.Store = s
}

func (l *life) reopen() {
	l.Helper()
	if err := l.Close(); err != nil {
		l.Fatal(err)
	}
	l.open()
}

// commit takes a checkpoint, and notes that its output is committed, or not.
func (l *life) commit(noted bool) (id uint64) {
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

// remove removes a checkpoint, as a user does.
func (l *life) remove(id uint64) {
	l.Helper()
	if err := l.fs.RemoveAll(l.join(checkpointsName, checkpointDir(id, ""))); err != nil {
		l.Fatal(err)
	}
}

func (l *life) wantCommitted(want bool) {
	l.Helper()
	if got := l.SinksCommitted(); got != want {
		l.Errorf("of checkpoint %d it is noted: %t, want %t", l.Recovered().ID, got, want)
	}
}

func newLife(t *testing.T) *life {
	l := &life{T: t, fs: vfs.NewMem()}
	l.open()
	t.Cleanup(func() { l.Close() })
	return l
}

func TestSinkCommitsAreRecorded(t *testing.T) {
	l := newLife(t)
	l.commit(true)
	if l.SinksCommitted() {
		t.Error("the note is about what was recovered, and nothing was")
	}
	l.reopen()
	l.wantCommitted(true)
	l.commit(false)
	l.reopen()
	l.wantCommitted(false) // the note is of the one before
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
		l := &life{T: t, fs: disk}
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
			t.Errorf("lost is the output of %q", l.SinksWithLostOutput())
		}
		// A copy knows it, too.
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
			t.Errorf("of the copy it is noted: lost %q, committed %t", copied.SinksWithLostOutput(), copied.SinksCommitted())
		}
		if err := copied.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// Lost output of one checkpoint does not mark earlier checkpoints as committed.
func TestLostUploadIsNotCommitted(t *testing.T) {
	l := newLife(t)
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
		t.Errorf("lost is the output of %q", got)
	}
	l.remove(newest)
	l.reopen()
	if l.wantCommitted(false); l.Recovered().ID != owed || len(l.SinksWithLostOutput()) > 0 {
		t.Errorf("recovered %d, with %q lost", l.Recovered().ID, l.SinksWithLostOutput())
	}
}

// A savepoint remains committed after later jobs have recorded their commits.
func TestCommitRecordIncludesSavepoints(t *testing.T) {
	l := newLife(t)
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
	l := newLife(t)
	l.commit(true)
	if err := l.SetNote(committedName, []byte("1 or so\n\n2")); err != nil {
		t.Fatal(err)
	}
	l.reopen()
	l.wantCommitted(false)
}

// The note of an older version, which has numbers only.
func TestCommitRecordWithoutChecksums(t *testing.T) {
	l := newLife(t)
	l.commit(false)
	if err := l.SetNote(committedName, []byte("1\n")); err != nil {
		t.Fatal(err)
	}
	l.reopen()
	l.wantCommitted(true)
}

// A run that goes back to an older checkpoint finds that it is committed, too.
func TestFallingBackToACommittedCheckpoint(t *testing.T) {
	l := newLife(t)
	l.commit(true)
	newest := l.commit(true)
	l.remove(newest)
	l.reopen()
	l.wantCommitted(true)
	l.commit(false)
	l.reopen()
	l.wantCommitted(false)
}

// A note is about one checkpoint, not about another one with the same number.
func TestCommitRecordAppliesToOneCheckpoint(t *testing.T) {
	l := newLife(t)
	l.commit(true)
	newest := l.commit(true)
	note, err := l.Note(committedName)
	if err != nil {
		t.Fatal(err)
	}
	// Everything that knows the number is lost, except the note.
	l.remove(newest)
	for _, n := range []string{committedName, checkpointsName + "/" + l.lastIDFile} {
		if err := l.fs.Remove(l.join(n)); err != nil {
			t.Fatal(err)
		}
	}
	l.reopen()
	if again := l.commit(false); again != newest {
		t.Fatalf("the next checkpoint is %d, and the test is about a second %d", again, newest)
	}
	if err := l.SetNote(committedName, note); err != nil {
		t.Fatal(err)
	}
	l.reopen()
	l.wantCommitted(false)
}

func TestCheckpointNumbersAreNotReused(t *testing.T) {
	l := newLife(t)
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
	// Without the file that has the highest number, the note still has it.
	if err := l.fs.Remove(l.join(checkpointsName, l.lastIDFile)); err != nil {
		t.Fatal(err)
	}
	before := l.NextID()
	l.reopen()
	if id := l.NextID(); id != before {
		t.Errorf("the next is %d, and was %d", id, before)
	}
}

// A renaming may fail although it has happened.
type renamedAllTheSame struct {
	vfs.FS
	from string
}

func (f *renamedAllTheSame) Rename(from, to string) error {
	if err := f.FS.Rename(from, to); err != nil || from != f.from {
		return err
	}
	return syscall.EIO
}

func TestCheckpointMayExistAfterAFailedRename(t *testing.T) {
	l := &life{T: t, fs: vfs.NewMem()}
	l.open()
	l.reopen()
	defer l.Close()
	fs := &renamedAllTheSame{l.fs, l.join(checkpointsName, checkpointDir(1, "")+tmpSuffix)}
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
	a, b := newLife(t), newLife(t)
	id := a.ID()
	if len(id) != 16 || id == b.ID() {
		t.Errorf("the IDs are %q and %q", id, b.ID())
	}
	a.reopen()
	if a.ID() != id {
		t.Errorf("the ID was %q and is %q", id, a.ID())
	}
}

// While sinks cannot commit, the newest checkpoint that they have committed stays.
func TestTheNewestCommittedCheckpointStays(t *testing.T) {
	l := newLife(t)
	l.o.Retain = 1
	want := func(ids ...uint64) {
		t.Helper()
		var got []uint64
		for _, c := range l.saved {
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
	l.o.Retain = 1
	l.commit(false)
	want(6, 2)
	// At a start, it stays until the state is read.
	l.reopen()
	l.o.Retain = 1
	if err := l.RecordCommitted(6); err != nil {
		t.Fatal(err)
	}
	want(6, 2)
	l.commit(true)
	want(7)
}

// Checkpoints that sinks have not committed may have the same output as the one that lost it.
func TestFallbackCheckpointIsCommitted(t *testing.T) {
	l := newLife(t)
	good := l.commit(true)
	l.commit(false)
	newest := l.commit(false)
	if before, newer := l.FallbackBefore(newest); before != good || !slices.Equal(newer, []string{"state/checkpoints/000000000003", "state/checkpoints/000000000002"}) {
		t.Errorf("to go back to is %d, and newer are %v", before, newer)
	}
}

// A start without checkpoints warns if there were some, even if nothing notes that they were committed.
func TestAStartWithoutTheCheckpointsWarns(t *testing.T) {
	l := newLife(t)
	l.commit(false)
	newest := l.commit(false)
	if before, newer := l.FallbackBefore(newest); len(newer) != 1 || before != newest-1 {
		t.Errorf("before checkpoint %d there is %d, and newer are %v", newest, before, newer)
	}
	l.remove(newest - 1)
	if before, newer := l.FallbackBefore(newest); newer != nil {
		t.Errorf("before checkpoint %d there is %d, which was removed", newest, before)
	}
	l.remove(newest)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	s, err := Open(l.fs, "state", Options{KeyGroups: 8, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if !strings.Contains(log.String(), "level=WARN msg=\"the checkpoints were removed") {
		t.Errorf("the log has\n%s", log.String())
	}
}

// A copy that a crash interrupted leaves a state directory that never had a checkpoint.
func TestInterruptedCopyIsNotACheckpoint(t *testing.T) {
	l := newLife(t)
	l.commit(true)
	from, err := Find(l.fs, "state", 8)
	if err == nil {
		err = from.CopyTo("copy")
	}
	if err == nil { // as before the last step of the copy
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

// Sinks name files by the numbers of checkpoints. A copy uses none that the original may have used
// since then.
func TestACopyHasNumbersOfItsOwn(t *testing.T) {
	l := newLife(t)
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

// A stubbornFS does not remove what was renamed, as long as it is stubborn.
type stubbornFS struct {
	vfs.FS
	stubborn bool
}

func (f *stubbornFS) RemoveAll(name string) error {
	if f.stubborn && strings.HasSuffix(name, deletedSuffix) {
		return syscall.EIO
	}
	return f.FS.RemoveAll(name)
}

// Neither a checkpoint that somebody has removed, nor one that could not be removed, keeps the old
// ones on the disk.
func TestOldCheckpointsAreRemovedAfterAFailure(t *testing.T) {
	fs := &stubbornFS{FS: vfs.NewMem()}
	l := &life{T: t, fs: fs}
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
	names, err := fs.List(l.join(checkpointsName))
	slices.Sort(names)
	if want := []string{checkpointDir(4, ""), checkpointDir(5, ""), lastIDFileName(5)}; err != nil || !slices.Equal(names, want) {
		t.Errorf("there are %v, want %v: %v", names, want, err)
	}
}
