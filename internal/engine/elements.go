package engine

import (
	"context"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
)

// This file passes runs of elements between the operators of a stage. Every operator has an Emit, and may take runs
// besides. A run begins at the head of a stage, and is over before the step is. So watermarks and barriers never meet one.
// Nothing gathers single elements into a run, since their owner may reuse their memory once the Emit returns.
//
// None of this is generic. An operator that takes runs adds one closure for each type: its loop.
// Functions that make closures are not inlined, since Go would copy these into their generic callers.

// RunLength is how many elements a run has at most. Two runs of large structs fit into the first cache.
// An index fits into a byte.
const RunLength = 128

// Elements are a run: at least one element, all with the same window and pane. They belong to the operator that
// emits them, as a single element does. Who takes them keeps nothing, and changes only At and Meta.Timestamp.
// They are never retractions, nor part of an update.
type Elements struct {
	// Meta has the window and the pane.
	Meta model.Meta
	// Times has the timestamp of each element. Its length is that of the run.
	Times []model.Timestamp
	// Values is a []T that begins with the elements.
	Values any
	// At is the index of the element that user code has. See [Op.EnterRun].
	At int
}

// MetaOf returns the Meta of element i. It is valid until the next call.
func (e *Elements) MetaOf(i int) *model.Meta {
	e.Meta.Timestamp = e.Times[i]
	return &e.Meta
}

// OnRun says that f takes runs of o's input. F has the effect of o's Emit for each element.
func (o *Op) OnRun(f func(in *Elements)) { o.takeRun = f }

// PassRuns says that o emits each element as it came. Then o takes runs if all that take its output do.
func (o *Op) PassRuns() { o.passes = true }

// EnterRun is [Op.Enter] for a run. The caller sets e.At before user code gets an element, which costs one store.
func (o *Op) EnterRun(e *Elements) { o.Enter(&e.Meta, e) }

// EnterAt is [Op.Enter] for element i of e. It returns the Meta of that element. An operator calls it before it emits
// a result alone: a sender hashes a key without an Enter of its own, so a panic there names this element.
func (o *Op) EnterAt(e *Elements, i int) *model.Meta {
	e.At = i
	o.EnterRun(e)
	return e.MetaOf(i)
}

// EmitRun passes e to all that take the first output of o. If one of them takes no runs, it does nothing and returns
// false. The caller then emits the elements one by one.
func (o *Op) EmitRun(e *Elements) bool {
	if !o.emitsRuns() {
		return false
	}
	o.emitRun(e)
	return true
}

func (o *Op) emitRun(e *Elements) {
	for _, next := range o.next {
		if next.passes {
			next.emitRun(e)
		} else {
			next.takeRun(e)
		}
	}
}

// emitsRuns reports whether all that take the first output of o take runs. The answer may change when a sink opens its
// writer. A task that may set elements aside has no runs, since its filters are Emits.
func (o *Op) emitsRuns() bool {
	for _, next := range o.next {
		if next.takeRun == nil && !(next.passes && next.emitsRuns()) {
			return false
		}
	}
	return len(o.next) > 0 && !o.Screens()
}

// keepsRuns reports whether what o emits stays in runs up to the end of the stage.
func (o *Op) keepsRuns() bool {
	for _, next := range o.next {
		if len(next.next) > 0 && !next.keepsRuns() {
			return false
		}
	}
	return o.emitsRuns()
}

// element returns what user code has got last. The value is nil if that was a run, and the code has not said where it is.
func (c *cursor) element() (*model.Meta, any) {
	e, ok := c.v.(*Elements)
	switch {
	case !ok:
		return c.meta, pointee(c.v)
	case e.At < 0 || e.At >= len(e.Times):
		return c.meta, nil
	}
	return e.MetaOf(e.At), pointee(reflect.ValueOf(e.Values).Index(e.At).Addr().Interface())
}

// A poll is the Poll of a [SplitReader].
type poll = func(ctx context.Context, max int) (source.Status, error)

// A fill is the Fill of a [source.Filler], into the Values of a run.
type fill func(ctx context.Context, times []model.Timestamp) (int, source.Status, error)

// polling returns a poll that reads runs into e by f, or single elements by read if the stage takes no runs, or r has none now.
//
//go:noinline
func (o *Op) polling(r untypedReader, e *Elements, f fill, read poll) poll {
	wrapper, wraps := r.(fillsNow)
	return func(ctx context.Context, max int) (source.Status, error) {
		if max < 1 || wraps && !wrapper.Fills() || !o.emitsRuns() {
			return read(ctx, max)
		}
		if e.Times == nil {
			e.Meta, e.Times = model.Meta{Window: model.GlobalWindow, Pane: model.NoPane}, make([]model.Timestamp, RunLength)
		}
		for left := max; ; {
			room := min(left, RunLength)
			n, st, err := f(ctx, e.Times[:room])
			if n < 0 || n > room {
				return st, fmt.Errorf("its Fill had room for %d elements, and says that it has set %d; return how many it has set", room, n)
			}
			if n > 0 {
				if left == max {
					o.task.observe(Emitting)
				}
				o.Counts.Read += int64(n)
				e.Times = e.Times[:n]
				o.emitRun(e)
				o.task.cursor.op = nil // the reader's own code again
			}
			if left -= n; left == 0 || n < room || st != (source.Status{}) || err != nil || o.Failed() {
				return st, err
			}
		}
	}
}

// writeRuns makes the op of a sink take runs. Write is the WriteAll of a [sink.AllWriter], for the Values of a run.
//
//go:noinline
func (o *Op) writeRuns(write func(values any, m *sink.Metas) error) {
	w := o.Node.Inputs[0].Windowing
	if !w.Assigned && !isGlobal(w.Strategy.Windows) { // each element has windows of its own
		return
	}
	var run Elements
	var m sink.Metas
	o.OnRun(func(in *Elements) {
		if o.Failed() {
			return
		}
		if run = *in; !w.Assigned {
			run.Meta.Window = model.GlobalWindow
		}
		n := len(run.Times)
		m = sink.Metas{Window: run.Meta.Window, Pane: run.Meta.Pane, Times: run.Times[:n:n], At: -1}
		defer func() { // also in a panic, before the task asks the cursor
			run.At = m.At
			o.Counts.Written += int64(min(max(m.At, 0), n))
		}()
		o.EnterRun(&run)
		if err := write(run.Values, &m); err != nil {
			run.At = m.At
			o.failHere(err)
			return
		}
		m.At = n
	})
}
