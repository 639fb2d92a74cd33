package backend_test

import (
	"iter"
	"testing"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/model"
)

// A scanCounter counts the scans of a spill store.
type scanCounter struct {
	backend.SpillStore
	scans int
}

func (c *scanCounter) Scan(start, end []byte) (iter.Seq2[[]byte, []byte], func() error) {
	c.scans++
	return c.SpillStore.Scan(start, end)
}

func TestTheEndOfTheScanDoesNotReadAllDueTimes(t *testing.T) {
	const keys = 12_000
	s := backendtest.New()
	c := newDueTimeTable(t, s.Open(1<<30))
	for k := range keys {
		due, _ := c.Upsert(k)
		*due = k
	}
	commit(t, s)

	c = newDueTimeTable(t, s.Open(1<<30))
	if err := c.d.Load(nil, backendtest.NeverCanceled); err != nil {
		t.Fatal(err)
	}
	c.NextDue(eventTime) // reads the start of each key group
	counter := &scanCounter{SpillStore: s.Paging.Store}
	s.Paging.Store = counter

	earliestOnDisk := 0
	for k := range keys {
		c.Upsert(keys + k)
		c.EvictExcess()
		for earliestOnDisk < keys && c.has(earliestOnDisk) {
			earliestOnDisk++
		}
		want := model.MaxTimestamp
		if earliestOnDisk < keys {
			want = model.Timestamp(earliestOnDisk)
		}
		if got := c.NextDue(eventTime); got != want {
			t.Fatalf("after %d new keys, the earliest key on disk is due at %d, want %d", k, got, want)
		}
	}
	if earliestOnDisk != keys || counter.scans > 64 {
		t.Errorf("the first %d keys are loaded, after %d scans", earliestOnDisk, counter.scans)
	}
}
