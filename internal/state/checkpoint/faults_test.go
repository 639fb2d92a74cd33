package checkpoint

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/testutil/thorough"
)

// A fault makes a range of consecutive disk operations fail.
type fault struct {
	from, until int
	err         error
	count       int
	first       op // the first operation that failed
}

func (f *fault) before(o op) error {
	f.count++
	if f.count <= f.from || f.count > f.until {
		return nil
	}
	if f.first == (op{}) {
		f.first = o
	}
	return f.err
}

// runWithFault runs a store with the fault injected, and checks that no state is lost or corrupted.
func runWithFault(f *fault) error {
	r := rand.New(rand.NewPCG(7, 7))
	j := &crashRecorder{rand: r, disk: newDisk(vfs.NewCrashableMem()), durable: expectedCheckpoint{0, state{}}}
	step := func(c changes) error {
		j.state.apply(c)
		return j.store.Apply(c)
	}
	if err := j.open(); err != nil {
		return err
	}
	if err := errors.Join(step(randomChanges(r)), j.commit(""), step(randomChanges(r)), j.commit("")); err != nil {
		return err
	}

	// With the fault injected, take a checkpoint, restart, and take two more checkpoints.
	j.disk.between(func() { j.disk.before = f.before })
	failed := 0
	try := func() error {
		_ = step(randomChanges(r)) // the commit retries any changes that fail here
		err := j.commit("")
		if err == nil {
			return nil
		}
		failed++
		trying := *j.trying
		crashed := crashImage{j.disk.crash(), op{}, []expectedCheckpoint{j.durable}}
		if errors.Is(err, ErrInDoubt) {
			crashed.points = append(crashed.points, trying)
		}
		if err := crashed.inspect(); err != nil {
			return fmt.Errorf("a crash after a failed checkpoint: %w", err)
		}
		return nil
	}
	if err := try(); err != nil {
		return err
	}
	doubt := j.trying
	_ = j.store.Close()
	points := []expectedCheckpoint{j.durable}
	if doubt != nil {
		points = append(points, *doubt)
	}
	s, err := recoversTo(j.disk, points...)
	for i := 0; err != nil; i++ {
		if i > f.until {
			return fmt.Errorf("opening: %w", err)
		}
		if s != nil {
			_ = s.Close()
		}
		s, err = recoversTo(j.disk, points...)
	}
	if doubt != nil && s.Recovered() != nil && s.Recovered().ID == doubt.id {
		j.durable = *doubt
	}
	j.store, j.state, j.trying = s, maps.Clone(j.durable.want), nil
	if err := errors.Join(try(), try()); err != nil {
		return err
	}

	// Stop injecting the fault.
	j.disk.between(func() { j.disk.before = nil })
	if err := errors.Join(step(randomChanges(r)), j.commit("")); err != nil {
		return fmt.Errorf("a checkpoint after the fault: %w", err)
	}
	if got, err := read(j.store); err != nil || !maps.Equal(got, j.state) {
		return fmt.Errorf("after the fault it holds %v instead of %v: %v", sorted(got), sorted(j.state), err)
	}
	crashed := crashImage{j.disk.crash(), op{}, []expectedCheckpoint{j.durable}}
	return errors.Join(crashed.inspect(), j.store.Close())
}

func TestAFaultOfTheDiskAnywhereIsAnErrorAndLosesNothing(t *testing.T) {
	every := 1
	if thorough.Quick() {
		every = 5
	}
	for _, length := range []int{1, 4, 40} {
		t.Run(fmt.Sprintf("%d in turn", length), func(t *testing.T) {
			t.Parallel()
			for n := 0; ; n += every {
				f := &fault{from: n, until: n + length, err: syscall.ENOSPC}
				if err := runWithFault(f); err != nil {
					t.Fatalf("%d faults from operation %d on, %s of %s: %v", length, n, f.first.kind, f.first.path, err)
				}
				if f.first == (op{}) {
					t.Logf("%d operations, with a fault injected every %d operations", n, every)
					return
				}
			}
		})
	}
}

// Pebble exits the process when the outcome of a write is unknown. Millrace instead rebuilds the database from the last
// checkpoint and the changes since.
func TestFailedDatabaseIsRebuilt(t *testing.T) {
	fs := vfs.NewMem()
	s := mustOpen(t, fs)
	want, r := state{}, rand.New(rand.NewPCG(5, 5))
	for id := uint64(1); id <= 8; id++ {
		for range 3 {
			c := randomChanges(r)
			want.apply(c)
			if err := s.Apply(c); err != nil {
				t.Fatal(err)
			}
			if got, err := read(s); err != nil || !maps.Equal(got, want) {
				t.Fatalf("checkpoint %d: got %v, want %v: %v", id, got, want, err)
			}
			pebbleLogger{s.workingDB}.Fatalf("planted")
		}
		if err := s.Commit(&Manifest{ID: id}); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if got, err := openAndScan(fs); err != nil || !maps.Equal(got, want) {
		t.Fatalf("got %v, want %v: %v", got, want, err)
	}
}

// A crashed process has left the disk full. The next one removes the leftovers and continues.
func TestStartOnAFullDiskFreesSpace(t *testing.T) {
	d := newDisk(vfs.NewCrashableMem())
	s := mustOpen(t, d)
	if err := errors.Join(s.Commit(&Manifest{ID: 1}), s.Close()); err != nil {
		t.Fatal(err)
	}
	left := path.Join(stateDir, checkpointsDirName, checkpointDir(2, "")+tmpSuffix)
	if err := d.MkdirAll(left, 0o755); err != nil {
		t.Fatal(err)
	}
	full := true
	d.before = func(o op) error {
		full = full && !(o.kind == "remove all" && o.path == left)
		if full && (o.kind == "create" || o.kind == "write") {
			return syscall.ENOSPC
		}
		return nil
	}
	s, err := openOn(d)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.Commit(&Manifest{ID: s.NextID()}), s.Close()); err != nil || full {
		t.Errorf("the disk is full: %t; %v", full, err)
	}
}
