// Package transforms has the verbs of pipelines: functions from typed PCollections to typed
// PCollections.
//
// The doc of a verb gives its schematic type, such as PCollection[T] -> PCollection[U]. A
// verb adds a node to the pipeline, and runs nothing. A mistake in its arguments is recorded
// in the pipeline, with the caller's line. Transforms that build on its result are then left
// out.
//
// Many tasks call the function of a verb at once. So it needs a lock to change a variable
// that they share. It must not change the elements that it is given, since other transforms
// may see them. If it panics, the run ends with an error.
package transforms

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/triggers"
)

func in(cs ...model.Input) []model.Input { return cs }

// fused adds a transform that works element by element.
//
// Go compiles a generic function again for each set of types, and copies into it what it can inline. So the
// definitions of common verbs are made by plain functions that are not inlined.
//
//go:noinline
func fused[T, U any](c model.PCollection[T], kind string, traits model.Traits, missing bool, f func(*engine.Op, engine.Emit[U]) engine.Emit[T], opts []model.Option) model.PCollection[U] {
	spec := func(op *engine.Op, outs [][]any) any { return f(op, engine.Tee[U](outs[0])) } // a call of fuse would compile one function more
	p, n := addFused(c, kind, traits, missing, spec, reflect.TypeFor[U](), opts)
	return model.OutputOf[U](p, n, 0)
}

//go:noinline
func addFused(c model.Input, kind string, traits model.Traits, missing bool, spec engine.FuseFunc, out reflect.Type, opts []model.Option) (*model.Pipeline, *model.Node) {
	return add1(c.Pipeline(), out, model.Definition{
		Kind:    kind,
		Class:   model.Fused,
		Spec:    spec,
		Inputs:  in(c),
		Err:     required(missing),
		Traits:  traits,
		Options: opts,
	})
}

// add1 adds a transform with one output, of type out.
func add1(p *model.Pipeline, out reflect.Type, d model.Definition) (*model.Pipeline, *model.Node) {
	d.Outputs = []reflect.Type{out}
	return p, p.Add(d)
}

// fuse returns the FusedSpec of a transform with one output.
//
//go:noinline
func fuse[T, U any](f func(op *engine.Op, next engine.Emit[U]) engine.Emit[T]) engine.FuseFunc {
	return func(op *engine.Op, outs [][]any) any { return f(op, engine.Tee[U](outs[0])) }
}

// required returns an error if a function is missing.
//
//go:noinline
func required(missing bool) error {
	if missing {
		return errors.New("the function is nil")
	}
	return nil
}

// hashOf returns the hash function of keys K, or an error if K cannot be a key.
func hashOf[K comparable]() (func(*K) uint64, error) {
	return coder.HashOf[K]()
}

// canEncode returns an error if values of type t cannot be sent to other tasks or saved.
func canEncode(t reflect.Type, what string) error {
	err := coder.Check(t)
	switch {
	case err == nil:
		return nil
	case strings.Contains(err.Error(), "iter.Seq["):
		return fmt.Errorf("the %s (%v) holds a sequence, and a sequence cannot be kept; make a slice of it first, with slices.Collect in a transforms.Map", what, t)
	}
	return fmt.Errorf("the %s cannot be encoded: %w", what, err)
}

// encodeOf returns the encoding of type t, or the error of canEncode.
func encodeOf(t reflect.Type, what string) (*coder.Untyped, error) {
	if err := canEncode(t, what); err != nil {
		return nil, err
	}
	return coder.ForType(t)
}

// groupable returns an error if cs cannot be grouped in the windows that they have.
func groupable(cs ...model.Input) error {
	var errs []error
	var seen []*model.Collection
	for _, c := range cs {
		col := c.Collection()
		if col == nil || slices.Contains(seen, col) {
			continue
		}
		seen = append(seen, col)
		w := col.Windowing
		if w.Retractions && w.Strategy.Panes != model.Retracting {
			errs = append(errs, fmt.Errorf("its input has retractions, since the Panes of a grouping before it are model.Retracting, and its own windows (%v, set at %v) cannot pass them on; set their Panes to model.Retracting, too", w.Strategy, w.Site))
			continue
		}
		errs = append(errs, countsOnce(w))
	}
	if from := endless(cs...); from != "" {
		errs = append(errs, fmt.Errorf("it would never emit anything: its input has no end (%s) and is in the global window; put it into other windows with transforms.Window, or set a Trigger there, such as triggers.Repeatedly{Trigger: triggers.AfterCount{N: 100}}", from))
	}
	return errors.Join(errs...)
}

// countsOnce returns an error if a grouping over w would count a result again with each
// pane.
func countsOnce(w *model.Windowing) error {
	if w.Several == nil {
		return nil
	}
	return fmt.Errorf("its input may have several panes of the same result (%v, set at %v), and would count each of them; set Panes to model.Retracting there, so that a pane takes back the one before; or put transforms.EachPane in between if each pane is to count", w.Several.Strategy, w.Several.Site)
}

// severalPanes reports whether a window may have more than one pane.
func severalPanes(s model.WindowingStrategy) bool {
	_, merging := s.Windows.(model.MergingWindowFn) // these may grow after a pane, and fire again
	switch t := normal(s).Trigger.(type) {
	case nil:
		return s.Lateness > 0
	case triggers.AfterWatermark:
		return t.Early != nil || s.Lateness > 0 && (t.Late != nil || merging)
	case triggers.Never:
		return false
	case triggers.AfterCount, triggers.AfterProcessingTime:
		return merging
	}
	return true
}

// keepsPanes checks the input of a grouping that needs all elements of a window at once. It
// returns an error if a pane may have only the new ones. What says what would go wrong.
func keepsPanes(c model.Input, what string) error {
	w := windowingOf(c)
	if w == nil || normal(w.Strategy).Panes != 0 || !severalPanes(w.Strategy) {
		return nil
	}
	return fmt.Errorf("its windows may have several panes (%v, set at %v), and with Discarding ones it would %s; set Panes to model.Retracting there, or to model.Accumulating if each pane is to have everything again", w.Strategy, w.Site, what)
}

// endless names the sources of the cs whose windows never fire: the input has no end, and is
// in the global window under the default trigger.
func endless(cs ...model.Input) string {
	var from []string
	for _, c := range cs {
		col := c.Collection()
		if col == nil || !col.Unbounded {
			continue
		}
		if s := normal(col.Windowing.Strategy); s.Windows != nil || s.Trigger != nil {
			continue
		}
		n := col.Producer
		for n.Class != model.Source {
			n = n.Inputs[slices.IndexFunc(n.Inputs, func(c *model.Collection) bool { return c.Unbounded })].Producer
		}
		if name := fmt.Sprintf("%s at %v", n.Name, n.Site); !slices.Contains(from, name) {
			from = append(from, name)
		}
	}
	return strings.Join(from, " and ")
}

// carried returns the output windowing of a transform that emits into the window of its
// element.
//
//go:noinline
func carried(c model.Input) *model.Windowing {
	if col := c.Collection(); col != nil {
		return col.Windowing.Carried()
	}
	return nil
}

// grouped returns the output windowing of a grouping.
func grouped(c model.Input) *model.Windowing {
	col := c.Collection()
	if col == nil {
		return nil
	}
	w := *col.Windowing
	w.Assigned, w.Grouped = true, true
	w.Retractions, w.Several, w.TakenBack = false, nil, nil
	switch {
	case !severalPanes(w.Strategy):
	case w.Strategy.Panes == model.Retracting:
		w.Retractions, w.TakenBack = true, col.Windowing
	default:
		w.Several = col.Windowing
	}
	return &w
}
