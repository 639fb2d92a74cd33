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

func inputList(cs ...model.Input) []model.Input { return cs }

// addElementwise adds an element-wise transform.
//
// Go instantiates a generic function, including everything inlined into it, for each set of type arguments. To limit
// code size, common transforms build their definitions in non-generic, non-inlined functions.
//
//go:noinline
func addElementwise[T, U any](c model.PCollection[T], kind string, traits model.Traits, missing bool, f func(*engine.Op, engine.Emit[U]) engine.Emit[T], opts []model.Option) model.PCollection[U] {
	spec := func(op *engine.Op, outs [][]any) any { return f(op, engine.Tee[U](outs[0])) } // avoids instantiating singleOutputFusedSpec
	p, n := addFused(c, kind, traits, missing, spec, reflect.TypeFor[U](), opts)
	return model.OutputOf[U](p, n, 0)
}

//go:noinline
func addFused(c model.Input, kind string, traits model.Traits, missing bool, spec engine.FuseFunc, out reflect.Type, opts []model.Option) (*model.Pipeline, *model.Node) {
	return addSingleOutput(c.Pipeline(), out, model.Definition{
		Kind:    kind,
		Class:   model.Fused,
		Spec:    spec,
		Inputs:  inputList(c),
		Err:     checkFunctionNotNil(missing),
		Traits:  traits,
		Options: opts,
	})
}

// addSingleOutput adds a transform with one output, of type out.
func addSingleOutput(p *model.Pipeline, out reflect.Type, d model.Definition) (*model.Pipeline, *model.Node) {
	d.Outputs = []reflect.Type{out}
	return p, p.Add(d)
}

// singleOutputFusedSpec returns the FusedSpec of a transform with one output.
//
//go:noinline
func singleOutputFusedSpec[T, U any](f func(op *engine.Op, next engine.Emit[U]) engine.Emit[T]) engine.FuseFunc {
	return func(op *engine.Op, outs [][]any) any { return f(op, engine.Tee[U](outs[0])) }
}

// checkFunctionNotNil returns an error if the user's function is nil.
//
//go:noinline
func checkFunctionNotNil(missing bool) error {
	if missing {
		return errors.New("the function is nil")
	}
	return nil
}

// hashOf returns the hash function of keys K, or an error if K cannot be a key.
func hashOf[K comparable]() (func(*K) uint64, error) {
	return coder.HashOf[K]()
}

// checkEncodable returns an error if values of type t cannot be sent to other tasks or saved.
func checkEncodable(t reflect.Type, role string) error {
	err := coder.Check(t)
	switch {
	case err == nil:
		return nil
	case strings.Contains(err.Error(), "iter.Seq["):
		return fmt.Errorf("the %s (%v) contains an iter.Seq, which cannot be stored; convert it to a slice first, with slices.Collect in a transforms.Map", role, t)
	}
	return fmt.Errorf("the %s cannot be encoded: %w", role, err)
}

// coderForType returns the coder for type t, or the error of checkEncodable.
func coderForType(t reflect.Type, role string) (*coder.Untyped, error) {
	if err := checkEncodable(t, role); err != nil {
		return nil, err
	}
	return coder.ForType(t)
}

// checkGroupable returns an error if cs cannot be grouped under their windowing strategy.
func checkGroupable(cs ...model.Input) error {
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
			errs = append(errs, fmt.Errorf("input has retractions from an upstream aggregation, but this transform's windows (%v, set at %v) cannot propagate them; set their Panes to model.Retracting, too", w.Strategy, w.Site))
			continue
		}
		errs = append(errs, rejectDoubleCounting(w))
	}
	if from := neverFiringSources(cs...); from != "" {
		errs = append(errs, fmt.Errorf("would never emit anything: the input is unbounded (%s) and in the global window; apply other windows with transforms.Window, or set a Trigger there, such as triggers.Repeatedly{Trigger: triggers.AfterCount{N: 100}}", from))
	}
	return errors.Join(errs...)
}

// rejectDoubleCounting returns an error if an input with windowing w may repeat a result in several panes, because an
// aggregation would count that result more than once.
func rejectDoubleCounting(w *model.Windowing) error {
	if w.Several == nil {
		return nil
	}
	return fmt.Errorf("input may have several panes per result (%v, set at %v), and each would be counted; set Panes to model.Retracting there, so that a pane retracts the previous one, or insert transforms.EachPane if every pane should count", w.Several.Strategy, w.Several.Site)
}

// mayHaveMultiplePanes reports whether a window may have more than one pane.
func mayHaveMultiplePanes(s model.WindowingStrategy) bool {
	_, merging := s.Windows.(model.MergingWindowFn) // merging windows may grow after a pane and fire again
	switch t := normalizeStrategy(s).Trigger.(type) {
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

// rejectDiscarding returns an error if c may have several Discarding panes per window. It is for transforms that need
// all elements of a window together. The consequence completes the phrase "the transform would ..." in the error
// message.
func rejectDiscarding(c model.Input, consequence string) error {
	w := windowingOf(c)
	if w == nil || normalizeStrategy(w.Strategy).Panes != 0 || !mayHaveMultiplePanes(w.Strategy) {
		return nil
	}
	return fmt.Errorf("windows may have several panes (%v, set at %v), and with Discarding panes the transform would %s; set Panes to model.Retracting there, or to model.Accumulating if each pane should repeat all results", w.Strategy, w.Site, consequence)
}

// neverFiringSources finds the unbounded inputs whose windows never fire, because they are in the global window with
// the default trigger. It returns the names of the sources of those inputs.
func neverFiringSources(cs ...model.Input) string {
	var from []string
	for _, c := range cs {
		col := c.Collection()
		if col == nil || !col.Unbounded {
			continue
		}
		if s := normalizeStrategy(col.Windowing.Strategy); s.Windows != nil || s.Trigger != nil {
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

// preservedWindowing returns the output windowing of a transform that emits into the window of its
// element.
//
//go:noinline
func preservedWindowing(c model.Input) *model.Windowing {
	if col := c.Collection(); col != nil {
		return col.Windowing.Carried()
	}
	return nil
}

// windowingAfterGrouping returns the output windowing of an aggregation.
func windowingAfterGrouping(c model.Input) *model.Windowing {
	col := c.Collection()
	if col == nil {
		return nil
	}
	w := *col.Windowing
	w.Assigned, w.Grouped = true, true
	w.Retractions, w.Several, w.TakenBack = false, nil, nil
	switch {
	case !mayHaveMultiplePanes(w.Strategy):
	case w.Strategy.Panes == model.Retracting:
		w.Retractions, w.TakenBack = true, col.Windowing
	default:
		w.Several = col.Windowing
	}
	return &w
}
