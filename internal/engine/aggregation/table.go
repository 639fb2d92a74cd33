package aggregation

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/keywindows"
	"github.com/millrace/millrace/internal/engine/internal/prefetch"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// tableOp is the Receiver of an aggregation whose result is a table. It passes the atomic updates of each batch to a
// [tables.Aggregate]. Time matters to it only for the keys that another trigger has saved; see tableinherited.go.
type tableOp struct {
	op       *engine.Op
	acc      aggregator
	ports    []portHandler
	keys     *backend.Table
	rows     *tables.Aggregate
	accs     backend.AccumulatorSlab // those of rows, which the codec needs before rows exists
	expiry   model.Timestamp         // the watermark from which elements are dropped
	journals keywindows.Journals

	paneCoder *coder.Untyped // nil if panes cannot be compared
	// During a rebuild, all output of a batch shares one atomic update, so that downstream results are computed once per batch.
	isRebuilding, sharesUpdate bool

	// See deferred.go. pendingElements counts the elements since results were last emitted.
	defersResults   bool
	pendingElements int64

	batchCursor
	inheritedKeys
	prefetcher       prefetch.Prefetcher
	currentFiringKey firingKey
	staleKeys        staleKeyDetector
}

// A batchCursor divides a batch into updates. A record that belongs to no atomic update is an update by itself.
type batchCursor struct {
	batch   any
	port    int
	length  int
	updates []engine.UpdateRange // the atomic updates that have not begun
	// The current update ends before the record updateEnd. updateTime is its event time, or MinTimestamp.
	updateEnd  int
	updateTime model.Timestamp
	// nextBoundary is the next record before which an update ends, or more records must be prefetched.
	nextBoundary int
}

func newTableOp(op *engine.Op, w *model.Windowing, acc aggregator, ports []portHandler) *tableOp {
	lifetime := engine.WindowLifetimeOf(op, w)
	t := &tableOp{op: op, acc: acc, ports: ports, expiry: lifetime.Expiry(model.GlobalWindow), isRebuilding: op.IsRebuilt()}
	t.paneCoder, _ = coder.ForType(acc.paneCodec.typ) // the state store reports the error
	t.accs = acc.accs.Like()
	t.keys = backend.OpenSpillable(op.Store(), op.DeclareState("windows", t.newCodec), acc.keys.Like(), t, t, tableOpEntrySize)
	t.currentFiringKey.keys = t.keys.Keys

	config := tables.AggregateConfig{
		Output:     (*tableOutput)(t),
		Keys:       t.keys,
		Accs:       t.accs,
		PaneType:   acc.out.paneType,
		BuildPane:  acc.out.buildPane,
		EmitPane:   acc.out.emitPane,
		Timestamps: w.Strategy.Timestamps,
		PaneCount:  &op.Counts.Panes,
		Indexer:    t.acc.newIndexer(op, t.keys, t.paneCoder),
		PartSize:   engine.MaxPartSize,
	}
	if t.paneCoder != nil {
		config.EqualPanes = func(a, b any) bool { return t.acc.paneCodec.equal(t.paneCoder, a, b) }
	}
	t.rows = tables.NewAggregate(config)

	// A join seldom replaces a result twice, and one of its keys may have any amount of output.
	t.defersResults = acc.join == nil && mayDeferResults(op)
	if t.defersResults {
		op.OnFlush(t.emitDeferred)
	}
	return t
}

// Receive implements [engine.Receiver].
func (t *tableOp) Receive(port int, batch any) {
	t.port = port
	if t.justRestored {
		t.justRestored = false
		t.Advance(0, t.rows.Watermark)
	}
	if t.isRebuilding {
		t.op.BeginUpdate(model.MinTimestamp)
		t.sharesUpdate = true
	}
	t.ports[port].feedTableOp(t, batch)
	if t.isRebuilding {
		t.sharesUpdate = false
		t.op.EndUpdate()
	}
	t.batch = nil
}

func (t *tableOp) beginBatch(batch any, updates *engine.Updates, length int) {
	t.batchCursor = batchCursor{batch: batch, port: t.port, length: length, updates: updates.Runs}
	*t.op.RecordMeta() = model.Meta{Timestamp: model.GlobalWindow.MaxTimestamp(), Window: model.GlobalWindow}
}

// crossBoundary prepares for record i, and reports whether the operator should process it.
func (t *tableOp) crossBoundary(i int) bool {
	if i == t.updateEnd {
		t.endUpdate()
		if t.op.Failed() || t.op.StopsBefore(t.batch, i) {
			return false
		}
		t.beginNextUpdate(i)
	}
	if i%prefetch.BatchLen == 0 {
		t.prefetch(t.batch, i)
	}
	t.nextBoundary = min(t.updateEnd, i-i%prefetch.BatchLen+prefetch.BatchLen)
	return !t.op.Failed()
}

func (t *tableOp) beginNextUpdate(i int) {
	if len(t.updates) == 0 || t.updates[0].From > i {
		t.updateEnd = i + 1
		t.updateTime = model.MinTimestamp
		return
	}
	t.updateEnd = t.updates[0].To
	t.updateTime = t.updates[0].At
	t.updates = t.updates[1:]
}

// endUpdate emits the results of the current update, unless they can wait.
func (t *tableOp) endUpdate() {
	if !t.canDeferUpdate() && !t.emitPart() {
		t.emitFurtherParts()
	}
}

func (t *tableOp) emitPart() (isLast bool) {
	t.pendingElements = 0
	t.staleKeys.report(t.op)
	isLast = t.rows.Flush()
	t.evictExcess()
	return isLast
}

func (t *tableOp) emitFurtherParts() {
	if !t.sharesUpdate {
		t.op.EmitParts(t.emitPart)
		return
	}

	// No output can be sent during an atomic update.
	t.sharesUpdate = false
	t.op.EndUpdate()
	t.op.EmitParts(t.emitPart)
	t.op.BeginUpdate(model.MinTimestamp)
	t.sharesUpdate = true
}

// A tableAction is what the generic code must do with the value of a record.
type tableAction uint8

const (
	actionDrop tableAction = iota
	actionAdd
	actionRemove
	actionAddToIndex
	actionRemoveFromIndex
)

// admit processes a *Record of key k, except for its value. A negative n indicates a retraction.
func (t *tableOp) admit(k backend.Entry, isNew bool, record any, n int64, at model.Timestamp, drop engine.DroppedElementEmitter) tableAction {
	op := t.op
	op.Enter(op.RecordMeta(), record)
	known := t.keys.PrepareForUpdate(k, isNew)
	if t.rows.Watermark >= t.expiry {
		t.dropRecord(record, n, drop, model.WindowExpired)
		if !known {
			t.keys.Remove(k)
		}
		return actionDrop
	}
	if !known {
		t.rows.Accs.Start(k)
	}
	if t.inherited != nil && !t.resumeInherited(k) {
		t.dropRecord(record, n, drop, model.TriggerFinished)
		return actionDrop
	}

	if t.rows.Watermark < model.GlobalWindow.End {
		op.Counts.OnTime++
	} else {
		op.Counts.Late++
	}
	if t.journals.IsTracking() {
		t.trackInJournal(k, n < 0)
	}
	if n < 0 && t.rows.Timestamps == model.Latest {
		at = max(at, t.updateTime) // a retraction has the timestamp of its element, but happens later
	}
	t.pendingElements++
	values := t.rows.Admit(k, n, at)
	t.staleKeys.admit(op, k, values, n < 0)
	if n < 0 && values < 0 {
		t.acc.checkNetCount(op, values)
	}

	hasIndex := t.rows.Indexer != nil && t.rows.PrepareIndex(k, t.port, n < 0)
	switch {
	case hasIndex && n < 0:
		op.Enter(op.RecordMeta(), record)
		return actionRemoveFromIndex
	case hasIndex:
		op.Enter(op.RecordMeta(), record)
		return actionAddToIndex
	case n < 0:
		return actionRemove
	}
	return actionAdd
}

func (t *tableOp) dropRecord(record any, n int64, drop engine.DroppedElementEmitter, reason model.DropReason) {
	t.op.Counts.Dropped++
	t.op.Counts.DroppedRetractions += max(-n, 0)
	t.op.ReportDroppedRecord(record, t.rows.Watermark)
	if drop != nil {
		drop(record, model.GlobalWindow, t.rows.Watermark, reason)
	}
}

// evictExcess evicts keys that exceed the memory budget. That is possible only between updates.
func (t *tableOp) evictExcess() {
	if t.keys.IsSpillable() && !t.rows.IsChanging() {
		t.op.EvictExcess(t.keys)
	}
}

func (t *tableOp) replayKey(k backend.Entry) (outdated bool) {
	meta := &model.Meta{Window: model.GlobalWindow}
	(*tableOutput)(t).Enter(k, meta)

	state := t.rows.State(k, nil)
	isPending := t.inherited[k] != nil && t.inherited[k].Count > 0
	if state.Values > 0 && !isPending {
		stored := storedResults{keys: t.keys.Keys, k: k, accs: t.rows.Accs, a: k, emitted: state.Emitted}
		outdated = t.acc.isOutdated(t.op, t.paneCoder, stored)
	}
	for _, p := range state.Emitted {
		*meta = p.Meta
		t.acc.out.emitPane(meta, p.Contents)
	}
	return outdated
}

// tableOutput implements [tables.Output].
type tableOutput tableOp

func (t *tableOutput) BeginUpdate(at model.Timestamp) {
	if !t.sharesUpdate {
		t.op.BeginUpdate(at)
	}
}

func (t *tableOutput) EndUpdate() {
	if !t.sharesUpdate {
		t.op.EndUpdate()
	}
}

func (t *tableOutput) Enter(k backend.Entry, m *model.Meta) {
	t.currentFiringKey.k = k
	t.op.Enter(m, &t.currentFiringKey)
}

func (t *tableOutput) Failed() bool    { return t.op.Failed() }
func (t *tableOutput) CountUnmatched() { t.op.CountUnmatchedRetraction() }
