package transforms

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/windowing"
)

// Window says to which windows elements belong, and when each window has results:
// PCollection[T] -> PCollection[T].
//
//	perMinute := transforms.Count(transforms.Window(words, model.WindowingStrategy{
//		Windows: windowing.Fixed{Size: time.Minute},
//	}))
//
// It belongs in front of a grouping, such as [Count], which then has a result for each
// window. It changes no element. An element's windows follow from its timestamp, which the
// source gives it.
//
// If no results come, the watermark probably stands still: see docs/sources.md.
// docs/triggers.md shows when a window has results, and what happens to late elements.
//
// The rows of a [Table] change, and so do their timestamps. A window that has ended would keep old rows. So windows
// behind a table need a Lateness, or rows with a time of their own, from [WithTimestamps].
//
// State: none here. Groupings that follow keep each window until the watermark passes its
// end plus s.Lateness.
func Window[T any](c model.PCollection[T], s model.WindowingStrategy, opts ...model.Option) model.PCollection[T] {
	d := model.Definition{
		Kind:      "Window",
		Class:     model.Fused,
		Inputs:    in(c),
		Err:       checkStrategy[T](s),
		Windowing: &model.Windowing{Strategy: s},
		Traits:    model.Traits{KeepsAll: true, KeepsKeys: true, Rewindows: true},
		Options:   opts,
	}
	byElement, looks := s.Windows.(model.ElementWindowFn[T])
	if !looks {
		d.Err = errors.Join(d.Err, keepsRows(c, s))
	}
	// If windows depend on the element, they must be assigned before it changes.
	_, global := s.Windows.(windowing.Global)
	d.Windowing.Assigned = looks || global
	d.Spec = fuse[T, T](func(op *engine.Op, next engine.Emit[T]) engine.Emit[T] {
		if looks {
			return engine.ExplodeBy(op, byElement, next)
		}
		if global {
			return engine.Explode(op, &model.Windowing{}, next)
		}
		op.PassRuns()
		return next
	})
	return model.Add1[T](c.Pipeline(), d)
}

// keepsRows returns an error if windows without a lateness would divide a table. A row has the timestamp of its last
// change. So a new row may be in another window than the one that it replaces. If that has ended, it keeps the old row.
// A window that has ended also keeps the results of a [CombineOver] that late elements correct afterwards.
func keepsRows(c model.Input, s model.WindowingStrategy) error {
	w := windowingOf(c)
	if w == nil || w.TakenBack == nil || normal(s).Windows == nil || s.Lateness > 0 {
		return nil
	}
	from := w.TakenBack
	if normal(from.Strategy).Windows != nil || from.Strategy.Timestamps == model.EndOfWindow {
		return nil
	}
	for rows := c.Collection(); rows.Windowing.TakenBack == from; rows = rows.Producer.Inputs[0] {
		switch traits := rows.Producer.Traits; {
		case traits.Retimes: // each row may have a time that stays the same
			return nil
		case traits.AwaitsTime: // a CombineOver, whose results are no table
			return fmt.Errorf("late elements correct the results in its input (made at %v), and a window that has ended would keep the old ones; set Lateness to that of transforms.Preceding or longer, or leave out the latter if late elements may be dropped", from.Site)
		}
	}
	return fmt.Errorf("its input is a table (made at %v), and a window that has ended would keep rows that change afterwards; put the stream that the table is made of into windows, with transforms.LatestPerKey behind them, or the log of the table, from transforms.Changes; or set Lateness to how long a row may change; or, if each row has a time of its own that stays the same, set that in front, with transforms.WithTimestamps", from.Site)
}

func checkStrategy[T any](s model.WindowingStrategy) error {
	if s.Windows == nil {
		return errors.New("WindowingStrategy.Windows is not set; use a value of package windowing, such as windowing.Fixed{Size: time.Minute}")
	}
	err := s.Windows.Validate()
	if aware, ok := s.Windows.(model.ElementAware); ok {
		if _, ok := s.Windows.(model.ElementWindowFn[T]); !ok {
			err = errors.Join(err, fmt.Errorf("the windows %v look at each element, which must be %s, and the elements here are %v; use other windows, or convert the elements first", s.Windows, aware.ElementType(), reflect.TypeFor[T]()))
		}
	}
	if s.Trigger != nil {
		terr := s.Trigger.Validate()
		if terr == nil && !s.MayFinish && s.Trigger.Finishes(s.Lateness) {
			terr = fmt.Errorf("the trigger %v may finish before its window and Lateness are over, and the elements that come after that would be dropped; put the trigger into triggers.Repeatedly, or set WindowingStrategy.MayFinish if they may be dropped", s.Trigger)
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
