package transforms

import (
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/state"
)

// checkKeyed returns the layout of fn's state cells, or an error if fn cannot be applied to collection c.
func checkKeyed[K comparable, V, U any](c model.PCollection[model.KV[K, V]], fn KeyedDoFn[K, V, U]) (*binding.Layout, error) {
	return checkDoFn(c, fn, keyedDoFnTypes{
		key: reflect.TypeFor[K](), value: reflect.TypeFor[V](), firing: reflect.TypeFor[Firing[K]](), output: reflect.TypeFor[Output[U]](),
		timer: reflect.TypeFor[timerDoFn[K, U]](), expiry: reflect.TypeFor[expiryDoFn[K, U]](), instancer: reflect.TypeFor[KeyedInstancer[K, V, U]](),
	})
}

// keyedDoFnTypes holds the reflected types of a KeyedDoFn.
type keyedDoFnTypes struct {
	key, value, firing, output reflect.Type
	timer, expiry, instancer   reflect.Type // the optional interfaces that a KeyedDoFn may implement
}

//go:noinline
func checkDoFn(c model.Input, fn interface{ Cells() []state.Cell }, types keyedDoFnTypes) (*binding.Layout, error) {
	if fn == nil {
		return nil, checkFunctionNotNil(true)
	}
	_, err := coder.ForKeyType(types.key)
	err = errors.Join(err, checkEncodable(types.value, "value"))
	layout, errCells := bindCells(fn, fn.Cells())
	err = errors.Join(err, errCells, checkOptionalMethods(fn, types))
	if errCells == nil {
		err = errors.Join(err, checkTimers(fn, types, layout), checkMergeableCells(c, layout))
	}
	return layout, errors.Join(err, checkDoFnPanes(c))
}

// checkDoFnPanes returns an error if the input of a stateful DoFn has retractions or repeated panes.
func checkDoFnPanes(c model.Input) error {
	w := windowingOf(c)
	if w == nil {
		return nil
	}
	var err error
	switch from := w.TakenBack; {
	case from == nil:
	case isTable(from.Strategy):
		err = tableInputError(from, "a DoFn cannot undo its state updates", ", or use an aggregation such as transforms.CombinePerKey")
	default:
		err = fmt.Errorf("input has retractions (its Panes are model.Retracting: %v, set at %v), and a DoFn cannot undo its state updates; insert transforms.Changes, or use an aggregation such as transforms.CombinePerKey", from.Strategy, from.Site)
	}
	return errors.Join(err, rejectDoubleCounting(w))
}

// bindCells binds the state cells declared by fn, and returns their layout.
func bindCells(fn any, cells []state.Cell) (*binding.Layout, error) {
	if _, ok := fn.(interface{ wrapsPlainFunction() }); ok {
		return binding.BindFunc(reflect.TypeOf(fn), cells)
	}
	return binding.Bind(reflect.TypeOf(fn), cells)
}

// checkTimers returns an error if the DoFn declares timers but lacks the methods that handle them.
func checkTimers(fn any, types keyedDoFnTypes, layout *binding.Layout) error {
	var names, processing []string
	for _, t := range layout.Timers {
		names = append(names, fmt.Sprintf("%q", t.Name))
		if t.Clock == binding.ProcessingTime {
			processing = append(processing, fmt.Sprintf("%q", t.Name))
		}
	}
	var err error
	if len(names) > 0 && !hasMethod(fn, "OnTimer") {
		err = fmt.Errorf("the DoFn has the timer %s but no method OnTimer; add OnTimer(context.Context, *%s, %s) error, which is called when a timer fires",
			strings.Join(names, ", "), plan.TypeName(types.firing), plan.TypeName(types.output))
	}
	if len(processing) > 0 && !hasMethod(fn, "OnWindowExpiration") {
		err = errors.Join(err, fmt.Errorf("processing-time timer %s does not fire after the window expires or the input ends; handle that case in a method OnWindowExpiration(context.Context, *%s, %s) error, which may be empty",
			strings.Join(processing, ", "), plan.TypeName(types.firing), plan.TypeName(types.output)))
	}
	return err
}

// checkOptionalMethods returns an error if an optional method has the wrong type, and so would never
// be called.
func checkOptionalMethods(fn any, types keyedDoFnTypes) error {
	return errors.Join(
		checkMethodSignature(fn, types.timer, "OnTimer"),
		checkMethodSignature(fn, types.expiry, "OnWindowExpiration"),
		checkMethodSignature(fn, types.instancer, "Instance"),
		checkMethodSignature(fn, reflect.TypeFor[Opener](), "Open"),
		checkMethodSignature(fn, reflect.TypeFor[Flusher](), "Flush"),
	)
}

func checkMethodSignature(fn any, optional reflect.Type, method string) error {
	if reflect.TypeOf(fn).Implements(optional) || !hasMethod(fn, method) {
		return nil
	}
	m, _ := reflect.TypeOf(fn).MethodByName(method)
	want, _ := optional.MethodByName(method)
	return fmt.Errorf("method %s is a %v; it must be a %v to be called", method, plan.TypeName(withoutReceiver(m.Type)), plan.TypeName(want.Type))
}

func hasMethod(fn any, method string) bool {
	_, ok := reflect.TypeOf(fn).MethodByName(method)
	return ok
}

// withoutReceiver returns the type of a method as a function, without its receiver.
func withoutReceiver(t reflect.Type) reflect.Type {
	in := make([]reflect.Type, 0, t.NumIn())
	for i := 1; i < t.NumIn(); i++ {
		in = append(in, t.In(i))
	}
	out := make([]reflect.Type, 0, t.NumOut())
	for i := range t.NumOut() {
		out = append(out, t.Out(i))
	}
	return reflect.FuncOf(in, out, t.IsVariadic())
}

// checkMergeableCells returns an error if c has merging windows and some state cannot be merged.
func checkMergeableCells(c model.Input, layout *binding.Layout) error {
	col := c.Collection()
	if col == nil || col.Windowing.Grouped {
		return nil
	}
	if _, merging := col.Windowing.Strategy.Windows.(model.MergingWindowFn); !merging {
		return nil
	}
	cells := layout.UnmergeableCells()
	if len(cells) == 0 {
		return nil
	}
	return fmt.Errorf("input has merging windows (%v, set at %v), and this state cannot be merged: %s; use state.NewCombining for a value, state.NewMultimap for a map and OnWindowExpiration for a timer, or use non-merging windows",
		col.Windowing.Strategy, col.Windowing.Site, strings.Join(cells, ", "))
}
