package scheduler

import (
	"sync"

	"github.com/millrace/millrace/model"
)

// This file lets the tasks of a stage share which side-input windows they still need, because only one task saves
// those windows. Workers access the shared progress during steps, so it has its own lock.

// A sideInputPeerProgress holds the progress that each task of a stage has published, by state cell and task.
type sideInputPeerProgress struct {
	mu     sync.Mutex
	tasks  int
	bounds map[uint32][]windowExpiryBound
}

// A windowExpiryBound is the window end up to which a task no longer needs side-input windows. The before field is the
// bound prior to the current checkpoint interval. Tasks are at most one barrier apart, so no older value is needed.
type windowExpiryBound struct {
	interval    int
	end, before model.Timestamp
}

func newSideInputPeerProgress(tasks int) *sideInputPeerProgress {
	return &sideInputPeerProgress{tasks: tasks, bounds: map[uint32][]windowExpiryBound{}}
}

// taskPeers implements [backend.Peers]: it exchanges a task's progress with the other tasks of its stage.
type taskPeers struct {
	sync.Mutex // for the task's own goroutines
	shared     *sideInputPeerProgress
	index      int
}

func (p *taskPeers) Passed(cells uint32, interval int, end model.Timestamp) model.Timestamp {
	b := p.shared
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.bounds[cells]) < b.tasks {
		b.bounds[cells] = append(b.bounds[cells], windowExpiryBound{end: model.MinTimestamp})
	}
	notes, others := b.bounds[cells], model.MaxTimestamp
	for i := range notes {
		switch n := &notes[i]; {
		case i == p.index && n.interval < interval:
			*n = windowExpiryBound{interval, end, n.end}
		case i == p.index:
			n.end = end
		case n.interval > interval: // the peer is one barrier ahead of the caller, and that checkpoint needs the older windows
			others = min(others, n.before)
		default:
			others = min(others, n.end)
		}
	}
	return others
}
