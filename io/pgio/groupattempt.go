package pgio

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// maxQueuedChanges is the number of unread changes of a member at which the group stops reading.
const maxQueuedChanges = 8 * maxBatchRows

// A groupAttempt passes changes from the goroutine that reads a group's slot (groupstream.go) to the readers of its
// members, during one attempt of a job.
//
// Invariant: one call of publish hands input to all members. What they have received therefore always ends at the same
// point of the stream.
type groupAttempt struct {
	sources   []*memberSource
	resumable bool
	// slot is the capture of the shared slot, once its name is known.
	slot atomic.Pointer[capture]
	// backlogMarks counts the requests to mark the backlog.
	backlogMarks atomic.Int64
	// wakeStream has an element when the stream has work.
	wakeStream chan struct{}

	mu      sync.Mutex
	changed sync.Cond // signalled when publish may be able to continue
	queues  []memberQueue
	opened  int // members that have joined or stayed outside
	// betweenTransactions is set if the published input adds up to one commit of the database.
	betweenTransactions bool
	// awaitsHold is set after a hold has failed. The stream then waits between two transactions, or a checkpoint could
	// miss every gap in a series of large transactions.
	awaitsHold bool
	err        error  // ends all reading
	stopStream func() // nil until the stream has started
	stopped    bool
}

// A memberQueue holds the input that a member has yet to read.
type memberQueue struct {
	joined, held bool
	changes      []timedChange
	state        memberState // after the changes
	wake         func()
}

type timedChange struct {
	textChange
	at model.Timestamp
}

// A memberState is what a member's reader reports.
type memberState struct {
	position memberPosition
	progress source.Progress
	// endSeenAt is when the stream was last known to be at its end. It is zero while the member is not caught up.
	endSeenAt time.Time
	// backlogRead is the number of the last request whose backlog has been published.
	backlogRead int
}

func newGroupAttempt(sources []*memberSource, resumable bool) *groupAttempt {
	a := &groupAttempt{sources: sources, resumable: resumable, betweenTransactions: true}
	a.queues = make([]memberQueue, len(sources))
	a.wakeStream = make(chan struct{}, 1)
	a.changed.L = &a.mu
	return a
}

// expectSnapshot records that a table has no rows yet, although the database may have some.
func (a *groupAttempt) expectSnapshot() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.betweenTransactions = false
}

// join returns the reader of a member that uses the shared slot.
func (a *groupAttempt) join(ctx context.Context, index int, p memberPosition) *memberReader {
	a.mu.Lock()
	defer a.mu.Unlock()
	q := &a.queues[index]
	q.joined = true
	q.state.position = p
	a.countOpened(ctx)
	return &memberReader{attempt: a, index: index, state: q.state}
}

// stayOutside records that a member uses a slot of its own.
func (a *groupAttempt) stayOutside(ctx context.Context) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.countOpened(ctx)
}

// countOpened starts the stream once it is known which members use it.
func (a *groupAttempt) countOpened(ctx context.Context) {
	a.opened++
	if a.opened != len(a.sources) {
		return
	}
	s := &groupStream{attempt: a}
	for i, q := range a.queues {
		if q.joined {
			s.tables = append(s.tables, &groupTable{memberSource: a.sources[i], state: q.state})
		}
	}
	if s.tables == nil {
		return
	}

	// The stream outlives a cancelled job until stop, so that it can confirm the last checkpoint and clean up.
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	running.Go(func() { a.fail(s.run(ctx)) })
	a.stopStream = func() {
		cancel()
		running.Wait()
	}
}

func (a *groupAttempt) fail(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.err = err
}

func (a *groupAttempt) stop() {
	a.mu.Lock()
	a.stopped = true
	stopStream := a.stopStream
	a.changed.Broadcast()
	a.mu.Unlock()
	if stopStream != nil {
		stopStream()
	}
}

func (a *groupAttempt) setWake(index int, wake func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.queues[index].wake = wake
}

func (a *groupAttempt) hold(index int) (betweenTransactions bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.queues[index].held = true
	a.awaitsHold = !a.betweenTransactions
	return a.betweenTransactions
}

func (a *groupAttempt) release(index int) (emittedAll bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	q := &a.queues[index]
	emittedAll = !q.held || len(q.changes) == 0
	q.held = false
	a.changed.Signal()
	return emittedAll
}

// take returns the unread input of a member, and gives its queue the empty slice.
func (a *groupAttempt) take(index int, empty []timedChange) ([]timedChange, memberState, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	q := &a.queues[index]
	changes := q.changes
	q.changes = empty
	if len(changes) >= maxQueuedChanges {
		a.changed.Signal()
	}
	return changes, q.state, a.err
}

// publish moves the pending changes and the state of each table to its queue. It does nothing once the attempt has
// stopped.
func (a *groupAttempt) publish(tables []*groupTable, betweenTransactions bool) {
	a.mu.Lock()
	for a.mustWait() && !a.stopped {
		a.changed.Wait()
	}
	a.betweenTransactions = betweenTransactions
	var wakes []func()
	for _, t := range tables {
		q := &a.queues[t.index]
		if q.wake != nil && len(q.changes) == 0 && len(t.pending) > 0 {
			wakes = append(wakes, q.wake)
		}
		if !a.stopped {
			q.changes = append(q.changes, t.pending...)
			q.state = t.state
		}
		clear(t.pending)
		t.pending = t.pending[:0]
	}
	a.mu.Unlock()

	// The scheduler's lock must not be taken while the group's is held.
	for _, wake := range wakes {
		wake()
	}
}

func (a *groupAttempt) mustWait() bool {
	blocks := func(q memberQueue) bool { return q.held || len(q.changes) >= maxQueuedChanges }
	return a.awaitsHold && a.betweenTransactions || slices.ContainsFunc(a.queues, blocks)
}

// requestBacklogMark asks the stream to mark the backlog, and returns the number of the request.
func (a *groupAttempt) requestBacklogMark() int {
	defer a.wake()
	return int(a.backlogMarks.Add(1))
}

// wake ends the stream's wait for changes.
func (a *groupAttempt) wake() {
	select {
	case a.wakeStream <- struct{}{}:
	default:
	}
}

// acknowledge confirms a checkpointed position. Before the stream has started, a later checkpoint does that instead.
func (a *groupAttempt) acknowledge(ctx context.Context, p memberPosition) error {
	slot := a.slot.Load()
	if slot == nil || !a.resumable || p.SharedSlot != slot.Slot {
		return nil
	}
	return slot.Acknowledge(ctx, []source.Split{p.position.toSplit()})
}
