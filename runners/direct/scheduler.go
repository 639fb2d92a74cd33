package direct

import (
	"cmp"
	"container/heap"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/drive"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// A scheduler decides which task is stepped next, and moves the tasks' messages. It prefers
// tasks nearer to the end of the pipeline, so that work under way is finished before more
// is read. mu guards everything in it; tasks are stepped without the lock.
type scheduler struct {
	run  *run
	mu   sync.Mutex
	cond sync.Cond

	ready      readyTasks
	lockstep   []*task // to be stepped when nothing else can be
	seq        uint64
	stepping   int
	open       int // tasks that are not finished
	err        error
	stopping   bool
	draining   bool // with stopping: as if the input had come to its end
	cut        bool // a source was stopped before its end
	cutShort   bool // a source that has an end was stopped before it
	scripted   bool // a scripted source sets the time
	now        model.Timestamp
	until      model.Timestamp // how far a script lets time pass, timer by timer
	timer      drive.Timer
	timerAt    model.Timestamp
	crossing   *crossing // the checkpoint under way
	overfed    int       // tasks that have taken more elements than they have room for
	upstream   map[*stage][]*stage
	downstream map[*stage][]*stage
	behind     map[*stage][]*stage // those downstream, and all that these feed in turn
	joined     map[*stage][]*stage // of each source, the others that it is joined with
}

func newScheduler(r *run) *scheduler {
	s := &scheduler{run: r, now: model.MinTimestamp, until: model.MinTimestamp, timerAt: model.MaxTimestamp}
	s.cond.L = &s.mu
	return s
}

// begin readies the tasks. Before it, there is nothing to fail or to stop.
func (s *scheduler) begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.link()
	for _, st := range s.run.stages {
		for _, t := range st.tasks {
			s.open++
			s.deliver(t) // what the task sent while it was restored
			t.wakeAt, t.progress.watermark = t.NextProcessingTime(), t.Watermark()
			t.settles = t.Waits() // for results that were still to come at the checkpoint
			if t.lockstep {
				s.scripted, s.now = true, 0 // scripts begin at the epoch
			}
			s.enqueue(t)
		}
	}
	if s.run.saves != nil {
		s.time()
		s.wakeDue() // tasks that waited for a processing time at the checkpoint
	}
}

// loop steps tasks with n workers until all are finished or one fails.
func (s *scheduler) loop(n int) error {
	var workers sync.WaitGroup
	for range n {
		workers.Go(s.work)
	}
	workers.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopTimers()
	if s.err == nil && s.cut {
		// The run may also have been cancelled, and have ended before it noticed.
		return cmp.Or(context.Cause(s.run.caller), ErrStopped)
	}
	return s.err
}

// link notes which stages feed which.
func (s *scheduler) link() {
	s.upstream, s.downstream = map[*stage][]*stage{}, map[*stage][]*stage{}
	for _, st := range s.run.stages {
		seen := map[int]bool{}
		for _, tail := range st.Tails {
			if to := s.run.stages[tail.To.ID]; !seen[tail.To.ID] {
				seen[tail.To.ID] = true
				s.downstream[st] = append(s.downstream[st], to)
				s.upstream[to] = append(s.upstream[to], st)
			}
		}
	}
	s.behind = map[*stage][]*stage{}
	for _, st := range slices.Backward(s.run.stages) { // they are in topological order
		seen := map[*stage]bool{}
		for _, d := range s.downstream[st] {
			for _, b := range append([]*stage{d}, s.behind[d]...) {
				if !seen[b] {
					seen[b] = true
					s.behind[st] = append(s.behind[st], b)
				}
			}
		}
	}
	s.linkSources()
}

// work is one worker.
func (s *scheduler) work() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		t := s.next()
		if t == nil {
			return
		}
		s.step(t)
	}
}

// next waits for a task to step. It returns nil when the run is over.
func (s *scheduler) next() *task {
	for {
		switch {
		case s.err != nil || s.open == 0:
			s.cond.Broadcast()
			return nil
		case len(s.ready) > 0:
			return heap.Pop(&s.ready).(readyTask).task
		case s.scripted && s.stepping == 0 && s.now < s.until:
			s.passTime()
			continue
		case len(s.lockstep) > 0 && s.stepping == 0:
			t := s.lockstep[0]
			s.lockstep = s.lockstep[1:]
			return t
		case s.skipAhead():
			continue
		}
		s.cond.Wait()
	}
}

// step steps t, without the lock, and delivers what it sent.
func (s *scheduler) step(t *task) {
	t.state, t.woken, t.settles = running, false, false
	s.stepping++
	messages := s.takeMessages(t)
	err := s.stepAlone(t, messages, s.orders(t))
	t.finished = err == nil && t.Done()
	s.putBack(t)
	if c := s.crossing; err == nil && t.finished && c != nil {
		s.mu.Unlock()
		err = t.finishCrossing(c)
		s.mu.Lock()
	}
	s.deliver(t)
	waits := t.mailbox.len() == 0 && (t.stage.splits == nil || t.resumeAfter > 0 || t.lockstep || t.starved || t.onlySettled)
	if err == nil && !t.finished && (waits || t.Room() == 0) {
		s.mu.Unlock()
		t.Flush()
		s.mu.Lock()
		s.deliver(t)
	}
	s.keepPace(t)
	s.stepping--
	t.state = idle
	t.snapshot(err == nil)
	switch {
	case err != nil:
		s.failLocked(err)
		return
	case t.finished:
		s.open--
		s.cut = s.cut || t.cut
		s.cutShort = s.cutShort || t.cut && t.stage.bounded()
		if s.open == 0 {
			s.cond.Broadcast()
		}
	}
	s.keepTime(t)
	s.rest(t)
	s.notePaging(t)
	s.passed(t)
	s.orderEnding(t)
	s.noteHeld(t)
	s.noteRoom(t)
	s.enqueue(t)
	s.feed(t)
	if s.stepping == 0 && len(s.lockstep) > 0 {
		s.cond.Signal()
	}
}

// stepAlone steps t without the lock. If user code ends the worker's goroutine, it ends the run.
func (s *scheduler) stepAlone(t *task, messages []engine.Message, o orders) error {
	s.mu.Unlock()
	returned, begun := false, time.Now()
	defer func() {
		took := time.Since(begun)
		s.mu.Lock()
		t.stage.busy += took
		if !returned {
			s.stepping--
			s.failLocked(t.Exited())
		}
	}()
	err := t.step(messages, o)
	returned = true
	return err
}

// takeMessages takes the messages for one step out of t's mailbox.
func (s *scheduler) takeMessages(t *task) []engine.Message {
	n := min(t.mailbox.len(), s.run.host.Limits.Messages)
	if n == 0 || s.waits(t) || s.declines(t) || s.onlySaves(t) {
		return nil
	}
	s.noteFed(t)
	limit := s.run.host.Limits.Mailbox
	wasFull := t.mailbox.len() >= limit
	t.taken = t.mailbox.take(t.taken[:0], n)
	if wasFull && t.mailbox.len() < limit {
		if t.stage.full--; t.stage.full == 0 {
			for _, up := range s.upstream[t.stage] {
				for _, u := range up.tasks {
					s.enqueue(u)
				}
			}
		}
	}
	return t.taken
}

// deliver moves t's outbox to the mailboxes.
func (s *scheduler) deliver(t *task) {
	for _, e := range t.Outbox() {
		to := s.run.stages[e.Stage].tasks[e.Task]
		t.stage.sent[e.Stage] += int64(e.Message.Rows)
		t.work.caused += float64(e.Message.Rows) * to.stage.pace.cost
		to.mailbox.put(e.Message)
		if to.mailbox.len() == s.run.host.Limits.Mailbox {
			to.stage.full++
		}
		s.enqueue(to)
	}
}

// enqueue makes t ready if it has something to do, and room for its output. To save its cells, it needs none.
func (s *scheduler) enqueue(t *task) {
	if t.state != idle || t.finished || !s.hasWork(t) {
		return
	}
	if (!t.saving || t.saved) && s.blocked(t) {
		return
	}
	t.state = queued
	if t.lockstep && !s.stopping {
		s.lockstep = append(s.lockstep, t)
	} else {
		s.seq++
		heap.Push(&s.ready, readyTask{t, s.seq})
	}
	s.cond.Signal()
}

func (s *scheduler) hasWork(t *task) bool {
	if s.waits(t) {
		return t.toCross != 0 || t.saving
	}
	due := t.wakeAt <= s.now && !t.sated && !s.waitsToRead(t)
	return t.settles || t.mailbox.len() > 0 && !s.declines(t) || s.reads(t) || due || t.toCross != 0 || t.saving
}

// reads reports whether t is a source's task that may have something to read.
func (s *scheduler) reads(t *task) bool {
	return t.stage.splits != nil && (!t.parked || s.stopping) && !s.waitsToRead(t)
}

// fail ends the run with err.
func (s *scheduler) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failLocked(err)
}

func (s *scheduler) failLocked(err error) {
	if s.err == nil && s.open > 0 {
		if cause := context.Cause(s.run.ctx); cause != nil {
			err = cause // the run was cancelled, and user code failed because of that
		}
		s.err = err
		s.run.cancel(err)
	}
	s.cond.Broadcast()
}

// stop makes the sources stop reading.
func (s *scheduler) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopping = true
	for _, st := range s.run.stages {
		for _, t := range st.tasks {
			if t.stage.splits != nil {
				s.enqueue(t)
			}
		}
	}
}

// readyTasks is a heap of the tasks that can be stepped. Tasks of later stages come first,
// and sources last. Among those of one stage, or of all sources, the task that waited
// longest comes first.
type readyTasks []readyTask

type readyTask struct {
	*task
	seq uint64
}

func (r readyTasks) Len() int { return len(r) }
func (r readyTasks) Less(i, j int) bool {
	if a, b := r[i].stage.rank, r[j].stage.rank; a != b {
		return a > b
	}
	return r[i].seq < r[j].seq
}
func (r readyTasks) Swap(i, j int) { r[i], r[j] = r[j], r[i] }
func (r *readyTasks) Push(x any)   { *r = append(*r, x.(readyTask)) }
func (r *readyTasks) Pop() any {
	old := *r
	last := old[len(old)-1]
	old[len(old)-1] = readyTask{}
	*r = old[:len(old)-1]
	return last
}
