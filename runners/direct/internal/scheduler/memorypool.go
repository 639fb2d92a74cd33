package scheduler

// A memoryPool is the memory budget of all tasks that can spill. State makes room for the uncommitted output in memory.
type memoryPool struct {
	budgetBytes, residentBytes, peakResidentBytes int64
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
	reserved, budget := r.reservedBytes, p.budgetBytes
	if output := p.bufferedOutputBytes + p.preparedOutputBytes - freeOutputBytes; output > 0 && budget > 0 {
		share := max(minStateShare, 1-float64(outputOverheadFactor*output)/float64(budget))
		reserved = int64(share * float64(reserved))
		budget = int64(share * float64(budget))
	}
	return max(reserved, budget-(p.residentBytes-r.residentBytes))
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
