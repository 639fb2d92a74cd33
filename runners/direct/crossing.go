package direct

import (
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/cells"
)

// This file takes a checkpoint's barrier through the tasks. The barrier enters at the
// sources as soon as their tasks can be stepped, whether or not there is room behind them.
// A source's tasks read on only after all of them have crossed it. Otherwise a task that
// has crossed could give a split to one that has not. Behind the sources, messages carry
// the barrier, and the core holds back what overtakes it.
//
// A task that has crossed saves its cells bit by bit, between its other work.

// A crossing is a checkpoint on its way through the tasks. It belongs to the scheduler.
type crossing struct {
	id       uint64
	begun    time.Time
	left     int // tasks that have not crossed and saved their cells yet
	parts    map[*task]*part
	sources  map[*stage]int    // how many of each source's tasks have not crossed
	unread   map[*stage]unread // splits that no task reads
	complete chan struct{}
}

// A part is a task's part of a checkpoint.
type part struct {
	*engine.Snapshot
	changes cells.Changes
}

const allCells = 1 << 62 // a budget for all cells at once

// cross starts checkpoint id. It takes the part of each finished task at once. It returns
// nil if there is nothing left to checkpoint.
func (s *scheduler) cross(id uint64) *crossing {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil || s.open == 0 {
		return nil
	}
	c := &crossing{
		id: id, begun: s.run.host.Now(), parts: map[*task]*part{}, sources: map[*stage]int{},
		unread: map[*stage]unread{}, complete: make(chan struct{}),
	}
	s.crossing = c
	for _, st := range s.run.stages {
		c.left += len(st.tasks)
		for _, t := range st.tasks {
			if st.splits != nil && (t.state == running || !t.finished) {
				t.toCross = id
				c.sources[st]++
			}
		}
	}
	s.wakeCrowded()
	for _, st := range s.run.stages {
		for _, t := range st.tasks {
			switch {
			case t.state == running: // it takes its part at the end of its step
			case t.finished:
				if err := t.captureFinished(id); err != nil {
					s.failLocked(err)
					return nil
				}
				s.passed(t)
			default:
				s.orderEnding(t)
				s.enqueue(t)
			}
		}
		if st.splits != nil && c.sources[st] == 0 {
			c.unread[st] = st.splits.unread()
		}
	}
	return c
}

// captureFinished makes a finished task, which no barrier reaches any more, part of checkpoint id.
func (t *task) captureFinished(id uint64) error {
	if err := t.Capture(id); err != nil {
		return err
	}
	t.part = &part{Snapshot: t.Snapshot()}
	t.part.Prepared = append(t.prepared, t.part.Prepared...)
	t.prepared = nil
	return t.saveSome(allCells)
}

// finishCrossing completes the part of a task that has just finished, in a step, in the
// checkpoint under way.
func (t *task) finishCrossing(c *crossing) error {
	switch {
	case c == nil || t.store == nil:
		return nil
	case t.part != nil && !t.saved:
		return t.saveSome(allCells)
	case t.part == nil && !t.crossed:
		return t.captureFinished(c.id)
	}
	return nil
}

// saveSome saves some of the task's cells, in a step.
func (t *task) saveSome(budget int) error {
	done, err := t.store.Save(budget)
	if err != nil {
		return err
	}
	t.saved = done
	if done {
		t.part.changes = t.store.Changes()
	}
	return nil
}

// crossStep does a checkpoint's work in a step of t, after t's messages and before t reads.
func (t *task) crossStep(o orders) error {
	if t.store == nil || o.barrier == 0 && t.part == nil && !t.HasSnapshot() {
		return nil
	}
	if o.barrier != 0 && !t.Done() { // else finishCrossing does it
		if err := t.Barrier(o.barrier); err != nil {
			return err
		}
	}
	if snap := t.Snapshot(); snap != nil {
		t.part = &part{Snapshot: snap}
		t.frozen = snap.Barrier
	}
	if t.part != nil && !t.saved {
		return t.saveFor(o.cells)
	}
	return nil
}

// passed notes, after a step of t, how far the checkpoint is.
func (s *scheduler) passed(t *task) {
	c := s.crossing
	if c == nil || t.part == nil {
		return
	}
	if !t.crossed {
		t.crossed, t.saving = true, true
		ordered := t.toCross != 0
		t.toCross = 0
		if ordered && t.stage.splits != nil {
			s.sourceCrossed(t.stage)
		}
	}
	if !t.saved || !t.saving {
		return
	}
	t.saving = false
	c.parts[t] = t.part
	t.part, t.saved = nil, false
	if c.left--; c.left == 0 {
		s.crossing = nil
		for _, st := range s.run.stages {
			for _, t := range st.tasks {
				t.crossed = false
			}
		}
		for _, st := range s.run.stages {
			for _, t := range st.tasks {
				s.enqueue(t)
			}
		}
		close(c.complete)
	}
}

// awaits lists the stages that c waits for, and how many of their tasks are not through.
func (s *scheduler) awaits(c *crossing) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []string
	for _, st := range s.run.stages {
		left, inStep, saving := 0, 0, 0
		for _, t := range st.tasks {
			switch {
			case c.parts[t] != nil:
				continue
			case t.state == running:
				inStep++
			case t.saving:
				saving++
			}
			left++
		}
		if left == 0 {
			continue
		}
		text := fmt.Sprintf("%s: %d of %d tasks", st.name(), left, len(st.tasks))
		if inStep > 0 {
			text += fmt.Sprintf(", %d in a step", inStep)
		}
		if saving > 0 {
			text += fmt.Sprintf(", %d saving state", saving)
		}
		list = append(list, text)
	}
	return strings.Join(list, "; ")
}

// name lists the transforms of s: its head and those that are fused behind it.
func (s *stage) name() string { return strings.Join(s.transforms(), " > ") }

func (s *stage) transforms() []string {
	names := []string{s.Head.Name}
	for _, n := range s.Body {
		names = append(names, n.Name)
	}
	return names
}

// sourceCrossed notes that one more task of a source has crossed. After the last one, it
// notes which splits nobody reads, and all tasks of the source read on.
func (s *scheduler) sourceCrossed(st *stage) {
	c := s.crossing
	if c.sources[st]--; c.sources[st] > 0 {
		return
	}
	c.unread[st] = st.splits.unread()
	for _, t := range st.tasks {
		s.enqueue(t)
	}
}

// orderEnding orders t to cross if its input has ended and only results of calls are still to come. All that
// feed it are finished, so no message brings it the barrier.
func (s *scheduler) orderEnding(t *task) {
	if s.crossing != nil && !t.crossed && t.stage.splits == nil && t.Ending() {
		t.toCross = s.crossing.id
	}
}

// waitsToRead reports whether t, a source's task, must wait until the source's other tasks
// have crossed, or until it has room for more elements.
func (s *scheduler) waitsToRead(t *task) bool {
	return t.stage.splits != nil && t.sated || s.crossing != nil && t.crossed && s.crossing.sources[t.stage] > 0
}

// blocked reports whether the stages behind t have no room for what t makes. A barrier
// always has room. What a stage holds back behind a barrier only blocks tasks that have
// sent theirs.
func (s *scheduler) blocked(t *task) bool {
	for _, d := range s.downstream[t.stage] {
		if d.full > 0 && t.toCross == 0 || t.crossed && d.holding > 0 {
			return true
		}
	}
	return s.feedsOverfed(t)
}

// onlySaves reports whether a step of t may do nothing but save its cells, since the stages behind it have no room.
// They may have none until the checkpoint is durable, so it cannot wait for them. Only results of calls still come out.
func (s *scheduler) onlySaves(t *task) bool { return t.saving && s.blocked(t) }

// noteHeld notes, after a step of t, whether it holds back as much as it may.
func (s *scheduler) noteHeld(t *task) {
	full := t.Held() >= s.run.host.Limits.Mailbox
	if full == t.holding {
		return
	}
	t.holding = full
	if full {
		t.stage.holding++
		return
	}
	if t.stage.holding--; t.stage.holding == 0 {
		for _, up := range s.upstream[t.stage] {
			for _, u := range up.tasks {
				s.enqueue(u)
			}
		}
	}
}
