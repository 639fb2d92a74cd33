package engine

import (
	"errors"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/util/contents"
	"github.com/millrace/millrace/model"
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
	// Wanted holds the taps whose rows will be sent as corrections, and must therefore stay whole; see abridge.go.
	Wanted map[*Tap]bool
	// Retracts makes [Replayer.Replay] emit each row as a retraction.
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

// IsRebuilt reports whether an upgrade is filling o's state from tables.
func (o *Op) IsRebuilt() bool {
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
	return c.Port == 0 && c.Windowing.TakenBack != nil && (c.Producer.Traits.Replays || ExchangeOf(c.Producer).Aggregates)
}

// KeepsRowsAtEnd reports whether n, for whose output [CanReplay] holds, still has its rows after its input has ended,
// given the value of Config.RetainsRows.
func KeepsRowsAtEnd(n *model.Node, retainsRows bool) bool {
	if !ExchangeOf(n).Aggregates {
		return retainsRows
	}
	return FiresOnlyOnChanges(n.Inputs[0].Windowing.Strategy)
}

// IsRebuildable reports whether the state that a transform keeps for one input depends only on the current rows of that
// input, and not on the history of their changes.
func IsRebuildable(edge model.Consumer) bool {
	x, retracts := ExchangeOf(edge.Node), edge.Node.Inputs[edge.Port].Windowing.TakenBack != nil
	return edge.Node.Traits.KeepsTable || retracts && (x.Aggregates || x.TableInfo != nil || x.SideInputs != nil && edge.Port > 0)
}

// A Replayer passes stored rows, calls and corrections through one task during an upgrade.
type Replayer struct {
	task             *Task
	rows             int64  // rows emitted by the current Replay
	flushRows        func() // delivers those rows, and starts the next atomic update
	resultsVary      bool   // see Replayed.Varies
	hasOffsets       bool   // see Replayed.HasOffsets
	storesZonedTimes bool   // see Snapshot.StoresZonedTimes
}

// replayBatchKeys is the number of keys whose rows are replayed as one atomic update. A downstream aggregation computes
// its results once per update.
const replayBatchKeys = 1024

// A Replayed describes the rows that [Replayer.Replay] has emitted.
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
func (rp *Replayer) Replay(first, end int, deliver func(rows int64) error) (r Replayed, err error) {
	hooks := &rp.task.hooks
	flush := func() {
		rp.task.endUpdate()
		if rp.task.Flush(); rp.task.err == nil {
			rp.task.err = deliver(rp.rows)
		}
	}
	rp.flushRows = func() {
		flush()
		rp.task.beginUpdate(model.MinTimestamp)
	}
	func() {
		defer rp.task.recover()
		keys := 0
		rp.rows = 0
		rp.resultsVary = false
		rp.hasOffsets = false
		rp.task.beginUpdate(model.MinTimestamp)
		endKey := func() error {
			if keys++; keys%replayBatchKeys == 0 && rp.task.err == nil {
				rp.flushRows()
			}
			return rp.task.err
		}
		err = hooks.ReplayTable.ScanStored(first, end, func(k backend.Entry) bool {
			r.Outdated = hooks.ReplayKey(k) || r.Outdated
			return endKey() == nil
		})
		if former := rp.task.cfg.Store.Former(); former != nil && err == nil {
			err = former.Scan(first, end, func(e *backend.StoredEntry) error {
				return errors.Join(hooks.ReplayFormer(e), endKey())
			})
		}
		flush()
	}()
	r.Rows = rp.rows
	r.Varies = rp.resultsVary
	r.HasOffsets = rp.hasOffsets
	if rp.task.err != nil {
		err = rp.task.err
	}
	return r, err
}

// NoteVaryingResults records during a replay that the operator's function gave two results for the same input.
func (o *Op) NoteVaryingResults() { o.task.replayer.resultsVary = true }

// FlushReplayIfFull delivers the replayed rows if they fill a part. An operator whose key may have any number of rows
// calls it after each one.
func (o *Op) FlushReplayIfFull() {
	if rp := &o.task.replayer; rp.rows%MaxPartSize == 0 && !o.Failed() {
		rp.flushRows()
	}
}

// addReplayProbes adds the probes that a replay needs to the consumers of a stage's first operator.
func (rp *Replayer) addReplayProbes(outs [][]any) [][]any {
	if rp.task.cfg.Subgraph == nil || len(outs) == 0 {
		return outs
	}
	if rp.task.cfg.Subgraph.Retracts { // all consumers share the metadata, so this probe must come first
		retract := Probe(func(m *model.Meta, _ any) { m.Pane.Retraction = true })
		outs[0] = slices.Insert(outs[0], 0, any(retract))
	}
	outs[0] = append(outs[0], Probe(func(*model.Meta, any) { rp.rows++ }))
	return outs
}

// addZoneProbe adds a probe to the consumers of a table whose rows have times. It sets Snapshot.StoresZonedTimes, and
// during an upgrade also Replayed.HasOffsets.
func (rp *Replayer) addZoneProbe(table *model.Node, outs [][]any) [][]any {
	if len(rp.task.cfg.Taps) == 0 || len(outs) == 0 || !CanReplay(table.Outputs[0]) {
		return outs
	}
	hasZonedTime := contents.NewZoneCheck(table.Outputs[0].Type)
	if hasZonedTime == nil {
		return outs
	}
	outs[0] = append(outs[0], Probe(func(_ *model.Meta, row any) {
		rp.storesZonedTimes = rp.storesZonedTimes || hasZonedTime(reflect.ValueOf(row).UnsafePointer())
	}))
	if rp.task.cfg.Subgraph == nil {
		return outs
	}

	hasOffset := contents.NewOffsetCheck(table.Outputs[0].Type)
	outs[0] = append(outs[0], Probe(func(_ *model.Meta, row any) {
		rp.hasOffsets = rp.hasOffsets || hasOffset(reflect.ValueOf(row).UnsafePointer())
	}))
	return outs
}

// RepeatCalls resubmits the asynchronous calls in Config.Resumes, which must be loaded, and emits their results.
func (rp *Replayer) RepeatCalls() error {
	func() {
		defer rp.task.recover()
		rp.task.resubmitInFlight(rp.task.sentWatermark)
		rp.task.emitPendingResults()
	}()
	return rp.task.err
}

// A Correction is a row to add to a consumer, or to retract from it. Row points to the element.
type Correction struct {
	Meta   model.Meta
	Row    any
	Origin int // the row's origin key group, if the tap keeps it
}

// Correct passes corrections to a tapped input as one atomic update with the given event time. The tap does not observe
// them. Correct returns false if the task does not feed that input.
func (rp *Replayer) Correct(tap *Tap, at model.Timestamp, rows []Correction) (fed bool, err error) {
	i := slices.IndexFunc(rp.task.taps, func(p *tapProbe) bool { return p.Tap == tap && p.next != nil })
	if i < 0 {
		return false, nil
	}
	func() {
		defer rp.task.recover()
		next := UntypedEmit(rp.task.taps[i].next)
		rp.task.beginUpdate(at)
		for j := 0; j < len(rows) && rp.task.err == nil; j++ {
			rp.task.setOriginKeyGroup(rows[j].Origin)
			next(&rows[j].Meta, rows[j].Row)
		}
		rp.task.clearOriginKeyGroup()
		rp.task.endUpdate()
	}()
	return true, rp.task.err
}
