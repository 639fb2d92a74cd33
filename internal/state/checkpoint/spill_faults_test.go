package checkpoint

import (
	"errors"
	"flag"
	"maps"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/testutil/thorough"
)

var spillFaultSeeds = flag.Int("ordeals", 6, "the number of seeds for the test of spilling to a failing disk")

// A shortWriteDisk writes the first half of the data when a table write fails, as a real disk may when it fills up.
type shortWriteDisk struct{ *disk }

func (d shortWriteDisk) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := d.disk.Create(name, c)
	if err != nil || !strings.HasSuffix(name, ".sst") {
		return f, err
	}
	return shortWriteFile{f.(*diskFile)}, nil
}

type shortWriteFile struct{ *diskFile }

func (f shortWriteFile) Write(b []byte) (int, error) {
	n, err := f.diskFile.Write(b)
	if err != nil {
		n, _ = f.File.Write(b[:len(b)/2])
	}
	return n, err
}

// A faultySpillWriter is a spillWriter whose disk fails occasionally.
type faultySpillWriter struct {
	*spillWriter
	disk     *disk
	unsure   map[string]bool // the keys whose changes may not be visible yet
	failures int
}

// hand passes c to the given function, which is Write or Apply, and updates the expected state.
func (o *faultySpillWriter) hand(to func(Changes) error, c changes) error {
	for k := range o.want {
		for _, d := range c.drops {
			o.unsure[k] = o.unsure[k] || d[0] <= k && k < d[1]
		}
	}
	for _, k := range c.deleted {
		o.unsure[k] = true
	}
	for _, p := range c.puts {
		o.unsure[p[0]] = true
	}
	o.want.apply(c)
	return to(c)
}

// look reads random keys. A read may fail, but must not return a wrong value.
func (o *faultySpillWriter) look() {
	o.Helper()
	for range 40 {
		k := nthStateKey(1+o.IntN(3), o.IntN(spilledKeyCount))
		if o.unsure[k] {
			continue
		}
		v, found, err := o.store.Get([]byte(k), nil)
		if w, ok := o.want[k]; err == nil && (found != ok || string(v) != w) {
			o.Fatalf("%q is %.20q, %t; want %.20q, %t", k, v, found, w, ok)
		}
	}
}

// scanAll scans one state and checks the result.
func (o *faultySpillWriter) scanAll(cell int) error {
	o.Helper()
	start, end := nthStateKey(cell, 0)[:4], nthStateKey(cell+1, 0)[:4]
	got, want := state{}, maps.Clone(o.want)
	seq, failed := o.store.Scan([]byte(start), []byte(end))
	for k, v := range seq {
		got[string(k)] = string(v)
	}
	if err := failed(); err != nil {
		return err
	}
	maps.DeleteFunc(want, func(k, _ string) bool { return k < start || k >= end })
	if !maps.Equal(got, want) {
		o.Fatalf("cell %d: got %q, want %q", cell, sorted(got), sorted(want))
	}
	return nil
}

func (o *faultySpillWriter) step() {
	o.Helper()
	f := &fault{from: o.IntN(40), err: syscall.ENOSPC}
	if o.IntN(3) == 0 {
		f.until = f.from + 1 + o.IntN(20)
	}
	o.disk.between(func() { o.disk.before = f.before })
	defer o.disk.between(func() { o.disk.before = nil })
	if o.IntN(10) == 0 && o.store.workingDB != nil { // simulate an internal Pebble error
		o.store.workingDB.failed.Store(true)
	}
	var err error
	switch o.IntN(6) {
	case 0:
		_ = o.hand(o.store.Apply, o.randomChanges()) // Commit retries a failed Apply
		err = o.commit()
	case 1:
		err = o.scanAll(1 + o.IntN(3))
	default:
		err = o.hand(o.store.Write, o.randomChanges())
	}
	if err == nil {
		clear(o.unsure)
	} else {
		o.failures++
	}
	o.look()
}

func TestNoReadIsWrongWhileTheDiskFailsNowAndThen(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs many keys")
	failures, seeds := 0, thorough.Size(3, *spillFaultSeeds)
	for seed := range uint64(seeds) {
		d := newDisk(vfs.NewCrashableMem())
		o := &faultySpillWriter{spillWriter: newSpillWriter(t, shortWriteDisk{d}, seed), disk: d, unsure: map[string]bool{}}
		for range 2 {
			o.store.flushThreshold = 1 + o.IntN(20_000)
			for range 25 {
				o.step()
			}
			o.must(errors.Join(o.hand(o.store.Apply, o.randomChanges()), o.commit()))
			clear(o.unsure)
			s, err := recoversTo(d.crash(), expectedCheckpoint{o.store.NextID() - 1, o.want})
			o.must(err)
			o.must(errors.Join(s.Close(), o.store.Close()))
			o.open()
		}
		failures += o.failures
	}
	if failures < seeds {
		t.Errorf("only %d calls hit a fault", failures)
	}
}

func TestPartiallyRebuiltDatabaseIsNotRead(t *testing.T) {
	d := newDisk(vfs.NewCrashableMem())
	s := mustOpen(t, d)
	defer s.Close()
	key := nthStateKey(1, 0)
	// The range deletion makes Write put the entry in a table instead of the buffer.
	if err := s.Write(changes{drops: [][2]string{{"a", "b"}}, puts: [][2]string{{key, "a value"}}}); err != nil {
		t.Fatal(err)
	}
	s.workingDB.failed.Store(true)
	d.between(func() {
		d.before = func(o op) error {
			if o.kind == "link" {
				return syscall.ENOSPC
			}
			return nil
		}
	})
	if s.Commit(&Manifest{ID: s.NextID()}) == nil {
		t.Fatal("the checkpoint succeeded, want an error")
	}
	if v, found, err := s.Get([]byte(key), nil); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("while the table is missing: %q, %t, %v", v, found, err)
	}
	d.between(func() { d.before = nil })
	err := s.Commit(&Manifest{ID: s.NextID()})
	if v, _, reading := s.Get([]byte(key), nil); err != nil || string(v) != "a value" {
		t.Errorf("after that: %q, %v, %v", v, err, reading)
	}
}

func TestCheckpointsThatFailLeaveNoCopiesOfTheBuffer(t *testing.T) {
	d := newDisk(vfs.NewCrashableMem())
	s := mustOpen(t, d)
	defer s.Close()
	var c changes
	for i := range maxTableKeys + 1 {
		c.puts = append(c.puts, [2]string{nthStateKey(1, i), "x"})
	}
	if err := s.Write(c); err != nil {
		t.Fatal(err)
	}
	tables := 0
	d.between(func() {
		d.before = func(o op) error { // the disk has space for only one of the two tables
			if o.kind == "create" && strings.HasSuffix(o.path, ".sst") {
				if tables++; tables == 2 {
					return syscall.ENOSPC
				}
			}
			return nil
		}
	})
	err := s.Commit(&Manifest{ID: s.NextID()})
	if left := stagedFiles(t, d, ".sst"); !errors.Is(err, syscall.ENOSPC) || len(left) > 0 {
		t.Errorf("%v; left: %v", err, left)
	}
}

// Tasks read spilled keys while a checkpoint of other keys is being written, and while the store is closing.
func TestReadsContinueDuringCheckpoints(t *testing.T) {
	p := newSpillWriter(t, vfs.NewMem(), 1)
	var cold changes
	for i := range 60 {
		cold.puts = append(cold.puts, [2]string{nthStateKey(1, spilledKeyCount+i), nthStateKey(0, i)})
	}
	p.must(p.store.Write(cold))
	var reader sync.WaitGroup
	reader.Go(func() {
		for i := 0; ; i++ {
			e := cold.puts[i%len(cold.puts)]
			v, _, err := p.store.Get([]byte(e[0]), nil)
			if err != nil && strings.Contains(err.Error(), "not open") {
				return
			}
			if err != nil || string(v) != e[1] {
				t.Errorf("%q is %q, %v", e[0], v, err)
				return
			}
		}
	})
	var err error
	for i := range 12 {
		evicted, saved := p.randomChanges(), p.randomChanges()
		evicted.drops, saved.drops = nil, nil
		if i%4 == 3 {
			p.store.workingDB.failed.Store(true)
		}
		err = errors.Join(err, p.store.Write(evicted), p.store.Apply(saved), p.commit())
	}
	err = errors.Join(err, p.store.Close())
	reader.Wait()
	p.must(err)
}
