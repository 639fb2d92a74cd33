package transforms

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/windowing"
)

// Window sets the windowing strategy, which assigns elements to windows and determines when each window fires:
// PCollection[T] -> PCollection[T].
//
//	perMinute := transforms.Count(transforms.Window(words, model.WindowingStrategy{
//		Windows: windowing.Fixed{Size: time.Minute},
//	}))
//
// Apply it upstream of an aggregation such as [Count], which then produces results per window. Elements are
// unchanged, and are assigned to windows by their event timestamps.
//
// If no results appear, the watermark has probably stalled; see docs/connectors/sources.md. For triggers and late data, see
// docs/guide/triggers.md.
//
// To aggregate a [Table] by time, such as revenue per five minutes with refunds, do not use Window. Put a time bucket
// in the key instead; see docs/guide/tables.md. An expired window drops the retraction of a row that changes later, so
// its result keeps the old row. [WithTimestamps] does not prevent that, and a Lateness only postpones it. A windowed
// table needs one of the two, and is correct only if no row changes after its window has expired. If the table is
// unbounded, the job therefore warns at its start, unless the aggregation has [model.ExpectDrops] or a [model.LateData].
//
// State: none. Downstream aggregations keep each window until the watermark passes its end plus s.Lateness.
//
//go:noinline
func Window[T any](c model.PCollection[T], s model.WindowingStrategy, opts ...model.Option) model.PCollection[T] {
	byElement, usesElement := s.Windows.(engine.ElementAssigner[T])
	p, n := addWindow(c, s, reflect.TypeFor[T](), usesElement, opts, func(op *engine.Op, outs [][]any) any {
		next := engine.Tee[T](outs[0])
		if usesElement {
			return engine.ExplodeWindowsByValue(op, s.Windows, byElement, next)
		}
		return engine.ExplodeWindows(op, windowingToAssign(op), next)
	})
	return model.OutputOf[T](p, n, 0)
}

// addWindow adds a Window for elements of type t. usesElement reports whether its window function inspects such elements.
//
//go:noinline
func addWindow(c model.Input, s model.WindowingStrategy, t reflect.Type, usesElement bool, opts []model.Option, spec engine.FuseFunc) (*model.Pipeline, *model.Node) {
	// If windows depend on the element, they must be assigned here, before a downstream transform changes it.
	_, global := s.Windows.(windowing.Global)
	d := model.Definition{
		Kind:      "Window",
		Class:     model.Fused,
		Spec:      spec,
		Inputs:    inputList(c),
		Err:       checkStrategy(s, t, usesElement),
		Windowing: &model.Windowing{Strategy: s, Assigned: usesElement || global},
		Traits:    model.Traits{KeepsAll: true, KeepsKeys: true, Rewindows: true, WindowsTable: windowsTable(c, s)},
		Options:   opts,
	}
	if !usesElement {
		d.Err = errors.Join(d.Err, checkWindowedTable(c, s))
	}
	return addSingleOutput(c.Pipeline(), t, d)
}

// windowingToAssign returns the windowing that the operator of a Window transform applies. The operator assigns only
// the global window; other windows are assigned later, by the downstream aggregation.
//
//go:noinline
func windowingToAssign(op *engine.Op) *model.Windowing {
	if op.Node.Outputs[0].Windowing.Assigned {
		return &model.Windowing{}
	}
	op.ForwardBatches()
	return &model.Windowing{Assigned: true}
}

// mayRetractFromExpiredWindows reports whether c has retractions that may arrive after their windows in s have expired.
func mayRetractFromExpiredWindows(c model.Input, s model.WindowingStrategy) bool {
	w := windowingOf(c)
	if w == nil || w.TakenBack == nil || normalizeStrategy(s).Windows == nil {
		return false
	}
	return normalizeStrategy(w.TakenBack.Strategy).Windows == nil && w.TakenBack.Strategy.Timestamps != model.EndOfWindow
}

// windowsTable reports whether s assigns the rows of a table to windows that expire. The results of [CombineOver] are not
// a table, because its own Lateness limits their corrections.
func windowsTable(c model.Input, s model.WindowingStrategy) bool {
	if !mayRetractFromExpiredWindows(c, s) {
		return false
	}
	for rows := c.Collection(); rows.Windowing.TakenBack == windowingOf(c).TakenBack; rows = rows.Producer.Inputs[0] {
		if traits := rows.Producer.Traits; traits.AwaitsTime && !traits.KeepsTable {
			return false
		}
	}
	return true
}

// checkWindowedTable returns an error if windows without lateness are applied to a table. A row has the timestamp of
// its last update, so its retraction may fall into a closed window, which would keep the stale row. The same holds
// for [CombineOver] results that late elements correct.
func checkWindowedTable(c model.Input, s model.WindowingStrategy) error {
	if s.Lateness > 0 || !mayRetractFromExpiredWindows(c, s) {
		return nil
	}
	from := windowingOf(c).TakenBack
	for rows := c.Collection(); rows.Windowing.TakenBack == from; rows = rows.Producer.Inputs[0] {
		switch traits := rows.Producer.Traits; {
		case traits.Retimes: // the reassigned timestamps may stay the same when a row is updated
			return nil
		case traits.AwaitsTime && !traits.KeepsTable: // a CombineOver, whose output is not a table
			return fmt.Errorf("late elements correct the results in the input (created at %v), and a closed window would keep the uncorrected results; set Lateness to at least Preceding.Lateness, or remove Preceding.Lateness if late elements may be dropped", from.Site)
		}
	}
	return fmt.Errorf("input is a table (created at %v), and a closed window would keep rows that change later; to aggregate rows by time, remove the Window and put a time bucket in the key (see docs/guide/tables.md); or window the table's input stream and apply transforms.LatestPerKey, or window its changelog from transforms.Changes; or set Lateness to how long a row may change", from.Site)
}

func checkStrategy(s model.WindowingStrategy, t reflect.Type, usesElement bool) error {
	if s.Windows == nil {
		return errors.New("WindowingStrategy.Windows is not set; use a value of package windowing, such as windowing.Fixed{Size: time.Minute}")
	}
	err := s.Windows.Validate()
	if aware, ok := s.Windows.(model.ElementAware); ok && !usesElement {
		err = errors.Join(err, fmt.Errorf("the windows %v require elements of type %s, but the input has %v; use other windows, or convert the elements first", s.Windows, aware.ElementType(), t))
	}
	if s.Trigger != nil {
		terr := s.Trigger.Validate()
		if terr == nil && !s.MayFinish && s.Trigger.Finishes(s.Lateness) {
			terr = fmt.Errorf("the trigger %v may finish before its window expires, and later elements would be dropped; wrap the trigger in triggers.Repeatedly, or set WindowingStrategy.MayFinish to accept that", s.Trigger)
		}
		err = errors.Join(err, terr)
	}
	if s.Lateness < 0 {
		err = errors.Join(err, fmt.Errorf("WindowingStrategy.Lateness is %v; it must not be negative", s.Lateness))
	}
	if s.Panes > model.Retracting {
		err = errors.Join(err, fmt.Errorf("WindowingStrategy.Panes is %v; it must be model.Discarding, model.Accumulating or model.Retracting", s.Panes))
	}
	if s.Panes == 0 && (s.Trigger != nil || s.Lateness > 0) {
		err = errors.Join(err, errors.New("WindowingStrategy.Panes is not set, and with a Trigger or a Lateness a window may have several panes; set it to model.Discarding, model.Accumulating or model.Retracting"))
	}
	return err
}
