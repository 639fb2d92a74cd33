package scheduler

import (
	"sync"

	"github.com/millrace/millrace/model"
)

// Only one task of a stage saves the side-input windows, so it must know which windows the other tasks still need. This
// file lets the tasks share that information. Workers access it without the scheduler's lock, so it has its own lock.

// A sideInputPeerProgress holds the windowExpiryBound that each task of a stage has published, indexed by state ID and
// then by task.
type sideInputPeerProgress struct {
	mu              sync.Mutex
	taskCount       int
	boundsByStateID map[uint32][]windowExpiryBound
}

// A windowExpiryBound records the window end time up to which a task no longer needs side-input windows.
// previousWindowEnd holds that time as of the start of the current checkpoint interval. Tasks are at most one barrier
// apart, so no older value is needed.
type windowExpiryBound struct {
	checkpointInterval           int
	windowEnd, previousWindowEnd model.Timestamp
}

func newSideInputPeerProgress(tasks int) *sideInputPeerProgress {
	return &sideInputPeerProgress{taskCount: tasks, boundsByStateID: map[uint32][]windowExpiryBound{}}
}

// taskPeers implements [backend.Peers]: it exchanges a task's progress with the other tasks of its stage.
type taskPeers struct {
	sync.Mutex    // synchronizes the task's own goroutines
	stageProgress *sideInputPeerProgress
	taskIndex     int
}

func (p *taskPeers) Passed(cells uint32, interval int, end model.Timestamp) model.Timestamp {
	b := p.stageProgress
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.boundsByStateID[cells]) < b.taskCount {
		b.boundsByStateID[cells] = append(b.boundsByStateID[cells], windowExpiryBound{windowEnd: model.MinTimestamp})
	}
	notes, others := b.boundsByStateID[cells], model.MaxTimestamp
	for i := range notes {
		switch n := &notes[i]; {
		case i == p.taskIndex && n.checkpointInterval < interval:
			*n = windowExpiryBound{interval, end, n.windowEnd}
		case i == p.taskIndex:
			n.windowEnd = end
		case n.checkpointInterval > interval: // the peer is one barrier ahead, and the caller's next checkpoint needs the older windows
			others = min(others, n.previousWindowEnd)
		default:
			others = min(others, n.windowEnd)
		}
	}
	return others
}
