package scheduler

// A memoryPool is the memory budget of all tasks that can spill. State makes room for the uncommitted output in memory.
type memoryPool struct {
	budgetBytes, residentBytes, peakResidentBytes int64
	// idleCacheBytes is the size of the state database's block cache while no task uses the disk. State borrows that memory.
	idleCacheBytes int64
	// The encoded size of the output in the writers of sinks, and of that which they have prepared.
	bufferedOutputBytes, preparedOutputBytes int64
}

const (
	// outputOverheadFactor covers the index of the encoded rows, their copy in a committable, and garbage.
	outputOverheadFactor = 3
	// freeOutputBytes exempts the committables that only name files or transactions.
	freeOutputBytes = 1 << 20
	// maxBufferedOutputBytes is the output in the writers of a task at which it needs a checkpoint. Prepared output can spill.
	maxBufferedOutputBytes = 8 << 20
	// minStateShare is the part of the budget that state always keeps. With less, a task would spill after each batch.
	minStateShare = 0.25
)

// limitFor returns a task's memory limit: its reserved share or the part of the pool that other tasks leave unused,
// whichever is larger. The limit shrinks as other tasks and uncommitted output use more memory.
func (p *memoryPool) limitFor(r *taskLoad) int64 {
	reserved, budget := r.reservedBytes, p.totalBytes()
	if output := p.bufferedOutputBytes + p.preparedOutputBytes - freeOutputBytes; output > 0 && budget > 0 {
		share := max(minStateShare, 1-float64(outputOverheadFactor*output)/float64(budget))
		budget = int64(share * float64(budget))
	}
	if budget != p.budgetBytes {
		reserved = int64(float64(budget) / float64(p.budgetBytes) * float64(reserved))
	}
	return max(reserved, budget-(p.residentBytes-r.residentBytes))
}

// totalBytes returns the memory for all tasks, or 0 if none can spill.
func (p *memoryPool) totalBytes() int64 {
	if p.budgetBytes == 0 {
		return 0
	}
	return p.budgetBytes + p.idleCacheBytes
}

// recordDiskUse returns the block cache's memory for good, once a task has spilled an entry or read a stored one.
func (p *memoryPool) recordDiskUse(m spillStats) {
	if m.evicted > 0 || m.loaded > 0 {
		p.idleCacheBytes = 0
	}
}

func (p *memoryPool) recordUsage(r *taskLoad, resident int64) {
	p.residentBytes += resident - r.residentBytes
	p.peakResidentBytes = max(p.peakResidentBytes, p.residentBytes)
	r.residentBytes = resident
}

func (p *memoryPool) recordBufferedOutput(r *taskLoad, buffered int64) {
	p.bufferedOutputBytes += buffered - r.bufferedOutputBytes
	r.bufferedOutputBytes = buffered
}

// SetPreparedOutputBytes counts the committables that wait for their commit toward the memory budget.
func (s *Scheduler) SetPreparedOutputBytes(total int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.memory.preparedOutputBytes = total
}
