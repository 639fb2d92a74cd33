package pagedjoin

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/joinpage"
	"github.com/millrace/millrace/model"
)

type record = engine.Record[value.Row, value.Row]

// An operator is the [engine.Receiver] of a join. It collects the records of an atomic update by key, and then emits one
// pane for each key.
type operator struct {
	*Spec
	op     *engine.Op
	next   engine.Emit[Result]
	groups openGroups
	group  *group // the current one

	wholeKeys wholeKeyReader

	watermark model.Timestamp
	expiry    model.Timestamp // the watermark from which records are dropped
	// During a rebuild, all output of a batch shares one atomic update, so that downstream results are computed once per batch.
	sharesUpdate bool

	// The current update: its input, its keys, and their changes by the keys' numbers. The first ones have been emitted.
	side     int
	keys     backend.Index[value.Row]
	keyCount int
	changes  []change
	emitted  int
	pane     pane // of the next change

	// The arguments of next and of [engine.Op.Enter].
	meta   model.Meta
	result Result
	key    joinKey
}

func newOperator(op *engine.Op, s *Spec, next engine.Emit[Result]) *operator {
	lifetime := engine.WindowLifetimeOf(op, engine.WindowingOf(op.Node))
	j := &operator{
		Spec: s, op: op, next: next, groups: openGroups{store: openStore(op)},
		watermark: model.MinTimestamp, expiry: lifetime.Expiry(model.GlobalWindow),
	}
	j.groups.store.table.Succeed(op.DeclareState(wholeKeysState, nil).Name, j.convert)
	return j
}

// Receive implements [engine.Receiver].
func (j *operator) Receive(port int, batch any) {
	j.side = port
	j.shareUpdate(j.op.IsRebuilt())
	j.receive(batch.(*engine.Records[record]))
	j.shareUpdate(false)
	j.closeGroups()
}

// closeGroups must be called before the task can take a checkpoint. That is not possible in the middle of an update.
func (j *operator) closeGroups() {
	if j.keyCount == 0 && !j.op.Failed() {
		j.groups.close()
	}
}

func (j *operator) shareUpdate(shares bool) {
	switch {
	case shares && !j.sharesUpdate:
		j.op.BeginUpdate(model.MinTimestamp)
	case !shares && j.sharesUpdate:
		j.op.EndUpdate()
	}
	j.sharesUpdate = shares
}

func (j *operator) receive(b *engine.Records[record]) {
	*j.op.RecordMeta() = model.Meta{Timestamp: model.GlobalWindow.MaxTimestamp(), Window: model.GlobalWindow}
	updates := b.Updates.Runs
	for from := 0; from < len(b.Rows) && !j.op.Failed() && !j.op.StopsBefore(b, from); {
		// A record that belongs to no atomic update is an update by itself.
		update := engine.UpdateRange{From: from, To: from + 1, At: model.MinTimestamp}
		if len(updates) > 0 && updates[0].From <= from {
			update = updates[0]
			updates = updates[1:]
		}
		for ; from < update.To; from++ {
			j.admit(&b.Rows[from], update.At)
		}
		j.emitUpdate()
	}
}

func (j *operator) admit(r *record, updateTime model.Timestamp) {
	op := j.op
	op.Enter(op.RecordMeta(), r)
	if j.watermark >= j.expiry {
		op.Counts.Dropped++
		op.Counts.DroppedRetractions += max(-r.N, 0)
		op.ReportDroppedRecord(r, j.watermark)
		return
	}
	op.Counts.OnTime++

	k, isNew := j.keys.FindOrInsert(r.Hash, &r.Key)
	if int(k) == len(j.changes) {
		j.changes = append(j.changes, change{})
	}
	c := &j.changes[k]
	if isNew {
		c.at = max(j.watermark, model.GlobalWindow.Start) // so that the pane is not late downstream
		j.keyCount++
	}
	c.at = max(c.at, r.At)
	if r.N < 0 {
		c.at = max(c.at, updateTime) // a retraction has the timestamp of its element, but happens later
		c.removed = append(c.removed, r.Part)
	} else {
		c.added = append(c.added, r.Part)
	}
}

func (j *operator) emitUpdate() {
	if j.emitPart() {
		return
	}

	// No output can be sent during an atomic update.
	shares := j.sharesUpdate
	j.shareUpdate(false)
	j.op.EmitParts(func() (isLast bool) {
		isLast = j.emitPart()
		j.closeGroups() // the last part may follow the end of Receive
		return isLast
	})
	j.shareUpdate(shares)
}

// emitPart emits about [engine.MaxPartSize] results and retractions of the current update.
func (j *operator) emitPart() (isLast bool) {
	room := engine.MaxPartSize
	for ; j.emitted < j.keyCount && !j.op.Failed(); j.emitted++ {
		if room <= 0 {
			return false
		}
		size, isDone := j.emitPane()
		if !isDone {
			return false
		}
		room -= size
	}
	j.forgetUpdate()
	return true
}

func (j *operator) forgetUpdate() {
	for i := range j.keyCount {
		j.changes[i].reset()
	}
	if !j.keys.Clear() {
		j.changes = nil
	}
	j.keyCount = 0
	j.emitted = 0
}

// enter attributes errors to the current key.
func (j *operator) enter() {
	j.key = joinKey(j.group.key)
	j.op.Enter(&j.meta, &j.key)
}

func (j *operator) emit(result Result, p joinpage.Pane, isRetraction bool) {
	j.meta = model.Meta{
		Timestamp: p.At,
		Window:    model.GlobalWindow,
		Pane:      model.Pane{Index: p.Number - 1, NonSpeculativeIndex: -1, Timing: model.Early, First: p.Number == 1, Retraction: isRetraction},
	}
	j.result = result
	j.enter()
	j.next(&j.meta, &j.result)
}

// Advance implements [engine.Receiver].
func (j *operator) Advance(_ int, watermark model.Timestamp) { j.watermark = watermark }

// AdvanceProcessingTime implements [engine.Receiver].
func (j *operator) AdvanceProcessingTime(model.Timestamp) {}

// NextProcessingTime implements [engine.Receiver].
func (j *operator) NextProcessingTime() model.Timestamp { return model.MaxTimestamp }

// NextWatermark implements [engine.Receiver].
func (j *operator) NextWatermark() model.Timestamp { return model.MaxTimestamp }

// Hold implements [engine.Receiver].
func (j *operator) Hold() model.Timestamp { return model.MaxTimestamp }

// Hooks implements [engine.Receiver].
func (j *operator) Hooks() engine.Hooks {
	return engine.Hooks{
		Restore:         func(watermark, _ model.Timestamp) { j.watermark = watermark },
		EvictExcess:     j.groups.store.evictExcess,
		OutputKey:       func() (backend.Keys, backend.Entry) { return &j.keys, backend.Entry(j.emitted) },
		MayPauseInBatch: func(int) bool { return true },
		ReplayKey:       j.replayEntry,
		ReplayTable:     j.groups.store.table,
		ReplayFormer:    j.replayWholeKey,
	}
}
