package direct

import (
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// orders tell a task what to do in a step.
type orders struct {
	now      model.Timestamp
	ahead    time.Duration // how far processing time is ahead of the wall clock
	read     bool
	saves    bool // only; its output has no room
	stopping bool
	draining bool   // as if the input had come to its end
	barrier  uint64 // to cross, of a task that gets none by messages: a source's, or one that is ending; 0 is none
	cells    int    // to save at a time
	elements int    // to read at most
}

func (s *scheduler) orders(t *task) orders {
	now, saves := s.time(), s.onlySaves(t)
	reads := t.toCross == 0 && !saves && (s.reads(t) || t.stage.splits != nil && t.wakeAt <= now && !s.waitsToRead(t))
	t.march.slowed = reads && s.ahead(t)
	return orders{
		now: now, saves: saves, ahead: s.run.cfg.clock.Ahead(), stopping: s.stopping, draining: s.draining, barrier: t.toCross, cells: s.run.host.Limits.Cells, elements: s.elements(t),
		read: reads,
	}
}

// step does one step of the task's work. It runs without the scheduler's lock.
func (t *task) step(messages []engine.Message, o orders) error {
	t.settle()
	t.onlySettled = t.stage.splits != nil && !o.read && o.barrier == 0
	t.SetAhead(o.ahead)
	if !o.saves { // timers would emit, also on the way to a barrier
		if err := t.AdvanceProcessingTime(o.now); err != nil {
			return err
		}
	}
	if err := t.receive(messages); err != nil {
		return err
	}
	if err := t.Settle(); err != nil {
		return err
	}
	if err := t.crossStep(o); err != nil {
		return err
	}
	if o.read {
		read := t.read
		if o.draining {
			read = func(orders) error { return t.endInput() }
		}
		if err := read(o); err != nil {
			return err
		}
		var err error
		if t.measured, err = t.Task.Progress(); err != nil {
			return err
		}
	}
	if !t.Done() {
		return nil
	}
	var err error
	t.prepared, err = t.Prepare()
	return err
}

// read reads from the task's splits, or takes new ones after it has read those.
func (t *task) read(o orders) error {
	sp := t.stage.splits
	if t.Aligns() {
		t.SetBehind(sp.behindOf(t.index))
		defer func() { sp.noteBehind(t.index, t.Behind()) }()
	}
	switch {
	case o.stopping:
		t.cut = t.Readers() > 0 || sp.more(t.index) || sp.growing != nil
		return t.EndSource(t.cut)
	case t.Readers() == 0 || sp.arrived(t.index):
		if taken, err := t.take(); !taken || err != nil {
			return err
		}
	default:
		t.SetFloor(sp.currentFloor(t.index))
	}
	limit := o.elements
	if t.looks {
		limit = min(limit, lookElements)
	}
	if err := t.poll(limit); err != nil {
		return err
	}
	if t.looks && !t.exhausted {
		if readsOn, err := sp.looked(t); !readsOn || err != nil {
			return err
		}
	}
	return sp.share(t, t.exhausted)
}

// take gives the task more splits to read. If there are none, the task waits for some, or ends.
func (t *task) take() (taken bool, err error) {
	sp := t.stage.splits
	next := sp.take(t.index)
	t.starved, t.looks = next.wait, next.look
	switch {
	case next.wait && sp.growing != nil:
		t.SetFloor(next.floor)
		return false, t.SendWatermark() // which says that the task is idle, and holds no other back
	case next.wait:
		return false, nil
	case len(next.splits) == 0:
		return false, t.EndSource(false)
	}
	apart := len(t.stage.tasks) > 1 && t.takes < spacedTakes
	if apart {
		t.takes++
		t.besideReaders[0] = newSpacing()
	}
	for _, s := range next.splits {
		if err := t.AddSplit(s, next.again); err != nil {
			return false, err
		}
	}
	if apart {
		t.besideReaders[1] = newSpacing()
	}
	t.SetFloor(next.floor)
	return true, nil
}

// time returns the processing time.
func (s *scheduler) time() model.Timestamp {
	if !s.scripted {
		s.now = s.run.cfg.clock.Now()
	}
	return s.now
}

// keepTime notes, after a step of t, when t must be woken, and how far a script lets time
// pass.
func (s *scheduler) keepTime(t *task) {
	if now, ok := t.Now(); ok {
		s.until = max(s.until, now)
	}
	t.wakeAt = model.MaxTimestamp
	if !t.onlySettled { // else it waits as before
		t.hungry = t.starved
		t.parked = t.hungry && !t.stage.splits.fed(t.index)
	}
	if t.finished {
		return
	}
	t.wakeAt = t.NextProcessingTime()
	if t.resumeAfter > 0 {
		t.parked = !t.stage.splits.arrived(t.index) && !t.woken
		if s.scripted || t.wakeAt > s.now.Add(t.resumeAfter) { // else the clock wakes it
			s.parkFor(t, t.resumeAfter)
		}
		t.resumeAfter = 0
	}
	if t.wakeAt < s.timerAt && !s.scripted {
		s.setTimer(t.wakeAt)
	}
}

// passTime moves scripted time to the next timer, or to where the script says, if that is
// earlier. The tasks have done everything that earlier timers caused.
func (s *scheduler) passTime() {
	next := s.until
	for _, st := range s.run.stages {
		for _, t := range st.tasks {
			if t.wakeAt > s.now {
				next = min(next, t.wakeAt)
			}
		}
	}
	s.now = next
	s.wakeDue()
}

// parkFor leaves a source's task alone for d of real time.
func (s *scheduler) parkFor(t *task, d time.Duration) {
	if t.timer != nil {
		t.timer.Stop()
	}
	t.timer = s.run.host.AfterFunc(d, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		t.parked = false
		s.enqueue(t)
	})
}

// wake readies a source's task before its time, since a reader has elements again.
func (s *scheduler) wake(t *task) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t.woken = true
	if !t.hungry {
		t.parked = false
		s.enqueue(t)
	}
}

// settle readies a task that has waited for results.
func (s *scheduler) settle(t *task) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t.settles = true
	s.enqueue(t)
}

// stopTimers stops the timers when no task is left to be woken.
func (s *scheduler) stopTimers() {
	if s.timer != nil {
		s.timer.Stop()
	}
	for _, st := range s.run.stages {
		for _, t := range st.tasks {
			if t.timer != nil {
				t.timer.Stop()
			}
		}
	}
}

// setTimer wakes the tasks that are due at processing time at. A timer does not notice that the clock is set
// forward, or that the machine sleeps, so the clock is looked at in between.
func (s *scheduler) setTimer(at model.Timestamp) {
	s.timerAt = at
	d := min(max(0, at.Sub(s.run.cfg.clock.Now())), s.run.host.LookEvery())
	if s.timer != nil {
		s.timer.Stop()
	}
	s.timer = s.run.host.AfterFunc(d, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.err != nil || s.open == 0 {
			return
		}
		s.timerAt = model.MaxTimestamp
		s.time()
		s.wakeDue()
	})
}

// wakeDue readies the tasks whose time has come, and sets the timer for the next.
func (s *scheduler) wakeDue() {
	next := model.MaxTimestamp
	for _, st := range s.run.stages {
		for _, t := range st.tasks {
			if t.wakeAt <= s.now {
				s.enqueue(t)
			} else {
				next = min(next, t.wakeAt)
			}
		}
	}
	if !s.scripted && next < s.timerAt {
		s.setTimer(next)
	}
}

// taskProgress is what the report shows of a source task.
type taskProgress struct {
	source.Progress
	watermark model.Timestamp
	awaits    bool                   // it has no split until its source gets more
	splits    []engine.SplitProgress // that it reads
}

type nodeCounts struct {
	node   *model.Node
	counts engine.Counts
}

// snapshot keeps the task's counts for the report. If its step was sound, it also keeps how
// far its readers are.
func (t *task) snapshot(sound bool) {
	t.counts = t.counts[:0]
	t.Counts(func(n *model.Node, c engine.Counts) { t.counts = append(t.counts, nodeCounts{n, c}) })
	watermark := t.Watermark()
	t.march.note(t.progress.watermark, watermark)
	t.progress.watermark = watermark
	t.progress.awaits = t.starved && t.stage.splits.growing != nil
	if t.stage.splits != nil && sound {
		t.progress.Progress = t.measured
		t.progress.splits = t.AppendSplits(t.progress.splits[:0])
	}
}
