package direct

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/drive"
	"github.com/millrace/millrace/internal/engine"
)

// This file decides how much a task does in one step, and how much may wait for it. Both
// are bounded by time. A checkpoint or a stop waits for each step under way, and for all
// messages in the mailboxes. Slow user code must not delay it for long.
//
// The scheduler measures the time that a row costs each stage. A batch has at most as many
// rows as a stage can process in a part of stepTime. A source reads in one step as many
// elements as take stepTime. A task that has taken messages for that long goes on in
// another step.
//
// One element cannot be divided. Nor can one watermark: all windows that it closes fire in
// one step.
//
// If a task waits for calls of a service and takes nothing meanwhile, that time counts, too (sated.go).
//
// In a simulation and under a script nothing is measured, since each run must do the same.

const (
	// stepTime is about how long a step takes.
	stepTime = 10 * time.Millisecond
	// stepBatches is how many full batches a task can process in that time.
	stepBatches = 4
	// watermarkAge is how long a source reads a batch at most before it sends its watermark.
	watermarkAge = 200 * time.Millisecond
	// firstRoom is how many rows a batch may have before anything is measured, and
	// firstElements is how many elements a source reads in a step then.
	firstRoom     = 16
	firstElements = 16
)

const (
	// batchSize is how many records travel together: enough that the cost of a
	// message vanishes, few enough that a batch stays in the cache.
	batchSize = 1024
	// mailboxLimit is how many messages a mailbox holds before it stops the tasks that fill
	// it. The messages of one step may go over it.
	mailboxLimit = 16
	// stepMessages is how many messages a task takes in one step.
	stepMessages = 8
	// saveCells is how many cells a task saves in one step.
	saveCells = 2048
)

// hostOf returns the driver in ctx, or the machine.
func hostOf(ctx context.Context) drive.Host {
	return drive.HostOf(ctx, drive.Limits{Batch: batchSize, Mailbox: mailboxLimit, Messages: stepMessages, Cells: saveCells})
}

// A pace is what a row costs a stage: the time that it takes there, and the time that it
// causes in later stages. All but room belongs to the scheduler.
type pace struct {
	rows, time float64 // of past steps; older ones weigh less
	cost       float64 // of a row, in nanoseconds
	// room is how many rows a batch may have. Tasks that send batches read it in their steps.
	room atomic.Int64
}

func (p *pace) begin() {
	p.cost = float64(stepTime) / stepBatches / firstRoom
	p.room.Store(firstRoom)
}

// note adds a step that processed rows in time nanoseconds.
func (p *pace) note(rows int64, time float64) {
	const kept = 7.0 / 8
	p.rows = p.rows*kept + float64(rows)
	p.time = p.time*kept + time
	p.cost = max(p.time/p.rows, 1)
	p.room.Store(max(1, int64(float64(stepTime)/stepBatches/p.cost)))
}

// elements returns how many elements a source may read in a step.
func (p *pace) elements() int {
	if p.rows == 0 {
		return firstElements
	}
	return max(1, int(float64(stepTime)/p.cost))
}

// work is what was measured in a step.
type work struct {
	rows   int64         // taken or read
	time   time.Duration // that the rows took
	caused float64       // nanoseconds that other stages will need for the rows sent
	pause  time.Duration // that the checkpoint took
	left   int           // messages that the step did not get to
	// When the reader handed over its first element, the first barrier came in, and the crossing began.
	emitting, aligning, crossing time.Time
}

// observe notes when an event of a step happened.
func (t *task) observe(e engine.Event) {
	now := time.Now()
	switch e {
	case engine.Emitting:
		t.work.emitting = now
	case engine.Aligning:
		t.work.aligning = now
	case engine.Crossing:
		t.work.crossing = now
		if !t.work.aligning.IsZero() {
			raise(&t.alignment, now.Sub(t.work.aligning))
			t.work.aligning = time.Time{}
		}
	case engine.Crossed:
		t.work.pause += now.Sub(t.work.crossing)
	}
}

// receive takes messages until they have taken a step's time.
func (t *task) receive(messages []engine.Message) error {
	if len(messages) == 0 {
		return nil
	}
	begun, paused := time.Now(), t.work.pause
	for i, m := range messages {
		t.arrivals.take(m)
		if err := t.Receive(m); err != nil {
			return err
		}
		t.work.rows += int64(m.Rows)
		t.work.time = time.Since(begun) - (t.work.pause - paused)
		if t.paced && t.work.time >= stepTime || t.Room() == 0 {
			t.work.left = len(messages) - 1 - i
			break
		}
	}
	return nil
}

// poll reads up to limit elements. It measures from the first element on: before that, a
// reader may have waited for a disk or a server, however few elements it was asked for.
func (t *task) poll(limit int) error {
	t.work.emitting = time.Time{}
	before := t.ReadCount()
	batch := t.stage.batch
	if !t.stage.bounded() { // so that the watermark is as new as it can be
		batch = limit
	}
	status, err := t.readWithRoom(limit, batch)
	t.resumeAfter = status.ResumeAfter
	t.exhausted = status.Done
	if n := t.ReadCount() - before; n > 0 {
		t.work.rows += n
		t.work.time += time.Since(t.work.emitting)
	}
	switch now := time.Now(); {
	case t.said.IsZero():
		t.said = now
	case err == nil && t.paced && now.Sub(t.said) >= watermarkAge:
		t.said = now
		err = t.SendWatermark()
	}
	return err
}

// saveFor saves some of the task's cells. It takes about as long as the task's rows took,
// so that the checkpoint makes progress beside them.
func (t *task) saveFor(cells int) error {
	begun := time.Now()
	defer func() { t.work.pause += time.Since(begun) }()
	for {
		err := t.saveSome(cells)
		if err != nil || t.saved || !t.paced || time.Since(begun) >= min(t.work.time, stepTime) {
			return err
		}
	}
}

// keepPace updates the pace of t's stage with what the last step measured.
func (s *scheduler) keepPace(t *task) {
	raise(&t.pause, t.work.pause)
	if t.paced && t.work.rows > 0 {
		t.stage.pace.note(t.work.rows, float64(t.work.time+t.rested)+t.work.caused)
		t.rested = 0
	}
	t.work = work{aligning: t.work.aligning}
}

// putBack returns to t's mailbox the messages that the step did not get to.
func (s *scheduler) putBack(t *task) {
	if t.work.left == 0 {
		return
	}
	limit, was := s.run.host.Limits.Mailbox, t.mailbox.len()
	t.mailbox.putBack(t.taken[len(t.taken)-t.work.left:])
	if was < limit && t.mailbox.len() >= limit {
		t.stage.full++
	}
}

// elements returns how many elements t, a source's task, may read in a step.
func (s *scheduler) elements(t *task) int {
	if !t.paced {
		return t.stage.batch
	}
	n := min(t.stage.batch, t.stage.pace.elements())
	if t.march.slowed {
		return max(1, n/slowness)
	}
	return n
}

// paced reports whether r's steps are bounded by time.
func (r *run) paced() bool { return r.host.Driver == nil && !r.scripted() }

// scripted reports whether a script says what time it is.
func (r *run) scripted() bool {
	for _, s := range r.stages {
		if spec, ok := s.Head.Spec.(engine.SourceSpec); ok && spec.Lockstep() {
			return true
		}
	}
	return false
}

// raise sets v to d if d is greater.
func raise(v *atomic.Int64, d time.Duration) { v.Store(max(v.Load(), int64(d))) }
