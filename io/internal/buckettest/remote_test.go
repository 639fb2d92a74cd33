package buckettest

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/remote"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

func TestAnotherMachineResumesFromTheUpload(t *testing.T) {
	b, m := newBucket(), newMachine(t)
	defer m.close()
	s := m.shipper(b, 2)
	for i := range 5 {
		must(t, m.ship(s, m.checkpoint("", sampleChanges(100, i))))
		m.wantState(b, uint64(i+1))
	}
	wantNoOrphanObjects(t, b, 2)
}

// While a second machine searches for the newest checkpoint, the first uploads more and deletes all that the second has
// listed.
func TestCheckpointIsFoundDuringOtherUploads(t *testing.T) {
	b, m := newBucket(), newMachine(t)
	defer m.close()
	s := m.shipper(b, 1)
	must(t, m.ship(s, m.checkpoint("", sampleChanges(10, 0))))
	other, left := b.seen(), 3
	other.before = func(op, name string) (error, bool) {
		if op == "open" && strings.HasPrefix(name, "checkpoints/") && left > 0 {
			left--
			must(t, m.ship(s, m.checkpoint("", sampleChanges(10, left))))
		}
		return nil, false
	}
	if id := m.wantState(other, 1); id != 4 {
		t.Errorf("checkpoint %d was found, want the last one", id)
	}
}

func TestUploadsAreIncremental(t *testing.T) {
	b, m := newBucket(), newMachine(t)
	var sent int
	b.before = func(op, name string) (error, bool) {
		if op == "put" && strings.HasPrefix(name, "objects/") {
			sent++
		}
		return nil, false
	}
	s := m.shipper(b, 2)
	must(t, m.ship(s, m.checkpoint("", sampleChanges(20_000, 1))))
	first := sent
	size := 0
	for _, name := range b.names(t, "objects/") {
		size = max(size, len(b.content(t, name)))
	}
	id := m.checkpoint("", sampleChanges(1, 2))
	must(t, m.ship(s, id))
	before := b.names(t, "objects/")
	for _, name := range before {
		if len(b.content(t, name)) == size && slices.Index(before, name) < 0 {
			t.Errorf("the large table is missing")
		}
	}
	k, err := m.store.Pin(id)
	must(t, err)
	k.Release()
	if second := sent - first; second == 0 || second >= len(k.Files) {
		t.Errorf("of the %d files of the second checkpoint, %d were uploaded", len(k.Files), second)
	}
	// A new process reads its local tables to determine which are already in the bucket.
	m.close()
	m.open()
	sent = 0
	must(t, m.ship(m.shipper(b, 2), id))
	if sent > 0 {
		t.Errorf("%d files were uploaded again after a restart", sent)
	}
	m.close()
}

// A savepoint is exempt from the retention limit, and can be found by name or by ID.
func TestSavepointsStay(t *testing.T) {
	b, m := newBucket(), newMachine(t)
	defer m.close()
	s := m.shipper(b, 1)
	for i := range 4 {
		name := ""
		if i == 1 {
			name = "before-v2"
		}
		must(t, m.ship(s, m.checkpoint(name, sampleChanges(10, i))))
	}
	wantNoOrphanObjects(t, b, 2)
	for _, which := range []string{"before-v2", "2"} {
		r, id, err := restoreMachine(t, b, which, nil)
		must(t, err)
		r.close()
		if id != 2 {
			t.Errorf("%s is checkpoint %d", which, id)
		}
	}
	if _, _, err := restoreMachine(t, b, "before-v3", nil); err == nil || !strings.Contains(err.Error(), "there is no checkpoint before-v3") {
		t.Errorf("a nonexistent savepoint: %v", err)
	}
}

var errCrashed = errors.New("the machine is gone")

// A process uploads three checkpoints, and the bucket retains one. The process crashes before or after any operation.
func TestCrashAtAnyOperationLeavesAnIntactCheckpoint(t *testing.T) {
	for _, done := range []bool{false, true} {
		for n := 0; ; n += thorough.Size(5, 1) {
			b, m := newBucket(), newMachine(t)
			ops := 0
			b.before = func(string, string) (error, bool) {
				if ops++; ops > n {
					return errCrashed, done && ops == n+1
				}
				return nil, false
			}
			s := m.shipper(b, 1)
			var shipped uint64
			for i := range 3 {
				id := m.checkpoint("", sampleChanges(5, i))
				if m.ship(s, id) == nil {
					shipped = id
				}
			}
			healthy := b.seen()
			if shipped > 0 {
				m.wantState(healthy, shipped)
				all, err := remote.List(t.Context(), healthy, "mem://b")
				must(t, err)
				for _, l := range all {
					must(t, l.Err)
				}
			}
			// The next process on the machine resumes uploading.
			m.close()
			m.open()
			id := m.checkpoint("", sampleChanges(5, 9))
			if err := m.ship(m.shipper(healthy, 1), id); err != nil {
				t.Fatalf("after a crash at operation %d, done %v: %v", n, done, err)
			}
			m.wantState(healthy, id)
			wantNoOrphanObjects(t, healthy, 1)
			m.close()
			if ops <= n {
				if n < 50 {
					t.Fatalf("there were only %d operations", n)
				}
				break
			}
		}
	}
}

// Each operation fails once per object name, with or without taking effect.
func TestFailedUploadResumes(t *testing.T) {
	for _, done := range []bool{false, true} {
		b, m := newBucket(), newMachine(t)
		failed := map[string]bool{}
		b.before = func(op, name string) (error, bool) {
			if failed[op+name] {
				return nil, false
			}
			failed[op+name] = true
			return errors.New("no answer"), done
		}
		s := m.shipper(b, 1)
		for i := range 3 {
			id := m.checkpoint("", sampleChanges(5, i))
			tries := 0
			for m.ship(s, id) != nil || m.removing != nil {
				if tries++; tries > 1000 {
					t.Fatal("the upload never succeeded")
				}
			}
			m.wantState(b.seen(), id)
		}
		wantNoOrphanObjects(t, b.seen(), 1)
		m.close()
	}
}

// A corrupt checkpoint is skipped, and is never restored with wrong contents.
func TestCorruptionIsDetected(t *testing.T) {
	b, m := newBucket(), newMachine(t)
	defer m.close()
	s := m.shipper(b, 2)
	must(t, m.ship(s, m.checkpoint("", sampleChanges(50, 1))))
	must(t, m.ship(s, m.checkpoint("", sampleChanges(50, 2))))
	older, broken := 0, 0
	for _, name := range b.names(t, "") {
		was := b.content(t, name)
		for _, at := range []int{0, len(was) / 2, len(was) - 1} {
			for _, cut := range []bool{false, true} {
				if len(was) == 0 {
					continue
				}
				now := slices.Clone(was)
				if now[at] ^= 1; cut {
					now = was[:at]
				}
				b.replace(t, name, now)
				r, id, err := restoreMachine(t, b, "", nil)
				switch {
				case err == nil:
					if fmt.Sprint(r.now) != fmt.Sprint(m.saved[id]) {
						t.Errorf("%s corrupted at %d: restored the wrong state", name, at)
					}
					if id == 1 {
						older++
					}
					r.close()
				case errors.Is(err, checkpoint.ErrNoIntactCheckpoint) || errors.Is(err, remote.ErrNotCheckpointStorage):
					broken++
				default:
					t.Errorf("%s corrupted at %d: %v", name, at, err)
				}
			}
		}
		b.replace(t, name, was)
	}
	if older == 0 || broken == 0 {
		t.Errorf("fell back to the older checkpoint %d times, and found none %d times", older, broken)
	}
	m.wantState(b, 2)
}

// A lifecycle rule or an operator deletes objects. The missing ones are uploaded again.
func TestDeletedObjectsAreUploadedAgain(t *testing.T) {
	b, m := newBucket(), newMachine(t)
	defer m.close()
	s := m.shipper(b, 1)
	must(t, m.ship(s, m.checkpoint("", sampleChanges(5, 1))))
	for _, name := range b.names(t, "objects/") {
		must(t, b.Delete(t.Context(), name))
	}
	id := m.checkpoint("", sampleChanges(5, 2))
	if err := m.ship(s, id); err == nil || !strings.Contains(err.Error(), "missing") {
		t.Errorf("uploading after objects were deleted: %v", err)
	}
	must(t, m.ship(s, id))
	m.wantState(b, id)

	for _, name := range b.names(t, "") {
		must(t, b.Delete(t.Context(), name))
	}
	id = m.checkpoint("", sampleChanges(5, 3))
	for range 3 {
		if m.ship(s, id) == nil {
			break
		}
	}
	m.wantState(b, id)
	wantNoOrphanObjects(t, b, 1)
}

// A table that is corrupt on the local disk does not replace an intact copy in the bucket.
func TestCorruptTableIsNotUploaded(t *testing.T) {
	b, m := newBucket(), newMachine(t)
	defer m.close()
	id := m.checkpoint("", sampleChanges(500, 1))
	k, err := m.store.Pin(id)
	must(t, err)
	k.Release()
	i := slices.IndexFunc(k.Files, func(f checkpoint.PinnedFile) bool { return strings.HasSuffix(f.Name, ".sst") })
	path := fmt.Sprintf("state/checkpoints/%012d/%s", id, k.Files[i].Name)
	flip(t, m.fs, path, k.Files[i].Size/2)
	if err := m.ship(m.shipper(b, 1), id); !errors.Is(err, checkpoint.ErrCorrupt) {
		t.Errorf("a corrupt table: %v", err)
	}
	if names := b.names(t, "checkpoints/"); names != nil {
		t.Errorf("unexpectedly uploaded %v", names)
	}
}

// The table is intact during the first attempt, which fails in the object store, but corrupt during the second.
func TestTableCorruptedBetweenAttemptsIsNotUploaded(t *testing.T) {
	b, m := newBucket(), newMachine(t)
	defer m.close()
	id := m.checkpoint("", sampleChanges(500, 1))
	k, err := m.store.Pin(id)
	must(t, err)
	k.Release()
	i := slices.IndexFunc(k.Files, func(f checkpoint.PinnedFile) bool { return strings.HasSuffix(f.Name, ".sst") })
	r, err := k.Open(k.Files[i].Name)
	must(t, err)
	content, err := io.ReadAll(r)
	must(t, errors.Join(err, r.Close()))
	table := fmt.Sprintf("%x", sha256.Sum256(content))
	s := m.shipper(b, 1)
	b.before = func(op, name string) (error, bool) {
		if op == "put" && strings.Contains(name, table) {
			return errors.New("no answer"), false
		}
		return nil, false
	}
	if err := m.ship(s, id); err == nil || remote.IsLocalCheckpointLost(err) {
		t.Fatalf("without a response: %v", err)
	}
	b.before = nil
	flip(t, m.fs, fmt.Sprintf("state/checkpoints/%012d/%s", id, k.Files[i].Name), k.Files[i].Size/2)
	if err := m.ship(s, id); !remote.IsLocalCheckpointLost(err) {
		t.Errorf("a corrupt table: %v", err)
	}
}

func TestUnrelatedObjectsAreIgnored(t *testing.T) {
	b, m := newBucket(), newMachine(t)
	defer m.close()
	s := m.shipper(b, 1)
	must(t, m.ship(s, m.checkpoint("", sampleChanges(5, 1))))
	garbage := []string{"readme.txt", "checkpoints/latest", "checkpoints/000000000009-000000000009.tmp~", "objects/x", "claims/z", "claims/99999999999999"}
	for _, name := range garbage {
		b.replace(t, name, []byte("hello"))
	}
	id := m.checkpoint("", sampleChanges(5, 2))
	must(t, m.ship(s, id))
	m.wantState(b, id)
	for _, name := range garbage {
		if string(b.content(t, name)) != "hello" {
			t.Errorf("%s was changed", name)
		}
	}
}

func TestRejectedCheckpointStorage(t *testing.T) {
	full := func() (*bucket, *machine) {
		b, m := newBucket(), newMachine(t)
		must(t, m.ship(m.shipper(b, 1), m.checkpoint("", sampleChanges(5, 1))))
		return b, m
	}
	ship := func(b *bucket, m *machine) error {
		return m.ship(m.shipper(b, 1), m.checkpoint("", sampleChanges(5, 2)))
	}

	b := newBucket()
	b.replace(t, "holiday.jpg", []byte("x"))
	if err := ship(b, newMachine(t)); !errors.Is(err, remote.ErrNotCheckpointStorage) || !strings.Contains(err.Error(), "holiday.jpg") || !remote.IsPermanent(err) {
		t.Errorf("uploading to a bucket with unrelated objects: %v", err)
	}
	if _, _, err := restoreMachine(t, b, "", nil); !errors.Is(err, remote.ErrNotCheckpointStorage) {
		t.Errorf("restoring from a bucket with unrelated objects: %v", err)
	}

	b, _ = full()
	before := len(b.names(t, ""))
	if err := ship(b, newMachine(t)); !errors.Is(err, remote.ErrOtherStateDirectory) || !remote.IsPermanent(err) {
		t.Errorf("another state directory's bucket: %v", err)
	}
	if after := len(b.names(t, "")); after != before {
		t.Errorf("the number of objects changed from %d to %d", before, after)
	}

	b, m := full()
	newer := []byte("{\n \"format\": 2,\n \"id\": \"x\"\n}\n")
	b.replace(t, "MILLRACE", append(newer, sum(newer)+"\n"...))
	if err := ship(b, m); !errors.Is(err, checkpoint.ErrNewerVersion) || !remote.IsPermanent(err) {
		t.Errorf("a newer version's bucket: %v", err)
	}
	if _, _, err := restoreMachine(t, b, "", nil); !errors.Is(err, checkpoint.ErrNewerVersion) {
		t.Errorf("from a newer version's bucket: %v", err)
	}

	b, _ = full()
	name := b.names(t, "checkpoints/")[0]
	b.replace(t, name, append(slices.Clip(newer), sum(newer)+"\n"...))
	if _, _, err := restoreMachine(t, b, "", nil); !errors.Is(err, checkpoint.ErrNewerVersion) {
		t.Errorf("from a newer version's checkpoint: %v", err)
	}

	if _, _, err := restoreMachine(t, newBucket(), "", nil); err == nil || !strings.Contains(err.Error(), "the prefix is empty") {
		t.Errorf("from an empty bucket: %v", err)
	}
	b, _ = full()
	_, err := remote.FindCheckpoint(context.Background(), b, "mem://b", "", keyGroups/2, nil, quiet)
	if !errors.Is(err, checkpoint.ErrKeyGroupCountChanged) {
		t.Errorf("a different number of key groups: %v", err)
	}
}

// A machine that takes over also sees the record of lost sink output.
func TestLostOutputRecordIsUploaded(t *testing.T) {
	b, m := newBucket(), newMachine(t)
	defer m.close()
	id := m.checkpoint("", sampleChanges(1, 1))
	must(t, m.store.RecordLostSinkOutput(id, "out"))
	must(t, m.ship(m.shipper(b, 2), id))
	r, _, err := restoreMachine(t, b, "", nil)
	must(t, err)
	defer r.close()
	if lost := r.store.SinksWithLostOutput(); !slices.Equal(lost, []string{"out"}) {
		t.Errorf("sinks with lost output: %q", lost)
	}
}
