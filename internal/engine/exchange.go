package engine

import (
	"reflect"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// A Record carries an element or an accumulator to the task that owns its key.
type Record[K comparable, P any] struct {
	_      Incomparable
	Hash   uint64
	Key    K
	Window model.Window    // a window, or a slice that several windows share
	N      int64           // number of elements in Part; -1 for a retraction
	At     model.Timestamp // element timestamp, or the latest in a PreAggregator's accumulator; unset after combiner lifting
	Part   P
}

// An Incomparable field stops Go from generating an equality function for each instantiation of a struct.
type Incomparable [0]func()

// Header implements [ShuffledRecord].
func (r *Record[K, P]) Header() (w model.Window, n int64, at model.Timestamp) {
	return r.Window, r.N, r.At
}

// A ShuffledRecord is a pointer to a Record.
type ShuffledRecord interface {
	Header() (w model.Window, n int64, at model.Timestamp)
}

// A keyedElement exposes its key and value for error messages.
type keyedElement interface{ keyAndValue() (key, part any) }

// asKeyedElement accepts a pointer to a KeyedElement or to a Record.
func asKeyedElement(v any) (keyedElement, bool) {
	if r, ok := v.(ShuffledRecord); ok {
		return reflectedRecord{r}, true
	}
	e, ok := v.(keyedElement)
	return e, ok
}

// A reflectedRecord reads a Record for a message or a sample, which spares each instantiation a method.
type reflectedRecord struct{ record ShuffledRecord }

func (r reflectedRecord) keyAndValue() (key, part any) {
	v := reflect.ValueOf(r.record).Elem()
	return v.FieldByName("Key").Interface(), v.FieldByName("Part").Interface()
}

// Records is a batch of records sent through an exchange. The sender owns it until it is sent, and the receiver until
// it is returned to the pool.
type Records[R any] struct {
	Rows    []R     // must be the first field; see prefetcher
	Updates Updates // which records form atomic updates
}

// Reset empties b for reuse.
//
//go:noinline
func (b *Records[R]) Reset() {
	clear(b.Rows)
	b.Rows = b.Rows[:0]
	b.Updates.reset()
}

// An ExchangeOutput is the upstream side of an exchange. It fills a batch for each downstream task.
// Its ExchangeWriter sends the batches.
type ExchangeOutput[R any] struct {
	Writer  *ExchangeWriter // not embedded: each of its methods would be compiled for each R
	Batches []*Records[R]   // indexed by downstream task
}

// NewExchangeOutput creates and registers the ExchangeOutput for one input port of op's node.
//
//go:noinline
func NewExchangeOutput[R any](op *Op, port int) *ExchangeOutput[R] {
	o := &ExchangeOutput[R]{Writer: newExchangeWriter(op, port)}
	o.Batches = make([]*Records[R], o.Writer.DownstreamTaskCount)
	o.Writer.takeBatch = func(task int) (any, int) {
		b := o.Batches[task]
		if b == nil || len(b.Rows) == 0 {
			return nil, 0
		}
		o.Batches[task] = nil
		return b, len(b.Rows)
	}
	return o
}

// AppendRecordForTask appends a record to the batch for a downstream task and returns a pointer to it. The caller must
// set the record's fields before the next call.
func AppendRecordForTask[R any](o *ExchangeOutput[R], task int) *R {
	b := o.Batches[task]
	if b == nil || len(b.Rows) == cap(b.Rows) {
		b = batchWithCapacity(o, task, b)
	}
	b.Rows = b.Rows[:len(b.Rows)+1]
	return &b.Rows[len(b.Rows)-1]
}

// batchWithCapacity returns a batch for task with capacity for one more record. b is the task's current batch, which is
// full or nil.
func batchWithCapacity[R any](o *ExchangeOutput[R], task int, b *Records[R]) *Records[R] {
	if b != nil && o.Writer.growOrSend(task, &b.Rows, len(b.Rows), &b.Updates) {
		return b
	}
	b, ok := o.Writer.pool.Get().(*Records[R])
	if !ok {
		b = new(Records[R])
	}
	o.Writer.resizeBatch(&b.Rows, cap(b.Rows))
	o.Batches[task] = b
	return b
}

// growOrSend makes room in the full batch for a downstream task. It either grows the batch and returns true, or sends
// the batch and returns false. The rows argument points to the batch's slice of n records.
func (l *ExchangeWriter) growOrSend(task int, rows any, n int, updates *Updates) bool {
	limit := l.batchLimit()
	if l.task.atomicUpdateSeq != 0 && updates.last == l.task.atomicUpdateSeq || l.hasTracedRecords {
		if n >= 2*limit && !l.hasTracedRecords { // it would only be sent if an update happened to end at its capacity
			l.task.fullBatches = append(l.task.fullBatches, pendingBatch{l, task})
		}
		limit = 2 * n // grow, to keep an atomic update or the records of a traced element in one batch
	}
	if n >= limit {
		l.send(task, model.MinTimestamp, false)
		l.task.handleOverflow()
		return false
	}
	l.initialCapacity = min(2*n, limit)
	reallocate(rows, l.initialCapacity)
	return true
}

// A pendingBatch identifies the batch that is being filled for a downstream task.
type pendingBatch struct {
	writer *ExchangeWriter
	task   int
}

// sendBeforeFull sends a large, nearly full batch at the end of the current atomic update. It would have to be reallocated
// if it became full during a later one.
func (l *ExchangeWriter) sendBeforeFull(task, capacity int) {
	if capacity >= max(l.batchLimit(), 4*initialBatchCapacity) && !l.hasTracedRecords {
		l.task.fullBatches = append(l.task.fullBatches, pendingBatch{l, task})
	}
}

// sendFullBatches sends the batches that have waited for the end of an atomic update.
func (t *Task) sendFullBatches() {
	for _, p := range t.fullBatches {
		if b, rows := p.writer.takeBatch(p.task); b != nil {
			p.writer.sendMessage(p.task, Message{Batch: b, Rows: rows, Watermark: model.MinTimestamp})
		}
	}
	t.fullBatches = t.fullBatches[:0]
}

// resizeBatch adjusts the capacity of an empty batch to the current size limit. Its arguments are a pointer to the
// batch's slice of records and the current capacity of that slice.
func (l *ExchangeWriter) resizeBatch(rows any, capacity int) {
	switch limit := l.batchLimit(); {
	case capacity == 0:
		reallocate(rows, min(l.initialCapacity, limit))
	case capacity > 2*l.maxBatchRecords: // release the memory left by a large update
		reallocate(rows, limit)
	case capacity > limit:
		reflect.ValueOf(rows).Elem().SetCap(limit)
	}
}

// reallocate copies the slice that rows points to into a new array of capacity n.
func reallocate(rows any, n int) {
	old := reflect.ValueOf(rows).Elem()
	moved := reflect.MakeSlice(old.Type(), old.Len(), n)
	reflect.Copy(moved, old)
	old.Set(moved)
}

// An ExchangeWriter is the non-generic part of an ExchangeOutput. It implements the sender interface. If the upstream
// operator buffers output, as a liftedCombiner does, the BeforeWatermark hook flushes that operator.
type ExchangeWriter struct {
	task *Task
	// takeBatch removes and returns the batch for a task and its record count. The batch is nil if it is empty.
	takeBatch           func(task int) (batch any, rows int)
	stage               int
	channel             int
	port                int
	DownstreamTaskCount int   // parallelism of the downstream stage
	keyGroupOwners      []int // owning task of each key group
	initialCapacity     int   // initial capacity of a new batch
	maxBatchRecords     int
	pool                Pool
	hasTracedRecords    bool  // a batch has records of traced elements; see senderTrace
	sendsAccumulators   bool  // see Message.HasAccumulators
	sentRecords         int64 // since a PreAggregator last reset it
	// BeforeWatermark, if set, is called before a watermark is sent.
	BeforeWatermark func(watermark model.Timestamp)
}

// initialBatchCapacity is the capacity of an ExchangeOutput's first batches. It is small because high parallelism creates many
// outputs, most of which send few records at a time.
const initialBatchCapacity = 16

func newExchangeWriter(op *Op, port int) *ExchangeWriter {
	t := op.task
	var to *plan.Stage
	for _, tail := range t.cfg.Stage.Tails {
		if tail.Node == op.Node && tail.Port == port {
			to = tail.To
		}
	}
	inputIndex := 0
	for i, f := range to.Feeds {
		if f.From == t.cfg.Stage && f.Port == port {
			inputIndex = i
		}
	}
	l := &ExchangeWriter{
		task:                t,
		stage:               to.ID,
		channel:             inputIndex*t.cfg.Of + t.cfg.Index,
		port:                port,
		DownstreamTaskCount: t.cfg.Of,
		keyGroupOwners:      make([]int, t.cfg.KeyGroups),
		initialCapacity:     min(initialBatchCapacity, t.cfg.BatchSize),
		maxBatchRecords:     t.cfg.BatchSize,
		pool:                t.cfg.Pool(op.Node, port),
	}
	for g := range l.keyGroupOwners {
		l.keyGroupOwners[g] = backend.OwnerOfGroup(g, t.cfg.KeyGroups, t.cfg.Of)
	}
	t.senders = append(t.senders, l)
	return l
}

// TaskOf returns the task that owns hash.
func (l *ExchangeWriter) TaskOf(hash uint64) int {
	return l.keyGroupOwners[backend.KeyGroup(hash, len(l.keyGroupOwners))]
}

func (l *ExchangeWriter) send(task int, watermark model.Timestamp, end bool) {
	batch, rows := l.takeBatch(task)
	l.sendMessage(task, Message{Batch: batch, Rows: rows, Watermark: watermark, End: end})
}

// batchLimit returns the current maximum number of records in a batch.
func (l *ExchangeWriter) batchLimit() int {
	if l.task.cfg.BatchLimit == nil {
		return l.maxBatchRecords
	}
	return max(1, min(l.maxBatchRecords, l.task.cfg.BatchLimit(l.stage)))
}

func (l *ExchangeWriter) sendMessage(task int, m Message) {
	m.Channel, m.Port, m.Idle, m.Loaded = l.channel, l.port, l.task.idle, l.task.initialLoadReported
	m.IdleUntil = l.task.idleUntil
	m.HasAccumulators = l.sendsAccumulators
	m.Last = l.task.last
	l.sentRecords += int64(m.Rows)
	l.task.outboxRows += m.Rows
	l.task.outbox = append(l.task.outbox, Envelope{Stage: l.stage, Task: task, Message: m})
}

func (l *ExchangeWriter) flush(watermark model.Timestamp) {
	if l.BeforeWatermark != nil {
		l.BeforeWatermark(watermark)
	}
	for task := range l.DownstreamTaskCount {
		l.send(task, watermark, false)
	}
}

func (l *ExchangeWriter) flushWithoutWatermark() {
	l.flushIfIdle()
	for task := range l.DownstreamTaskCount {
		if b, rows := l.takeBatch(task); b != nil {
			l.sendMessage(task, Message{Batch: b, Rows: rows, Watermark: model.MinTimestamp})
		}
	}
}

func (l *ExchangeWriter) broadcastStatus() {
	l.flushIfIdle()
	for task := range l.DownstreamTaskCount {
		l.send(task, model.MinTimestamp, false)
	}
}

// flushIfIdle flushes the output buffered by the upstream operator, such as a liftedCombiner, if the task is idle. An
// idle task does not hold back downstream watermarks, so its buffered output could otherwise become late.
func (l *ExchangeWriter) flushIfIdle() {
	if l.task.idle {
		l.flushAccumulators()
	}
}

func (l *ExchangeWriter) flushAccumulators() {
	if l.BeforeWatermark != nil {
		l.BeforeWatermark(model.MaxTimestamp)
	}
}

func (l *ExchangeWriter) sendBarrier(id uint64) {
	l.flushAccumulators()
	for task := range l.DownstreamTaskCount {
		batch, rows := l.takeBatch(task)
		l.sendMessage(task, Message{Batch: batch, Rows: rows, Watermark: model.MinTimestamp, Barrier: id})
	}
}

func (l *ExchangeWriter) sendEndOfInput() {
	l.flushAccumulators()
	for task := range l.DownstreamTaskCount {
		l.send(task, model.MinTimestamp, true)
	}
}
