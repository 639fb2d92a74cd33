package checkpoint

import (
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// compactionScheduler is a Pebble compaction scheduler that runs one compaction at a time. It starts paused, and pauses
// again after a failure until resume is called. Otherwise Pebble would retry in a tight loop while the disk is full.
type compactionScheduler struct {
	db pebble.DBForCompaction

	mu           sync.Mutex
	stateChanged sync.Cond // broadcast when a granting loop ends or a compaction finishes
	running      bool
	inGrantLoop  bool
	paused       bool
	deferred     bool
	closed       bool
}

func newCompactionScheduler() *compactionScheduler {
	// Only an ingestion calls for a compaction. Otherwise a restart would compact what the previous process had deferred.
	c := &compactionScheduler{paused: true, deferred: true}
	c.stateChanged.L = &c.mu
	return c
}

// pause prevents new compactions and reports whether they were enabled before.
func (c *compactionScheduler) pause() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	wasPaused := c.paused
	c.paused = true
	return !wasPaused
}

func (c *compactionScheduler) resume() {
	c.mu.Lock()
	c.paused = false
	c.mu.Unlock()
	c.startWaitingCompaction()
}

// setDeferred sets whether compactions are deferred until more tables accumulate. It is independent of pause.
func (c *compactionScheduler) setDeferred(deferred bool) {
	c.mu.Lock()
	c.deferred = deferred
	c.mu.Unlock()
	c.startWaitingCompaction()
}

// wait returns when no compaction is running or waiting.
func (c *compactionScheduler) wait() {
	for {
		c.startWaitingCompaction()
		c.mu.Lock()
		if !c.running && !c.inGrantLoop {
			c.mu.Unlock()
			return
		}
		c.stateChanged.Wait()
		c.mu.Unlock()
	}
}

// startWaitingCompaction starts a waiting compaction, if there is one.
func (c *compactionScheduler) startWaitingCompaction() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.inGrantLoop || !c.canStartCompaction() {
		return
	}
	c.inGrantLoop = true
	c.mu.Unlock() // lock order: the database's locks precede c.mu
	waiting, _ := c.db.GetWaitingCompaction()
	c.mu.Lock()
	if waiting && c.canStartCompaction() {
		c.running = true
		c.mu.Unlock()
		started := c.db.Schedule(c)
		c.mu.Lock()
		if !started {
			c.running = false
		}
	}
	c.inGrantLoop = false
	c.stateChanged.Broadcast()
}

func (c *compactionScheduler) canStartCompaction() bool {
	return !c.running && !c.paused && !c.deferred && !c.closed
}

// Register implements [pebble.CompactionScheduler].
func (c *compactionScheduler) Register(_ int, db pebble.DBForCompaction) { c.db = db }

func (c *compactionScheduler) Unregister() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	for c.inGrantLoop {
		c.stateChanged.Wait()
	}
}

func (c *compactionScheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.canStartCompaction() {
		return false, nil
	}
	c.running = true
	return true, c
}

func (c *compactionScheduler) UpdateGetAllowedWithoutPermission() {}

// Done implements [pebble.CompactionGrantHandle].
func (c *compactionScheduler) Done() {
	c.mu.Lock()
	c.running = false
	c.stateChanged.Broadcast()
	c.mu.Unlock()
	c.startWaitingCompaction()
}

func (c *compactionScheduler) Started()                                          {}
func (c *compactionScheduler) MeasureCPU(pebble.CompactionGoroutineKind)         {}
func (c *compactionScheduler) CumulativeStats(pebble.CompactionGrantHandleStats) {}
