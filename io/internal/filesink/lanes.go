package filesink

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/state"
)

// laneCount is part of the stored state, and must not change. It is prime, because the origin key groups of tasks are
// often multiples of a power of two.
const laneCount = 31

// An openPartition is a partition that a lane has not ended. Checkpoints contain it.
type openPartition struct {
	PeriodEnd model.Timestamp
	HasRows   bool
}

// laneCells are the state of one lane.
type laneCells struct {
	windowing model.WindowingStrategy // of the rows
	open      state.Map[string, openPartition]
	expiries  state.EventTimerFamily // by partition
	// endedUntil is the end of the latest ended period. It keeps partitions complete if an upgrade raises the lateness.
	endedUntil state.Value[model.Timestamp]
}

func newLaneCells(m marking, c *model.Collection) *laneCells {
	l := &laneCells{
		// The name makes it an incompatible upgrade to move the marker to another level.
		open:       state.NewMap[string, openPartition](fmt.Sprintf("partitions of level %d", m.depth)),
		expiries:   state.NewEventTimerFamily("expiries"),
		endedUntil: state.NewValue[model.Timestamp]("ended until"),
	}
	if c != nil {
		l.windowing = c.Windowing.Strategy
	}
	return l
}

func (l *laneCells) hasEnded(s state.Scope, periodEnd model.Timestamp) bool {
	until, ok := l.endedUntil.Lookup(s)
	return ok && periodEnd <= until
}

// start opens a partition. Even an expired one gets an end, because another lane may have accepted its rows.
func (l *laneCells) start(s state.Scope, r *route) {
	if _, isOpen := l.open.Lookup(s, r.Partition); !isOpen {
		l.open.Put(s, r.Partition, openPartition{PeriodEnd: r.PeriodEnd})
		l.expiries.Set(s, r.Partition, expiryOfPeriod(r.PeriodEnd, l.windowing))
	}
}

// admit reports whether the partition of a row still accepts it.
func (l *laneCells) admit(s state.Scope, r *route, watermark model.Timestamp) bool {
	if l.open.Get(s, r.Partition).HasRows {
		return true
	}
	if l.hasEnded(s, r.PeriodEnd) || expiryOfPeriod(r.PeriodEnd, l.windowing) <= watermark {
		return false
	}
	l.start(s, r)
	l.open.Put(s, r.Partition, openPartition{r.PeriodEnd, true})
	return true
}

// expire returns the end of a timer's partition, or false if an upgrade has postponed it.
func (l *laneCells) expire(s state.Scope, f *dofn.KeyedFiring) (route, bool) {
	partition := l.open.Get(s, f.Tag)
	if expiry := expiryOfPeriod(partition.PeriodEnd, l.windowing); expiry > f.At {
		l.expiries.Set(s, f.Tag, expiry)
		return route{}, false
	}
	l.open.Remove(s, f.Tag)
	if !l.hasEnded(s, partition.PeriodEnd) {
		l.endedUntil.Set(s, partition.PeriodEnd)
	}
	return route{Partition: f.Tag, Lane: dofn.FiringKey[int](f), HasRows: partition.HasRows}, true
}

// addLanes adds the transforms before a markedSink. The options may request the dropped rows.
func addLanes[T any](c model.PCollection[T], s *Sink[T], late []model.Option) model.PCollection[laneElement[T]] {
	p := c.Pipeline()
	cells := newLaneCells(s.Files.marking, c.Collection())
	s.WindowedBy(cells.windowing.Windows)
	routed := model.Add1[model.KV[int, laneElement[T]]](p, model.Definition{
		Kind: "RouteRows", Class: model.Fused, Inputs: []model.Input{c}, Windowing: &model.Windowing{Assigned: true},
		Err: s.Files.checkMarkedInput(p, c.Collection()),
		Spec: engine.FuseFunc(func(op *engine.Op, outs [][]any) any {
			return routeRows(op, s, engine.Tee[model.KV[int, laneElement[T]]](outs[0]))
		}),
	})

	layout, layoutErr := binding.Bind(nil, []state.Cell{cells.open, cells.expiries, cells.endedUntil})
	hash, hashErr := coder.HashOf[int]()
	calls := func(op *engine.Op, outs [][]any, s binding.Scope) dofn.KeyedCalls[int, laneElement[T]] {
		return laneCalls[T](op, outs, s, cells)
	}
	n := p.Add(model.Definition{
		Kind: "CompletePartitions", Class: model.Exchange, Inputs: []model.Input{routed}, Err: errors.Join(layoutErr, hashErr),
		Outputs: []reflect.Type{reflect.TypeFor[laneElement[T]](), reflect.TypeFor[model.LateElement[T]]()},
		Traits:  model.Traits{AwaitsTime: true},
		Spec:    dofn.NewKeyedExchange(&dofn.KeyedSpec[int, laneElement[T]]{Hash: hash, Layout: layout, Calls: calls}),
	})
	model.GiveLate(p, late, func() model.PCollection[model.LateElement[T]] {
		if n != nil {
			n.Outputs[1].Late = true
		}
		return model.OutputOf[model.LateElement[T]](p, n, 1)
	})
	return model.OutputOf[laneElement[T]](p, n, 0)
}

func laneCalls[T any](op *engine.Op, outs [][]any, s state.Scope, cells *laneCells) (calls dofn.KeyedCalls[int, laneElement[T]]) {
	next := engine.Tee[laneElement[T]](outs[0])
	dropped := engine.Tee[model.LateElement[T]](outs[1])

	calls.Process = func(m *model.Meta, e *engine.KeyedElement[int, laneElement[T]]) error {
		r := &e.Value.Route
		watermark := op.FirstInputWatermark()
		if r.Dir != "" && cells.admit(s, r, watermark) {
			next(m, &e.Value)
			return nil
		}

		op.Counts.OnTime-- // the engine counts every element of the global window as on time
		if r.Dir == "" {
			cells.start(s, r)
			return nil
		}
		op.Counts.Dropped++
		op.TraceDropped()
		if op.NeedsDroppedSample() {
			op.RecordDroppedSample(r.Partition, e.Value.Row, m.Timestamp, watermark)
		}
		dropped(&model.Meta{Timestamp: watermark, Window: model.GlobalWindow, Pane: model.NoPane},
			&model.LateElement[T]{Value: e.Value.Row, Timestamp: m.Timestamp, Window: r.Window, Watermark: watermark, Reason: model.TooLate})
		return nil
	}
	calls.OnTimer = func(m *model.Meta, f *dofn.KeyedFiring) error {
		if end, ok := cells.expire(s, f); ok {
			next(m, &laneElement[T]{Route: end})
		}
		return nil
	}
	return calls
}
