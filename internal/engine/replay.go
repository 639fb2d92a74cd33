package engine

import (
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/internal/util/contents"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// This file lets a runner run parts of a pipeline during an upgrade, before the job reads input. An operator that emits
// retractions retains the rows that it may have to retract, so it can emit all its current rows again.

// A Subgraph is the part of a pipeline that runs during one step of an upgrade.
type Subgraph struct {
	// Edges holds the inputs that receive elements. A task omits the transforms that its elements then cannot reach.
	Edges map[model.Consumer]bool
	// Rebuilt holds the transforms whose state is being filled from tables.
	Rebuilt map[*model.Node]bool
	// Bypassed holds the transforms that must forward their input without changing their state. See [Op.IsBypassed].
	Bypassed map[*model.Node]bool
	// Retracts makes [Task.Replay] emit each row as a retraction.
	Retracts bool
}

// runs reports whether an input receives elements. A nil Subgraph is the whole pipeline.
func (g *Subgraph) runs(edge model.Consumer) bool { return g == nil || g.Edges[edge] }

// bodyOf returns the fused transforms that the elements of a stage reach.
func (g *Subgraph) bodyOf(s *plan.Stage) []*model.Node {
	if g == nil {
		return s.Body
	}
	reached := []*model.Node{s.Head}
	for _, n := range s.Body {
		for port, in := range n.Inputs {
			if g.Edges[model.Consumer{Node: n, Port: port}] && slices.Contains(reached, in.Producer) {
				reached = append(reached, n)
				break
			}
		}
	}
	return reached[1:]
}

func (o *Op) isRebuilt() bool {
	g := o.task.cfg.Subgraph
	return g != nil && g.Rebuilt[o.Node]
}

// IsBypassed reports whether o's input consists of corrections for a downstream sink, which o's state already reflects.
func (o *Op) IsBypassed() bool {
	g := o.task.cfg.Subgraph
	return g != nil && g.Bypassed[o.Node]
}

// CanReplay reports whether the state of c's producer holds every row of c that may yet be retracted.
func CanReplay(c *model.Collection) bool {
	return c.Port == 0 && c.Windowing.TakenBack != nil && (c.Producer.Traits.Replays || exchangeOf(c.Producer).aggregates)
}

// KeepsRowsAtEnd reports whether n, for whose output [CanReplay] holds, still has its rows after its input has ended,
// given the value of Config.RetainsRows.
func KeepsRowsAtEnd(n *model.Node, retainsRows bool) bool {
	if !exchangeOf(n).aggregates {
		return retainsRows
	}
	return firesOnlyOnChanges(n.Inputs[0].Windowing.Strategy)
}

// IsRebuildable reports whether the state that a transform keeps for one input depends only on the current rows of that
// input, and not on the history of their changes.
func IsRebuildable(edge model.Consumer) bool {
	x, retracts := exchangeOf(edge.Node), edge.Node.Inputs[edge.Port].Windowing.TakenBack != nil
	return edge.Node.Traits.KeepsTable || retracts && (x.aggregates || x.tableInfo != nil || x.sideInputs != nil && edge.Port > 0)
}

// A replayer is a Receiver that can emit its retained rows again.
type replayer interface {
	keyTable() *backend.Table
	// replayKey emits the rows of a key. It reports whether they differ from those that the current code computes from the
	// key's state. If that code is not deterministic, it calls [Op.NoteVaryingResults] instead.
	replayKey(k backend.Entry) (outdated bool)
}

// replayBatchKeys is the number of keys whose rows are replayed as one atomic update. A downstream aggregation computes
// its results once per update.
const replayBatchKeys = 1024

// A Replayed describes the rows that [Task.Replay] has emitted.
type Replayed struct {
	Rows int64
	// Outdated is set if the transform's function now gives other results than those that the transform retains.
	Outdated bool
	// Varies is set if the function gives other results on each call, so that a change to it cannot be detected.
	Varies bool
	// HasOffsets is set if a row has a time with an offset from UTC.
	HasOffsets bool
}

// Replay emits the retained rows of the stage's first operator, for the key groups in [first, end). It reads the state
// from the spill store, so the task must not be loaded, and it changes no state. It regularly calls deliver with the
// number of rows so far, and deliver must drain the outbox.
func (t *Task) Replay(first, end int, deliver func(rows int64) error) (r Replayed, err error) {
	op := t.receiver.(replayer)
	flush := func() {
		t.endUpdate()
		if t.Flush(); t.err == nil {
			t.err = deliver(t.replayedRows)
		}
	}
	t.flushReplay = func() {
		flush()
		t.beginUpdate(model.MinTimestamp)
	}
	func() {
		defer t.recover()
		keys := 0
		t.replayedRows = 0
		t.resultsVary = false
		t.replayedOffsets = false
		t.beginUpdate(model.MinTimestamp)
		err = op.keyTable().ScanStored(first, end, func(k backend.Entry) bool {
			r.Outdated = op.replayKey(k) || r.Outdated
			if keys++; keys%replayBatchKeys == 0 && t.err == nil {
				t.flushReplay()
			}
			return t.err == nil
		})
		flush()
	}()
	r.Rows = t.replayedRows
	r.Varies = t.resultsVary
	r.HasOffsets = t.replayedOffsets
	if t.err != nil {
		err = t.err
	}
	return r, err
}

// NoteVaryingResults records during a replay that the operator's function gave two results for the same input.
func (o *Op) NoteVaryingResults() { o.task.resultsVary = true }

// addReplayProbes adds the probes that a replay needs to the consumers of a stage's first operator.
func (t *Task) addReplayProbes(outs [][]any) [][]any {
	if t.cfg.Subgraph == nil || len(outs) == 0 {
		return outs
	}
	if t.cfg.Subgraph.Retracts { // all consumers share the metadata, so this probe must come first
		retract := probe(func(m *model.Meta, _ any) { m.Pane.Retraction = true })
		outs[0] = slices.Insert(outs[0], 0, any(retract))
	}
	outs[0] = append(outs[0], probe(func(*model.Meta, any) { t.replayedRows++ }))
	return outs
}

// addZoneProbe adds a probe to the consumers of a table whose rows have times. It sets Snapshot.StoresZonedTimes, and
// during an upgrade also Replayed.HasOffsets.
func (t *Task) addZoneProbe(table *model.Node, outs [][]any) [][]any {
	if len(t.cfg.Taps) == 0 || len(outs) == 0 || !CanReplay(table.Outputs[0]) {
		return outs
	}
	hasZonedTime := contents.NewZoneCheck(table.Outputs[0].Type)
	if hasZonedTime == nil {
		return outs
	}
	outs[0] = append(outs[0], probe(func(_ *model.Meta, row any) {
		t.storesZonedTimes = t.storesZonedTimes || hasZonedTime(reflect.ValueOf(row).UnsafePointer())
	}))
	if t.cfg.Subgraph == nil {
		return outs
	}

	hasOffset := contents.NewOffsetCheck(table.Outputs[0].Type)
	outs[0] = append(outs[0], probe(func(_ *model.Meta, row any) {
		t.replayedOffsets = t.replayedOffsets || hasOffset(reflect.ValueOf(row).UnsafePointer())
	}))
	return outs
}

func (g *keyedOp) keyTable() *backend.Table { return g.keys }

func (g *keyedOp) replayKey(k backend.Entry) (outdated bool) {
	open := g.windows.openWindows(k)
	if g.isPacked(k) {
		w := g.unpack(k)
		defer g.freeWindow(w)
		open = []backend.Entry{w.number}
	}
	for _, n := range open {
		w := g.windows.at(n)
		g.call.k, g.call.w, g.call.cellStates = k, w, g.windows.cellStatesOf(w.number)
		g.call.meta = model.Meta{Timestamp: w.latestTimestamp, Window: w.window}
		g.currentFiring = KeyedFiring{keys: g.keys.Keys, k: k, replay: true}
		g.op.Enter(&g.call.meta, &g.currentFiring)
		g.frame.Begin()
		outdated = g.onReplay(&g.call.meta, &g.currentFiring) || outdated
		if err := g.frame.End(); err != nil {
			g.op.Fail(&g.call.meta, g.currentFiring, err)
		}
	}
	return outdated
}

func (g *triggerOp) keyTable() *backend.Table { return g.keys }

func (g *triggerOp) replayKey(k backend.Entry) (outdated bool) {
	g.currentFiringKey = firingKey{g.keys.Keys, k}
	for _, n := range g.windows.openWindows(k) {
		o := g.windows.at(n)
		g.meta = model.Meta{Window: o.window}
		g.op.Enter(&g.meta, &g.currentFiringKey)
		if o.window == model.GlobalWindow && o.netCount > 0 && o.newElements == 0 && !outdated {
			stored := storedResults{keys: g.keys.Keys, k: k, accs: g.accs, a: o.acc, emitted: o.panesToRetract}
			outdated = g.acc.isOutdated(g.op, g.paneCoder, stored)
		}
		for _, s := range o.panesToRetract {
			g.meta = s.Meta
			g.acc.out.emitPane(&g.meta, s.Contents)
		}
	}
	return outdated
}

// storedResults identifies a key and its accumulator, with the panes that were emitted for it.
type storedResults struct {
	keys    backend.Keys
	k       backend.Entry
	accs    backend.AccumulatorSlab
	a       backend.Entry
	emitted []tables.Pane
}

// isOutdated reports whether the current code computes other results than the emitted ones. The coder of panes may be nil.
func (acc *aggregator) isOutdated(op *Op, panes *coder.Untyped, s storedResults) bool {
	if panes == nil || len(s.emitted) == 0 && acc.join == nil {
		return false
	}
	if acc.trees != nil {
		acc.trees.Firing = nil
	}
	build := func() any { return acc.out.buildPane(s.keys, s.k, s.accs, s.a, nil) }
	group := tables.Group{Key: s.keys.Key(s.k), Acc: s.accs.Value(s.a)}
	pane := build()
	hasOnePane := len(s.emitted) == 1
	switch {
	case hasOnePane && acc.paneCodec.equal(panes, pane, s.emitted[0].Contents):
		return false
	case acc.join != nil && acc.join.Results.Coder != nil && acc.join.HasResults(group, s.emitted):
		return false
	case hasOnePane && acc.trees != nil && acc.trees.ExplainsDifference(group.Acc, s.emitted[0].Contents, pane, build):
		return false
	case !acc.paneCodec.equal(panes, pane, build()):
		op.NoteVaryingResults()
		return false
	}
	return true
}

// evaluateRebuiltWindow replaces evaluateTrigger while the state is being rebuilt. A table fires at once, whatever its
// trigger, so that its consumers are rebuilt from complete results. Any other window must not fire, because its output
// would be discarded. The job evaluates the window's trigger when it starts.
func (g *triggerOp) evaluateRebuiltWindow(k backend.Entry, i int, o *openWindow) {
	isTable := o.window == model.GlobalWindow && g.lifetime.Panes == model.Retracting
	if isTable {
		clear(g.windows.triggerState(o))
		g.fireIfNeeded(k, o, false)
	}
	if g.wakeups = (model.Wakeups{}); isTable && g.isReclaimable(o) {
		g.removeWindowAndEmptyKey(k, i)
		return
	}
	g.scheduleWakeups(k, o)
	if g.updateHold(k, o); !isTable {
		o.processingWakeup = model.MinTimestamp
	}
}

// RepeatCalls resubmits the asynchronous calls in Config.Resumes, which must be loaded, and emits their results.
func (t *Task) RepeatCalls() error {
	func() {
		defer t.recover()
		t.resubmitInFlight(t.sentWatermark)
		t.emitPendingResults()
	}()
	return t.err
}

// A Correction is a row to add to a consumer, or to retract from it. Row points to the element.
type Correction struct {
	Meta   model.Meta
	Row    any
	Origin int // the row's origin key group, if the tap keeps it
}

// Correct passes corrections to a tapped input as one atomic update with the given event time. The tap does not observe
// them. Correct returns false if the task does not feed that input.
func (t *Task) Correct(tap *Tap, at model.Timestamp, rows []Correction) (fed bool, err error) {
	i := slices.IndexFunc(t.taps, func(p *tapProbe) bool { return p.Tap == tap && p.next != nil })
	if i < 0 {
		return false, nil
	}
	func() {
		defer t.recover()
		next := untypedEmit(t.taps[i].next)
		t.beginUpdate(at)
		for j := 0; j < len(rows) && t.err == nil; j++ {
			t.setOriginKeyGroup(rows[j].Origin)
			next(&rows[j].Meta, rows[j].Row)
		}
		t.clearOriginKeyGroup()
		t.endUpdate()
	}()
	return true, t.err
}
