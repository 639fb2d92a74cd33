package tablerows

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/transforms/stateful"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/state"
)

// ExpiryAligner delays each deletion until the watermark reaches its timestamp. Later changes to the same row are
// queued behind the deletion, so that a new row is not joined with the rows that matched the deleted row. Other inserts
// are not delayed.
//
// Invariant: the queue of a key is in time order, and the timer is set for the first queued change.
type ExpiryAligner struct {
	delayedChanges state.Value[[]EncodedChange]
	releaseTimer   state.EventTimer
}

// NewExpiryAligner returns the operator for inputs whose rows have the given coders.
func NewExpiryAligner(rows []*coder.Untyped) ExpiryAligner {
	l := ExpiryAligner{state.NewValue[[]EncodedChange]("waiting"), state.NewEventTimer("due")}
	DeclareEncodedRows(l.delayedChanges, rows...)
	return l
}

// Cells returns the operator's state cells.
func (l ExpiryAligner) Cells() []state.Cell { return []state.Cell{l.delayedChanges, l.releaseTimer} }

// Callbacks returns the callbacks of one task. The operator has an output for each input of the join.
func (l ExpiryAligner) Callbacks(op *engine.Op, s state.Scope, outs [][]any) dofn.KeyedCalls[string, EncodedChange] {
	out := &alignedJoinOutput{op: op}
	for i := range outs {
		out.next = append(out.next, engine.Tee[EncodedRow](outs[i]))
	}
	out.mayHaveBufferedInserts = make([]bool, len(outs))
	return dofn.KeyedCalls[string, EncodedChange]{
		Process: func(_ *model.Meta, e *engine.KeyedElement[string, EncodedChange]) error {
			c := &e.Value
			waiting := l.delayedChanges.Get(s)
			sideHasDelayed := slices.ContainsFunc(waiting, func(w EncodedChange) bool { return w.Side == c.Side })
			if early := c.At > op.FirstInputWatermark() && !stateful.InputEnded(s); !sideHasDelayed && (len(c.New) > 0 || !early) {
				return out.emit(c)
			}
			i := len(waiting)
			for i > 0 && waiting[i-1].At > c.At && waiting[i-1].Side != c.Side {
				i--
			}
			waiting = slices.Insert(slices.Clone(waiting), i, *c)
			l.delayedChanges.Set(s, waiting)
			l.releaseTimer.Set(s, waiting[0].At)
			return nil
		},
		OnTimer: func(_ *model.Meta, f *dofn.KeyedFiring) error {
			waiting := l.delayedChanges.Get(s)
			for len(waiting) > 0 && (waiting[0].At <= f.At || stateful.InputEnded(s)) {
				if err := out.emit(&waiting[0]); err != nil {
					return err
				}
				waiting = waiting[1:]
			}
			if len(waiting) == 0 {
				l.delayedChanges.Clear(s)
				return nil
			}
			l.delayedChanges.Set(s, waiting)
			l.releaseTimer.Set(s, waiting[0].At)
			return nil
		},
	}
}

// An alignedJoinOutput emits each row change to the join input that the change belongs to.
//
// Each input is buffered in its own channel. A deletion must not overtake an insert buffered in another channel,
// because the two rows may join.
type alignedJoinOutput struct {
	op                     *engine.Op
	next                   []engine.Emit[EncodedRow]
	mayHaveBufferedInserts []bool // per input, whether inserts may still be buffered
}

func (o *alignedJoinOutput) emit(c *EncodedChange) error {
	if c.Side >= len(o.next) { // possible after an upgrade from state without row schemas
		return fmt.Errorf("restored state has a change for input %d, but there are now %d inputs; restore with all inputs, or rename the transform to start it with empty state (-allow-dropped-state)", c.Side+1, len(o.next))
	}
	for side, mayHaveInserts := range o.mayHaveBufferedInserts {
		if mayHaveInserts && side != c.Side && len(c.Old) > 0 {
			o.op.FlushBatches()
			clear(o.mayHaveBufferedInserts)
			break
		}
	}
	next := o.next[c.Side]
	o.op.BeginUpdate(c.At)
	for i := range c.Old {
		m := c.Old[i].Meta()
		m.Pane.Retraction = true
		next(&m, &c.Old[i])
	}
	for i := range c.New {
		m := c.New[i].Meta()
		next(&m, &c.New[i])
	}
	o.op.EndUpdate()
	o.mayHaveBufferedInserts[c.Side] = o.mayHaveBufferedInserts[c.Side] || len(c.New) > 0
	return nil
}
