package enginetest

import (
	"iter"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/state/backend"
)

// TestSpillingJobMatchesUninterruptedJob is TestRestoredJobMatchesUninterruptedJob for tasks with memory for a few keys
// or none, which spill constantly.
func TestSpillingJobMatchesUninterruptedJob(t *testing.T) {
	var sum backend.SpillConfig
	runRandomRestartingJobs(t, func(l *restartingJob) {
		l.room = int64(1 + l.rng.IntN(4)*1500)
		l.count = func(p *backend.SpillConfig) {
			sum.Evicted += p.Evicted
			sum.Loaded += p.Loaded
		}
	})
	t.Logf("%d evicted, %d loaded", sum.Evicted, sum.Loaded)
	if sum.Evicted < 1000 || sum.Loaded < 1000 {
		t.Errorf("only %d were evicted, and %d loaded", sum.Evicted, sum.Loaded)
	}
}

// page enables spilling for d if the memory budget is small.
func (l *restartingJob) page(d *backend.Store) {
	if l.room > 0 {
		l.pages = append(l.pages, &backend.SpillConfig{Store: jobSpillStore{l}, Bytes: l.room})
		d.EnableSpilling(l.pages[len(l.pages)-1])
	}
}

// jobSpillStore is the current process's view of the spill store.
type jobSpillStore struct{ *restartingJob }

func (b jobSpillStore) Get(key, dst []byte) ([]byte, bool, error) {
	v, ok := b.saved[string(key)]
	return append(dst, v...), ok, nil
}

func (b jobSpillStore) Scan(start, end []byte) (iter.Seq2[[]byte, []byte], func() error) {
	return func(yield func(k, v []byte) bool) {
		for k, v := range b.scan(start, end) {
			k = slices.Clone(k)
			if !yield(k, v) {
				return
			}
			clear(k) // detects a caller that retains the key
		}
	}, func() error { return nil }
}

func (b jobSpillStore) Write(c *backend.Changes) error {
	b.apply(*c)
	return nil
}
