package backend_test

import (
	"testing"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/model"
)

// fill adds n keys with distinct due times, out of order.
func (c *dueTimeTable) fill(n int) {
	for k := range n {
		p, _ := c.Upsert(k)
		*p = k * 7919 % n
		c.EvictExcess()
	}
}

// drain removes the keys in order of due time, and checks that the times are the ones that fill assigned.
func (c *dueTimeTable) drain(t *testing.T, n int) {
	t.Helper()
	keys := make([]int, n)
	for k := range n {
		keys[k*7919%n] = k
	}
	for at, k := range keys {
		if c.LoadDueKeys(eventTime, backend.Never, model.Timestamp(at)); !c.has(k) || *c.Get(k) != at {
			t.Fatalf("key %d is due at %d, but is missing; the error is %v", k, at, c.d.Failure())
		}
		c.Delete(k)
		delete(c.queue, k)
		c.EvictExcess()
	}
	if at := c.NextDue(eventTime); c.Len() > 0 || at != model.MaxTimestamp {
		t.Fatalf("%d keys are left, and one is due at %v", c.Len(), at)
	}
}

// countAllocations installs an allocator that zeroes memory when it is freed. It returns a pointer to the number of
// bytes currently allocated.
func countAllocations(s *backendtest.State) (bytes *int64) {
	bytes = new(int64)
	s.Paging.Allocate = func(n int) ([]byte, func()) {
		b := make([]byte, n)
		*bytes += int64(n)
		return b, func() { *bytes -= int64(n); clear(b) }
	}
	return bytes
}

// With compression, three times as many keys fit in memory without spilling. The keys become due in order, and their
// memory is released.
func TestSmallEntriesAreCompressedBeforeTheyLeaveMemory(t *testing.T) {
	const room, keys = 9 << 20, 100_000
	s := backendtest.New()
	d := s.Open(room)
	allocated := countAllocations(s)
	c := newDueTimeTable(t, d)
	c.fill(keys)
	if p := s.Paging; p.Evicted > 0 || len(s.Now) > 0 || p.Compressed < keys/2 || p.Resident > room || *allocated == 0 {
		t.Fatalf("%+v; the spill store has %d entries", *p, len(s.Now))
	}
	if c.drain(t, keys); *allocated > room/16 {
		t.Errorf("no key is left, and the byte table has %d bytes", *allocated)
	}
}

// Keys that do not fit even when compressed are spilled, as are the keys of a task that must release memory.
func TestAFullByteTableSpills(t *testing.T) {
	const room, keys = 40 << 10, 3000
	s := backendtest.New()
	d := s.Open(4 * room)
	allocated := countAllocations(s)
	c := newDueTimeTable(t, d)
	c.fill(keys)
	s.Paging.Bytes = room
	if c.fill(keys); s.Paging.Evicted < keys/4 || s.Paging.Resident > room || *allocated > room {
		t.Fatalf("%+v; the byte table has %d bytes", *s.Paging, *allocated)
	}
	c.drain(t, keys)
}

// writeSizeRecordingStore is a spill store that records its largest Write.
type writeSizeRecordingStore struct {
	*backendtest.State
	largest int
}

func (b *writeSizeRecordingStore) Write(c *backend.Changes) error {
	b.largest = max(b.largest, c.Size())
	return b.State.Write(c)
}

func TestAShrinkingByteTableIsWrittenIncrementally(t *testing.T) {
	s := backendtest.New()
	d, backing := s.Open(3<<20), &writeSizeRecordingStore{State: s}
	s.Paging.Store = backing
	c := newDueTimeTable(t, d)
	c.fill(120_000)
	s.Paging.Bytes = 64 << 10
	if c.EvictExcess(); s.Paging.Evicted < 100_000 || backing.largest > 2<<20 {
		t.Errorf("%d entries were evicted, with up to %d bytes per write", s.Paging.Evicted, backing.largest)
	}
	if key := backend.KeyOf(c.keys, 5000); key != 0 { // an error message may still ask for the key of a removed entry
		t.Errorf("a removed entry still has the key %v", key)
	}
}

// A checkpoint contains the compressed entries as of its start, even if the spill store accepts no writes while they
// are being saved.
func TestACheckpointHasCompressedEntries(t *testing.T) {
	const room, keys = 64 << 10, 1000
	for _, full := range []bool{false, true} {
		s := backendtest.New()
		c := newDueTimeTable(t, s.Open(room))
		c.fill(keys)
		s.Freeze()
		s.Full = full
		before := s.Paging.Compressed
		for k := 0; !s.Save(t, 1, false); k++ {
			for j := range 30 {
				p, _ := c.Upsert((30*k + j) % keys)
				*p = -1
				c.EvictExcess()
			}
		}
		if s.Full = false; s.Paging.Compressed == before {
			t.Error("nothing was compressed during the checkpoint")
		}
		d := s.Open(1 << 30)
		c = newDueTimeTable(t, d)
		if err := d.Load(nil, backendtest.NeverCanceled); err != nil {
			t.Fatal(err)
		}
		c.drain(t, keys)
	}
}
