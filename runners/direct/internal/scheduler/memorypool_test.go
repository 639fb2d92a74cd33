package scheduler

import "testing"

func TestUncommittedOutputLowersTheMemoryLimit(t *testing.T) {
	const mib = 1 << 20
	s := &Scheduler{memory: memoryPool{budgetBytes: 96 * mib}}
	stateful := taskLoad{reservedBytes: 96 * mib}
	var writer taskLoad
	for _, step := range []struct{ buffered, prepared, want int64 }{
		{1, 0, 96}, {9, 0, 72}, {0, 9, 72}, {8, 9, 48}, {500, 0, 24}, {0, 0, 96},
	} {
		s.memory.recordBufferedOutput(&writer, step.buffered*mib)
		s.SetPreparedOutputBytes(step.prepared * mib)
		if got := s.memory.limitFor(&stateful) / mib; got != step.want {
			t.Errorf("%+v: the limit is %d MiB", step, got)
		}
	}
}

func TestStateBorrowsTheBlockCacheUntilItUsesTheDisk(t *testing.T) {
	for _, diskUse := range []spillStats{{evicted: 1}, {loaded: 1}} {
		pool := memoryPool{budgetBytes: 96, idleCacheBytes: 24}
		large, small := taskLoad{reservedBytes: 48}, taskLoad{reservedBytes: 48}
		pool.recordUsage(&large, 100)
		pool.recordUsage(&small, 10)
		pool.recordDiskUse(spillStats{compressed: 1000})
		if l, s := pool.limitFor(&large), pool.limitFor(&small); l != 110 || s != 60 {
			t.Errorf("before anything spills, the limits are %d and %d", l, s)
		}

		pool.recordDiskUse(diskUse)
		pool.recordDiskUse(spillStats{})
		if l, s := pool.limitFor(&large), pool.limitFor(&small); l != 86 || s != 48 {
			t.Errorf("after %+v, the limits are %d and %d", diskUse, l, s)
		}
	}
}
