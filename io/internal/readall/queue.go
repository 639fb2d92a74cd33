package readall

import (
	"errors"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/internal/buckets"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
)

// A namedFile is a file in a queue. Checkpoints contain it.
type namedFile struct {
	Name string
	// Timestamp is that of the name. Rows without an event time inherit it.
	Timestamp model.Timestamp
	// Position is a position of package filesource. It is empty before the first chunk.
	Position []byte
	// Rows counts the rows before Position. It is 0 if an earlier release has stored the position.
	Rows int64
}

// rowsBeforePosition returns Rows, or [files.UnknownRows] if the position may lack its count.
func (f namedFile) rowsBeforePosition() int64 {
	if len(f.Position) > 0 && f.Rows == 0 {
		return files.UnknownRows
	}
	return f.Rows
}

// String returns the name without the options of a bucket, which may have secrets.
func (f namedFile) String() string {
	if u, ok := buckets.Parse(f.Name); ok {
		return u.String()
	}
	return f.Name
}

// path returns a path that a source does not take for standard input.
func (f namedFile) path() string {
	if f.Name == "-" {
		return "./-"
	}
	return f.Name
}

func (f namedFile) split() source.Split { return source.Split{ID: f.String(), Position: f.Position} }

// A queueRange has the numbers [First, End) of the files in a queue. Checkpoints contain it.
type queueRange struct {
	First, End int64
	// FinalChunks counts the calls of the timer afterInput.
	FinalChunks int64
}

// queueCells are the state of one queue. All its timers hold the watermark.
type queueCells struct {
	bounds state.Value[queueRange]
	files  state.Map[int64, namedFile]
	// holds has the number of a file at its watermark hold, unless a later file holds the watermark at least as far back.
	holds state.OrderedList[int64]
	// nextChunk reads while the input lasts. On most runners, only event-time timers fire after that, so afterInput
	// continues at times just before the end of the global window.
	nextChunk  state.ProcessingTimer
	afterInput state.EventTimer
	// horizon is later than every afterInput, which the engine would otherwise take for an endless loop.
	horizon state.EventTimer
}

const afterInputName = "after input"

func newQueueCells() queueCells {
	return queueCells{
		bounds:     state.NewValue[queueRange]("bounds"),
		files:      state.NewMap[int64, namedFile]("files"),
		holds:      state.NewOrderedList[int64]("holds"),
		nextChunk:  state.NewProcessingTimer("next chunk"),
		afterInput: state.NewEventTimer(afterInputName),
		horizon:    state.NewEventTimer("horizon"),
	}
}

func (c queueCells) list() []state.Cell {
	return []state.Cell{c.bounds, c.files, c.holds, c.nextChunk, c.afterInput, c.horizon}
}

const (
	// maxOpenFiles limits the read buffers of a task, and lets small files pass a large one.
	maxOpenFiles = 2
	// retryDelay is how long a queue waits for backpressure to end, or for another queue to close its file.
	retryDelay = 20 * time.Millisecond
	// finalPeriod is the range of afterInput for each queue. The ranges are disjoint, so the queues finish one by one.
	finalPeriod = 24 * time.Hour
)

// queues runs the queues of one task. Its methods act on the queue of the current callback.
type queues struct {
	queueCells
	op      *engine.Op
	scope   state.Scope
	open    opener
	readers map[int]*fileReader // by queue, for its first file

	// emitFailed is nil without the option files.FailedFiles.
	emitFailed     engine.Emit[files.FailedFile]
	quarantineGate *engine.QuarantineGate
	// discardsFailed is set if no transform consumes the output of emitFailed.
	discardsFailed bool

	allowMissing bool
	// isScripted is set if a test controls processing time, so that a timer might never fire.
	isScripted bool
	// outlivesInput is set if nextChunk also fires after the input has ended.
	outlivesInput bool
}

func (q *queues) add(m *model.Meta, e *engine.KeyedElement[int, namedFile]) error {
	if e.Value.Name == "" {
		return q.rejectEmptyName(e.Value)
	}
	s := q.scope
	bounds := q.bounds.Get(s)
	earliest, isScheduled := q.holds.Earliest(s)
	q.files.Put(s, bounds.End, e.Value)
	q.holds.ClearRange(s, m.Timestamp, model.MaxTimestamp)
	q.holds.Add(s, m.Timestamp, bounds.End)
	bounds.End++
	q.bounds.Set(s, bounds)

	if q.isScripted {
		return q.readToEnd(e.Key)
	}
	if !isScheduled || m.Timestamp < earliest {
		q.schedule(e.Key, time.Microsecond)
	}
	return nil
}

func (q *queues) onTimer(_ *model.Meta, f *dofn.KeyedFiring) error {
	queue := dofn.FiringKey[int](f)
	if f.Timer == afterInputName {
		bounds := q.bounds.Get(q.scope)
		bounds.FinalChunks++
		q.bounds.Set(q.scope, bounds)
	} else if q.op.IsThrottled() || q.readers[queue] == nil && len(q.readers) >= maxOpenFiles {
		q.schedule(queue, retryDelay)
		return nil
	}

	wasOpen := q.readers[queue] != nil
	if err := q.readChunk(queue); err != nil {
		return err
	}
	delay := time.Microsecond
	if wasOpen && q.readers[queue] == nil { // the waiting queues go first
		delay = retryDelay
	}
	q.schedule(queue, delay)
	q.op.EndStep()
	return nil
}

// onExpiry finds files only if the state comes from a runner that did not set afterInput.
func (q *queues) onExpiry(_ *model.Meta, f *dofn.KeyedFiring) error {
	return q.readToEnd(dofn.FiringKey[int](f))
}

// schedule sets the timers for the next chunk, or clears them if the queue is empty.
func (q *queues) schedule(queue int, delay time.Duration) {
	s := q.scope
	hold, hasFiles := q.holds.Earliest(s)
	if hasFiles {
		q.nextChunk.SetWithOutput(s, q.op.ProcessingTime().Add(delay), hold)
	} else {
		q.nextChunk.Clear(s)
	}
	if !hasFiles || q.outlivesInput {
		q.afterInput.Clear(s)
		q.horizon.Clear(s)
		return
	}

	// The timers of portable runners have a resolution of one millisecond.
	end := model.GlobalWindow.MaxTimestamp()
	start := end.Add(-time.Duration(queueCount-queue) * finalPeriod)
	q.afterInput.SetWithOutput(s, start.Add(time.Duration(q.bounds.Get(s).FinalChunks)*time.Millisecond), hold)
	q.horizon.SetWithOutput(s, end, hold)
}

func (q *queues) canRead() bool {
	_, hasFiles := q.bounds.Lookup(q.scope)
	return hasFiles && !q.op.Failed()
}

func (q *queues) readToEnd(queue int) (err error) {
	for err == nil && q.canRead() {
		err = q.readChunk(queue)
	}
	return err
}

// readChunk reads a part of the first file, or several small files.
func (q *queues) readChunk(queue int) error {
	budget := newChunkBudget(q.op.Context())
	for q.canRead() && !budget.isSpent() {
		wasOpen := q.readers[queue] != nil
		number := q.bounds.Get(q.scope).First
		file := q.files.Get(q.scope, number)
		done, err := q.readFile(queue, file, &budget)
		if q.op.Failed() { // a downstream transform has failed, and its error takes precedence
			return nil
		}
		if q.isSkipped(file, err) {
			q.warnOfSkip(file, "a named file does not exist, and is skipped", "partly read", len(file.Position) > 0)
			done = true
		} else if err != nil {
			q.giveUp(queue, file, err)
			if q.op.Failed() {
				return nil
			}
			done = true
		}

		if !done {
			file.Rows = q.emittedRows(queue, file)
			file.Position = q.readers[queue].position().Position
			q.files.Put(q.scope, number, file)
			return nil
		}
		q.removeFirst()
		if err := q.closeReader(queue); err != nil {
			return err
		}
		if wasOpen { // a waiting queue may open its file now
			return nil
		}
	}
	return nil
}

func (q *queues) readFile(queue int, file namedFile, budget *chunkBudget) (done bool, err error) {
	if q.readers[queue] == nil {
		r, err := q.open(file)
		if r == nil {
			return true, err
		}
		q.readers[queue] = r
	}
	return q.readers[queue].readWithin(budget)
}

// removeFirst removes the first file and its watermark hold.
func (q *queues) removeFirst() {
	s := q.scope
	bounds := q.bounds.Get(s)
	q.files.Remove(s, bounds.First)
	earliest, _ := q.holds.Earliest(s)
	isReleased := false
	for _, number := range q.holds.Range(s, earliest, earliest+1) {
		isReleased = number == bounds.First
	}
	if isReleased {
		q.holds.ClearRange(s, earliest, earliest+1)
	}

	bounds.First++
	if bounds.First == bounds.End {
		q.bounds.Clear(s)
	} else {
		q.bounds.Set(s, bounds)
	}
}

func (q *queues) closeReader(queue int) error {
	r := q.readers[queue]
	if r == nil {
		return nil
	}
	delete(q.readers, queue)
	return r.close()
}

func (q *queues) close() (err error) {
	for queue := range q.readers {
		err = errors.Join(err, q.closeReader(queue))
	}
	return err
}
