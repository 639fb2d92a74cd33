package transforms

import (
	"errors"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// A Side is a collection, or several that [Both] puts together, in which functions look
// things up. [DoWith], [MapWith] and [FilterWith] hand it to their function, together with
// each element. S is the type that the function gets. Its maps and slices are shared: do not
// change them, and do not keep them after the call.
//
// # Which window
//
// An element sees one window of the side input. If both collections have the same windows,
// it is the element's own. Otherwise it is the one that holds the last instant of the
// element's window, and if several do, the one that ends first. If the side input is in the
// global window, all elements see that.
//
// # When
//
// An element waits until its side window is ready. That is when the watermark of the side
// input reaches the end of the window, or earlier, when an early pane has arrived. With a
// trigger that ignores the end of the window, it is ready with its first pane, or at the
// latest when its allowed lateness is over.
//
// In the global window, a side input with a trigger is not ready before all has been read that its sources had when the run
// began. So the rows of a [Table] are there when the first element looks for one. That does not count for a side input that
// comes from the same source as the elements: all of these would have to wait. A [Table] that is still empty by then is ready, too. Only
// AsSingleton waits for a row, and so does everything if triggers or timers keep rows back.
//
// Waiting elements hold the watermark, and keep their order. Other elements pass, however
// far behind the side input is. After a restart, only what comes from the same key of a grouping or a table keeps its order. If
// there are more tasks than before, or fewer, what a source sends later may pass what has waited since then.
//
// # What
//
// Under the default trigger, a window shows all elements that have arrived, and each late
// one from then on. Under any other trigger, each pane changes what the window shows. An
// element sees the panes that arrived before it:
//
//   - If the collection does not come from a grouping, a window shows its latest pane. An
//     Accumulating pane has all elements of the window, a Discarding pane only the new ones.
//   - If it comes from a grouping, each pane belongs to one key. In a map or multimap, a
//     pane replaces the earlier panes of its key, and other keys stay. So use the keys of
//     the grouping. An iterable cannot tell which elements a pane replaces, nor can a singleton,
//     unless it comes from [CombineGlobally]. So these are build mistakes, unless the panes are
//     Retracting.
//   - In the log of a table, from [Changes], each change replaces the value of its key in a map,
//     and the one element of a singleton. So the table of a singleton should have one row. A
//     multimap is a build mistake. Use the table itself, from which deleted rows go, too.
//   - Behind a [Reshuffle], or [Async] with Calls.Unordered, changes of a log may overtake each
//     other. So the numbers of their panes decide. Those of a row begin at 0 again if it is
//     deleted and comes back, so a map may keep the old row. Use the table itself there, too.
//   - A retraction removes the element that it takes back, at the moment at which the
//     replacement comes, or at once if there is none.
//
// # Cost
//
// Each task keeps a copy of the side input. It releases a window when the watermark of the
// main input has passed all windows that see it, and their allowed lateness. A main element
// that comes later is dropped and counted, or goes to a [model.LateData]. A side element
// that comes later is dropped, but not counted.
//
// With the direct runner's state directory, one task saves the side input for all. A map or a
// multimap is saved key by key, and may be larger than the memory for state. That is not so if it
// has a trigger and does not come from a grouping, since each pane then replaces all keys. Several
// goroutines may read a view during the call. If a key cannot be read from the disk, the function
// does not find it, its results are dropped, and the run fails.
//
// Waiting elements stay in memory, however many there are. So the further the side input
// lags behind the main input, the more memory it takes. The report of the run has their
// number.
type Side[S any] struct {
	leaves sideLeaves
	view   engine.SideView[S] // of no input if there is none
}

// sideLeaves are the collections that a Side shows.
type sideLeaves []sideLeaf

// A sideLeaf is one collection of a Side.
type sideLeaf struct {
	in   model.Input
	what string // "AsMap at main.go:12"
	kind string
	// changes says that a window may change after it is ready.
	changes bool
}

// AsSingleton shows the only element of a window of c: PCollection[T] -> Side[T]. If an
// element asks for a window with none or several, the run ends with an error.
//
// State: one element for each window, in each task.
func AsSingleton[T any](c model.PCollection[T]) Side[T] {
	return singleton(c, "AsSingleton", func() (v T, err error) {
		return v, errors.New("it has no element, and a singleton needs one; give it a default with transforms.AsSingletonOr")
	})
}

// AsSingletonOr is [AsSingleton] that shows none for a window without an element:
// PCollection[T], T -> Side[T].
//
// State: as for AsSingleton.
func AsSingletonOr[T any](c model.PCollection[T], none T) Side[T] {
	return singleton(c, "AsSingletonOr", func() (T, error) { return none, nil })
}

func singleton[T any](c model.PCollection[T], kind string, none func() (T, error)) Side[T] {
	more := "it has %d elements, and a singleton must have one; combine them, with transforms.CombineGlobally for example, or use transforms.AsIterable"
	if w := windowingOf(c); w != nil && w.Strategy.Panes == model.Accumulating && normal(w.Strategy).Trigger != nil {
		more += "; if each pane is to replace the one before, its Panes must be model.Discarding"
	}
	return asSide[T, T](c, kind, nil, engine.NewSideValue[T], func(s *engine.SideValue[T]) (T, error) {
		v, n := s.Value()
		switch {
		case n == 0:
			return none()
		case n > 1:
			return v, fmt.Errorf(more, n)
		}
		return v, nil
	})
}

// AsIterable shows all elements of a window of c, in no definite order: PCollection[T] ->
// Side[[]T].
//
// State: every element, in each task.
func AsIterable[T any](c model.PCollection[T]) Side[[]T] {
	var err error
	if w := windowingOf(c); w != nil && w.Grouped && !w.Retractions && (normal(w.Strategy).Trigger != nil || w.Strategy.Lateness > 0) {
		err = fmt.Errorf("each key may have several panes (%v, set at %v), and an iterable cannot tell which elements a new pane replaces; use transforms.AsMap or AsMultimap with the same keys, or set Panes to model.Retracting there", w.Strategy, w.Site)
	}
	return asSide[T, T](c, "AsIterable", err, engine.NewSideList[T], func(l *engine.SideList[T]) ([]T, error) { return l.Values(), nil })
}

// AsMap shows the value of each key in a window of c: PCollection[KV[K, V]] ->
// Side[MapView[K, V]]. If an element asks for a window with two values for a key in one
// pane, the run ends with an error.
//
// State: every key and value, in each task. Keys may leave memory, see [Side].
func AsMap[K comparable, V any](c model.PCollection[model.KV[K, V]]) Side[MapView[K, V]] {
	_, err := hashOf[K]()
	return asSide[model.KV[K, V], V](c, "AsMap", err, engine.NewSideMap[K, V], func(m *engine.SideMap[K, V]) (MapView[K, V], error) {
		if k, n := m.Ambiguous(); n > 0 {
			return MapView[K, V]{}, fmt.Errorf("it has %d values for the key %v, and a map must have one; put transforms.LatestPerKey in front to have the latest, behind a table transforms.LatestRow, or transforms.CombinePerKey to combine them, or use transforms.AsMultimap to have all", n, k)
		}
		return MapView[K, V]{m}, nil
	})
}

// AsMultimap shows all values of each key in a window of c: PCollection[KV[K, V]] ->
// Side[MultimapView[K, V]].
//
// State: every key and value, in each task. Keys may leave memory, see [Side].
func AsMultimap[K comparable, V any](c model.PCollection[model.KV[K, V]]) Side[MultimapView[K, V]] {
	_, err := hashOf[K]()
	return asSide[model.KV[K, V], V](c, "AsMultimap", err, engine.NewSideMultimap[K, V], func(m *engine.SideMultimap[K, V]) (MultimapView[K, V], error) {
		return MultimapView[K, V]{m}, nil
	})
}

// A Pair is what a function sees of [Both] side inputs.
type Pair[A, B any] struct {
	A A
	B B
}

// Both puts two side inputs together: Side[A], Side[B] -> Side[Pair[A, B]]. Each keeps its
// own windows and panes. For three side inputs, put two together first.
func Both[A, B any](a Side[A], b Side[B]) Side[Pair[A, B]] {
	both := Side[Pair[A, B]]{leaves: slices.Concat(a.leaves, b.leaves)}
	if len(a.view.Inputs) > 0 && len(b.view.Inputs) > 0 {
		both.view = engine.BothViews(a.view, b.view, func(a A, b B) Pair[A, B] { return Pair[A, B]{a, b} })
	}
	return both
}

// asSide makes the Side of c. Err is a mistake that the caller found. Empty makes the
// contents of a window, which compare values of type Q, and see reads them.
func asSide[E, Q any, C engine.SideContents, S any](c model.PCollection[E], kind string, err error, empty func(engine.Same) C, see func(C) (S, error)) Side[S] {
	view := engine.NewSideView[E](reflect.TypeFor[Q](), empty, see)
	leaf := leafOf(c, kind, err, reflect.TypeFor[E](), view.Inputs[0], model.OutputOf[E](c.Pipeline(), nil, 0))
	if view.Inputs[0].Whole {
		leaf.in = panesOf(c, kind)
	}
	return Side[S]{sideLeaves{leaf}, view}
}

// leafOf checks c as a side input, and says in in how to keep it. After a mistake, the leaf has the input none.
//
//go:noinline
func leafOf(c model.Input, kind string, err error, element reflect.Type, in *engine.SideInput, none model.Input) sideLeaf {
	site := model.UserSite()
	in.What = fmt.Sprintf("%s at %v", kind, site)
	leaf := sideLeaf{in: c, what: in.What, kind: kind}
	w := windowingOf(c)
	if w == nil {
		return leaf
	}
	encode, errQ := coder.ForType(in.Equal)
	if errE := canEncode(element, "element"); errE != nil {
		errQ = errE // it says more
	}
	if !w.Grouped { // otherwise a pane replaces the one before it
		err = errors.Join(err, countsOnce(w))
	}
	if err = errors.Join(err, errQ, viewable(c, kind)); err != nil {
		c.Pipeline().Fail(site, kind, err)
		leaf.in = none
		return leaf
	}
	leaf.changes = normal(w.Strategy).Trigger != nil || w.Strategy.Lateness > 0
	if !w.Grouped && normal(w.Strategy).Trigger != nil {
		in.Whole = true
	} else if w.Retractions {
		in.Encode, in.Empty = encode, kind != "AsSingleton" && atOnce(c.Collection()) // a singleton fails without a row
	}
	in.Keyed, in.Single, in.Appends = kind == "AsMap" || kind == "AsMultimap", kind == "AsMap", kind == "AsIterable"
	in.Log = isLog(w)
	in.Newest = in.Log && kind != "AsMultimap" && !moved(c.Collection())
	return leaf
}

// atOnce reports whether rows get to c as soon as their elements are read. Triggers and timers may keep them for a while. Then a table
// is not known to be empty if it has no rows yet.
func atOnce(c *model.Collection) bool {
	seen := map[*model.Node]bool{}
	var all func(*model.Collection) bool
	all = func(c *model.Collection) bool {
		n := c.Producer
		if seen[n] {
			return true
		}
		seen[n] = true
		rows := isTable(c.Windowing.Strategy) && (n.Traits.OneRow || n.Traits.Pairs)
		if n.Class == model.Exchange && !rows && !engine.OnlyMoves(n) && !engine.OnlyLooksUp(n) {
			return false
		}
		return !slices.ContainsFunc(n.Inputs, func(in *model.Collection) bool { return !all(in) })
	}
	return all(c)
}

// isLog reports whether w are the windows of a table whose changes were made elements. The panes of a row then begin at 0
// again after a deletion.
func isLog(w *model.Windowing) bool {
	return w.Grouped && !w.Retractions && w.Strategy.Panes == model.Retracting && normal(w.Strategy).Windows == nil && severalPanes(w.Strategy)
}

// moved reports whether a change may have overtaken the one before on its way from the log of a table to c.
func moved(c *model.Collection) bool {
	if !isLog(c.Windowing) {
		return false
	}
	n := c.Producer
	if async, ok := n.Spec.(interface{ overtakes() bool }); ok && async.overtakes() || engine.OnlyMoves(n) {
		return true
	}
	if n.Class == model.Fused {
		return slices.ContainsFunc(n.Inputs, moved)
	}
	return moved(n.Inputs[0]) // the others may be side inputs
}

// notOfLog returns an error if no verb with state of its own is between c and the log of a table.
func notOfLog(c model.Input) error {
	for n := c.Collection().Producer; len(n.Inputs) > 0 && (n.Class == model.Fused || engine.OnlyMoves(n) || engine.OnlyLooksUp(n)); n = n.Inputs[0].Producer {
		if n.Inputs[0].Windowing.Retractions {
			return fmt.Errorf("its input is the log of a table (%s at %v), and a multimap cannot tell which values a change replaces; use the table itself, without the log, or transforms.AsMap", n.Name, n.Site)
		}
	}
	return nil
}

// ofOneKey returns an error if c comes from a grouping with several keys, and the panes of each replace each other.
func ofOneKey(c model.Input) error {
	col := c.Collection()
	several := col.Windowing.Several
	if several == nil || !col.Windowing.Grouped {
		return nil
	}
	for col.Windowing.Several == several {
		col = col.Producer.Inputs[0]
	}
	if kv, ok := reflect.Zero(col.Type).Interface().(interface{ AnyKey() any }); ok && kv.AnyKey() == any(struct{}{}) {
		return nil
	}
	return fmt.Errorf("each key may have several panes (%v, set at %v), and a singleton cannot tell which element a new pane replaces; use transforms.CombineGlobally, which has no keys, or transforms.AsMap with the same keys, or set Panes to model.Retracting there", several.Strategy, several.Site)
}

// viewable returns an error if c cannot be a side input of that kind in the windows that it has.
func viewable(c model.Input, kind string) error {
	w := windowingOf(c)
	if kind == "AsMultimap" && isLog(w) {
		if err := notOfLog(c); err != nil {
			return err
		}
	}
	if strings.HasPrefix(kind, "AsSingleton") {
		if err := ofOneKey(c); err != nil {
			return err
		}
	}
	if _, merging := w.Strategy.Windows.(model.MergingWindowFn); merging {
		return fmt.Errorf("its windows merge (%v, set at %v), and a side input cannot have such; give it others with transforms.Window", w.Strategy.Windows, w.Site)
	}
	if from := endless(c); from != "" {
		return fmt.Errorf("it would never be ready: its input has no end (%s) and is in the global window; put it into other windows with transforms.Window, or make it a table of the latest value of each key, with triggers.Always{} there and transforms.LatestPerKey", from)
	}
	return nil
}

// panesOf makes each pane of c one element.
func panesOf[E any](c model.PCollection[E], kind string) (out model.PCollection[[]E]) {
	inScope(c, kind, nil, func() {
		keyed := mapKind(c, "WithVoidKey", func(v E) model.KV[struct{}, E] { return model.KV[struct{}, E]{Value: v} }, nil)
		out = mapKind(GroupByKey(keyed), "Panes", func(g model.KV[struct{}, iter.Seq[E]]) []E { return slices.Collect(g.Value) }, nil)
	})
	return out
}

// windowingOf returns the windowing of c, or nil after a mistake.
func windowingOf(c model.Input) *model.Windowing {
	if col := c.Collection(); col != nil {
		return col.Windowing
	}
	return nil
}

// inputs returns the collections of s.
func (s sideLeaves) inputs() (ins []model.Input) {
	for _, l := range s {
		ins = append(ins, l.in)
	}
	return ins
}

// detail lists the views of s.
func (s sideLeaves) detail() string {
	var kinds []string
	for _, l := range s {
		kinds = append(kinds, l.kind)
	}
	return "side inputs: " + strings.Join(kinds, ", ")
}

// beside returns an error if s cannot be shown beside the elements of c.
func (s sideLeaves) beside(c model.Input, zero bool) error {
	if zero {
		return errors.New("the side input is a zero transforms.Side; make one with transforms.AsSingleton, AsSingletonOr, AsIterable, AsMap or AsMultimap")
	}
	main := windowingOf(c)
	if main == nil {
		return nil
	}
	var errs []error
	for _, l := range s {
		if w := windowingOf(l.in); w != nil {
			errs = append(errs, l.beside(main, w))
		}
	}
	return errors.Join(errs...)
}

func (l sideLeaf) beside(main, side *model.Windowing) error {
	of, to := normal(side.Strategy).Windows, normal(main.Strategy).Windows
	_, byElement := of.(model.ElementAware)
	switch {
	case of != nil && to == nil:
		return fmt.Errorf("the main input is in the global window, and the side input %s is in others (%v, set at %v); put the main input into windows, too, or the side input into windowing.Global", l.what, of, side.Site)
	case byElement && !reflect.DeepEqual(of, to):
		return fmt.Errorf("the windows of the side input %s depend on its elements (%v, set at %v), and the main input has others; give both the same windows with transforms.Window", l.what, of, side.Site)
	case main.Retractions && l.changes:
		return fmt.Errorf("the main input has retractions, and the side input %s may have changed before they come (%v, set at %v); give the side input windows with one pane, without Trigger and Lateness", l.what, side.Strategy, side.Site)
	}
	return nil
}
