package transforms

import (
	"errors"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/sideinput"
	"github.com/millrace/millrace/internal/transforms/reloads"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// A Side is a side input: a collection, or several combined by [Both], that a function reads while processing each
// main element. [DoWith], [MapWith] and [FilterWith] pass it to their function as a value of type S. Its maps and
// slices are shared: do not modify them or retain them after the call.
//
// # Window mapping
//
// For each main element, the function sees one window of the side input. If both collections have the same windows,
// that is the element's own window. Otherwise it is the side-input window that contains the last instant of the
// element's window; if several do, the one that ends first is used. A side input in the global window is visible to all
// elements.
//
// # Readiness
//
// An element waits until its side window is ready: when the side input's watermark reaches the end of the window, or
// when an early pane arrives. With a trigger that ignores the end of the window, the window is ready at its first
// pane, or at the latest when it expires.
//
// In the global window, a triggered side input is not ready until its sources have read the backlog that existed when
// the job started, so a [Table] is loaded before the first lookup. This rule does not apply if the side input shares a
// source with the main input, because the main input's whole backlog would have to be buffered. A Table that is still
// empty after the backlog is read is also ready, unless it is read with AsSingleton, or upstream triggers or timers may
// be delaying its rows.
//
// Waiting elements hold the watermark and keep their order. Once a side-input window is ready, the main elements that
// map to it are processed no matter how far the side input lags. Across a restart, order is preserved only among
// elements that an upstream aggregation or table emitted for the same key. After rescaling, new elements from a source
// may overtake restored elements.
//
// # Contents
//
// With the default trigger, a window contains all elements received so far, including late ones. With any other
// trigger, each pane updates the window, and an element sees the panes that arrived before it:
//
//   - If the collection does not come from an aggregation, a window contains its latest pane: all elements if
//     Accumulating, only the new ones if Discarding.
//   - If the collection comes from an aggregation, each pane belongs to one key. In a map or multimap, a pane
//     replaces only the earlier panes of its key, so do not change the keys after the aggregation. An iterable
//     cannot identify the elements that a pane replaces, so it is a construction error unless the panes are
//     Retracting. The same applies to a singleton that does not come from [CombineGlobally].
//   - If the collection is a changelog from [Changes], each change replaces the value of its key in a map. In a
//     singleton, each change replaces the only value, so the table should have one row. A multimap is a
//     construction error. Prefer the table to its changelog as a side input, because the table also reflects
//     deletions.
//   - Downstream of a [Reshuffle], or [Async] with Calls.Unordered, a changelog may be reordered, so the change with
//     the highest pane index wins. Pane indexes restart at 0 when a row is deleted and reinserted, so a map may keep
//     the old row. To avoid this, use the table as the side input.
//   - A retracted element is removed atomically with the arrival of its replacement, or immediately if it has no
//     replacement.
//
// # Cost
//
// Each task keeps a copy of the side input. It releases a side window when all main windows that map to it have
// expired. A main element that arrives after that is dropped and counted, or sent to a [model.LateData]; a side
// element is dropped without being counted.
//
// A retraction from an iterable or multimap takes amortized constant time. The first read after it copies the remaining
// elements of the iterable, or the remaining values of the multimap's key.
//
// When the direct runner has a state directory, one task checkpoints the side input on behalf of all tasks. A map or
// multimap is stored by key, and may be larger than the state memory. The exception is a map or multimap that has a
// trigger and does not come from an aggregation, because each of its panes replaces all keys. A view may be read
// concurrently during the call. If a key cannot be read from disk, the lookup reports the key as absent, the function's
// output is discarded, and the job fails.
//
// Waiting elements are buffered in memory, in some cases without limit (see docs/guide/side-inputs.md). The job's
// report includes their number.
type Side[S any] struct {
	collections sideCollections
	view        sideinput.SideView[S] // has no inputs in the zero Side
}

// sideCollections lists the collections of a Side.
type sideCollections []sideCollection

// A sideCollection is one collection of a Side.
type sideCollection struct {
	in          model.Input
	description string // description for error messages, such as "AsMap at main.go:12"
	kind        string
	// mayUpdateAfterReady reports whether a window may be updated after it is ready.
	mayUpdateAfterReady bool
}

// AsSingleton returns a side input with the only element of each window of c: PCollection[T] -> Side[T]. Reading a
// window with no element or several fails the job.
//
// State: one element per window, in each task.
func AsSingleton[T any](c model.PCollection[T]) Side[T] {
	if table := reloads.Of(c); table != nil {
		return sideOf(c, "AsSingleton", nil, table.View.(sideinput.SideView[T]), table.Differ)
	}
	return singleton(c, "AsSingleton", func() (v T, err error) {
		return v, errors.New("the singleton's window is empty; provide a default with transforms.AsSingletonOr")
	})
}

// AsSingletonOr is like [AsSingleton], but yields the given default value for an empty window: PCollection[T], T ->
// Side[T].
//
// State: as for AsSingleton.
func AsSingletonOr[T any](c model.PCollection[T], defaultValue T) Side[T] {
	return singleton(c, "AsSingletonOr", func() (T, error) { return defaultValue, nil })
}

func singleton[T any](c model.PCollection[T], kind string, onEmpty func() (T, error)) Side[T] {
	tooManyFormat := "the window has %d elements, but a singleton must have one; combine them, for example with transforms.CombineGlobally, or use transforms.AsIterable"
	if w := windowingOf(c); w != nil && w.Strategy.Panes == model.Accumulating && normalizeStrategy(w.Strategy).Trigger != nil {
		tooManyFormat += "; for each pane to replace the previous one, set Panes to model.Discarding"
	}
	return newSide[T, T](c, kind, nil, sideinput.NewSideValue[T], func(s *sideinput.SideValue[T]) (T, error) {
		v, n := s.Value()
		switch {
		case n == 0:
			return onEmpty()
		case n > 1:
			return v, fmt.Errorf(tooManyFormat, n)
		}
		return v, nil
	})
}

// AsIterable returns a side input with all elements of each window of c, in unspecified order: PCollection[T] ->
// Side[[]T].
//
// State: every element, in each task.
func AsIterable[T any](c model.PCollection[T]) Side[[]T] {
	var err error
	if w := windowingOf(c); w != nil && w.Grouped && !w.Retractions && (normalizeStrategy(w.Strategy).Trigger != nil || w.Strategy.Lateness > 0) {
		err = fmt.Errorf("each key may have several panes (%v, set at %v), and an iterable cannot identify the elements that a new pane replaces; use transforms.AsMap or AsMultimap with the same keys, or set Panes to model.Retracting there", w.Strategy, w.Site)
	}
	return newSide[T, T](c, "AsIterable", err, sideinput.NewSideList[T], func(l *sideinput.SideList[T]) ([]T, error) { return l.Values(), nil })
}

// AsMap returns a side input that maps each key in a window of c to its value: PCollection[KV[K, V]] ->
// Side[MapView[K, V]]. Reading a window with two values for a key in one pane fails the job.
//
// State: every key and value, in each task. Keys may spill to disk; see [Side].
func AsMap[K comparable, V any](c model.PCollection[model.KV[K, V]]) Side[MapView[K, V]] {
	_, err := hashOf[K]()
	return newSide[model.KV[K, V], V](c, "AsMap", err, sideinput.NewSideMap[K, V], func(m *sideinput.SideMap[K, V]) (MapView[K, V], error) {
		if k, n := m.FindDuplicateKey(); n > 0 {
			return MapView[K, V]{}, fmt.Errorf("the window has %d values for the key %v, but a map must have one; apply transforms.LatestPerKey (for a table, transforms.LatestRow) or transforms.CombinePerKey upstream, or use transforms.AsMultimap", n, k)
		}
		return MapView[K, V]{m}, nil
	})
}

// AsMultimap returns a side input that maps each key in a window of c to all its values: PCollection[KV[K, V]] ->
// Side[MultimapView[K, V]].
//
// State: every key and value, in each task. Keys may spill to disk; see [Side].
func AsMultimap[K comparable, V any](c model.PCollection[model.KV[K, V]]) Side[MultimapView[K, V]] {
	_, err := hashOf[K]()
	return newSide[model.KV[K, V], V](c, "AsMultimap", err, sideinput.NewSideMultimap[K, V], func(m *sideinput.SideMultimap[K, V]) (MultimapView[K, V], error) {
		return MultimapView[K, V]{m}, nil
	})
}

// A Pair holds two values, such as the contents of two side inputs combined by [Both].
type Pair[A, B any] struct {
	A A
	B B
}

// Both combines two side inputs: Side[A], Side[B] -> Side[Pair[A, B]]. Each keeps its own windows and panes. Nest
// calls for three or more.
func Both[A, B any](a Side[A], b Side[B]) Side[Pair[A, B]] {
	both := Side[Pair[A, B]]{collections: slices.Concat(a.collections, b.collections)}
	if len(a.view.Inputs) > 0 && len(b.view.Inputs) > 0 {
		both.view = sideinput.CombineViews(a.view, b.view, func(a A, b B) Pair[A, B] { return Pair[A, B]{a, b} })
	}
	return both
}

// newSide returns the Side for c. The err argument is any construction error that the caller found. The empty function
// creates the initial contents of a side-input window, given an equality function for values of type Q. The toView
// function converts those contents to the view of type S.
func newSide[E, Q any, C sideinput.SideContents, S any](c model.PCollection[E], kind string, err error, empty func(sideinput.EqualFunc) C, toView func(C) (S, error)) Side[S] {
	return sideOf(c, kind, err, sideinput.NewSideView[E](reflect.TypeFor[Q](), empty, toView), nil)
}

// sideOf returns the Side for a view of c. The last argument is that of collectPanes.
func sideOf[E, S any](c model.PCollection[E], kind string, err error, view sideinput.SideView[S], addKey engine.FuseFunc) Side[S] {
	leaf := newSideCollection(c, kind, err, reflect.TypeFor[E](), view.Inputs[0], model.OutputOf[E](c.Pipeline(), nil, 0))
	if view.Inputs[0].Whole {
		leaf.in = collectPanes(c, kind, addKey)
	}
	return Side[S]{sideCollections{leaf}, view}
}

// newSideCollection validates c as a side input, and records how it is stored in the given sideinput.SideInput. After a
// construction error, the result refers to the placeholder collection instead of c.
//
//go:noinline
func newSideCollection(c model.Input, kind string, err error, element reflect.Type, in *sideinput.SideInput, placeholder model.Input) sideCollection {
	site := model.UserSite()
	in.What = fmt.Sprintf("%s at %v", kind, site)
	leaf := sideCollection{in: c, description: in.What, kind: kind}
	w := windowingOf(c)
	if w == nil {
		return leaf
	}
	encode, errQ := coder.ForType(in.Equal)
	if errE := checkEncodable(element, "element"); errE != nil {
		errQ = errE // the more specific error
	}
	if !w.Grouped { // after an aggregation, a pane replaces the previous one instead
		err = errors.Join(err, rejectDoubleCounting(w))
	}
	if err = errors.Join(err, errQ, checkSideInputWindowing(c, kind)); err != nil {
		c.Pipeline().Fail(site, kind, err)
		leaf.in = placeholder
		return leaf
	}
	leaf.mayUpdateAfterReady = normalizeStrategy(w.Strategy).Trigger != nil || w.Strategy.Lateness > 0
	if !w.Grouped && normalizeStrategy(w.Strategy).Trigger != nil {
		in.Whole = true
	} else if w.Retractions {
		in.Encode, in.Empty = encode, kind != "AsSingleton" && emitsImmediately(c.Collection()) // a singleton cannot be empty: reading it would fail
		in.NewLock = func() sideinput.Locker { return new(sync.Mutex) }
	}
	in.Keyed, in.Single, in.Appends = kind == "AsMap" || kind == "AsMultimap", kind == "AsMap", kind == "AsIterable"
	in.Log = isChangelog(w)
	in.Newest = in.Log && kind != "AsMultimap" && !mayBeReordered(c.Collection())
	return leaf
}

// emitsImmediately reports whether source elements reach collection c without being delayed by triggers or timers. If
// they may be delayed, a table that has emitted no rows yet cannot be assumed to be empty.
func emitsImmediately(c *model.Collection) bool {
	seen := map[*model.Node]bool{}
	var all func(*model.Collection) bool
	all = func(c *model.Collection) bool {
		n := c.Producer
		if seen[n] {
			return true
		}
		seen[n] = true
		rows := isTable(c.Windowing.Strategy) && (n.Traits.OneRow || n.Traits.Pairs)
		if n.Class == model.Exchange && !rows && !engine.IsRedistributionOnly(n) && !engine.IsSideInputLookupOnly(n) {
			return false
		}
		return !slices.ContainsFunc(n.Inputs, func(in *model.Collection) bool { return !all(in) })
	}
	return all(c)
}

// isChangelog reports whether w is the windowing of a table's changelog, in which a row's pane index restarts at 0
// after a deletion.
func isChangelog(w *model.Windowing) bool {
	return w.Grouped && !w.Retractions && w.Strategy.Panes == model.Retracting && normalizeStrategy(w.Strategy).Windows == nil && mayHaveMultiplePanes(w.Strategy)
}

// mayBeReordered reports whether a table's changelog may have been reordered on its way to c.
func mayBeReordered(c *model.Collection) bool {
	if !isChangelog(c.Windowing) {
		return false
	}
	n := c.Producer
	if async, ok := n.Spec.(interface{ mayReorderResults() bool }); ok && async.mayReorderResults() || engine.IsRedistributionOnly(n) {
		return true
	}
	if n.Class == model.Fused {
		return slices.ContainsFunc(n.Inputs, mayBeReordered)
	}
	return mayBeReordered(n.Inputs[0]) // the remaining inputs may be side inputs
}

// rejectChangelog returns an error if c derives from a table's changelog without a stateful transform in between.
func rejectChangelog(c model.Input) error {
	for n := c.Collection().Producer; len(n.Inputs) > 0 && (n.Class == model.Fused || engine.IsRedistributionOnly(n) || engine.IsSideInputLookupOnly(n)); n = n.Inputs[0].Producer {
		if n.Inputs[0].Windowing.Retractions {
			return fmt.Errorf("input is the changelog of a table (%s at %v), and a multimap cannot identify the values that a change replaces; use the table itself, or transforms.AsMap", n.Name, n.Site)
		}
	}
	return nil
}

// requireSingleKey returns an error if c comes from a keyed aggregation that may fire several panes per key.
func requireSingleKey(c model.Input) error {
	col := c.Collection()
	multiPane := col.Windowing.Several
	if multiPane == nil || !col.Windowing.Grouped {
		return nil
	}
	for col.Windowing.Several == multiPane {
		col = col.Producer.Inputs[0]
	}
	if kv, ok := reflect.Zero(col.Type).Interface().(interface{ AnyKey() any }); ok && kv.AnyKey() == any(struct{}{}) {
		return nil
	}
	return fmt.Errorf("each key may have several panes (%v, set at %v), and a singleton cannot identify the element that a new pane replaces; use transforms.CombineGlobally, which has no keys, or transforms.AsMap with the same keys, or set Panes to model.Retracting there", multiPane.Strategy, multiPane.Site)
}

// checkSideInputWindowing returns an error if the windowing of c is not valid for a side input of the given kind.
func checkSideInputWindowing(c model.Input, kind string) error {
	w := windowingOf(c)
	if kind == "AsMultimap" && isChangelog(w) {
		if err := rejectChangelog(c); err != nil {
			return err
		}
	}
	if strings.HasPrefix(kind, "AsSingleton") {
		if err := requireSingleKey(c); err != nil {
			return err
		}
	}
	if _, merging := w.Strategy.Windows.(model.MergingWindowFn); merging {
		return fmt.Errorf("a side input cannot have merging windows (%v, set at %v); apply other windows with transforms.Window", w.Strategy.Windows, w.Site)
	}
	if from := neverFiringSources(c); from != "" {
		return fmt.Errorf("the side input would never be ready: it is unbounded (%s) and in the global window; apply other windows with transforms.Window, or keep the latest value of each key, with triggers.Always{} there and transforms.LatestPerKey", from)
	}
	return nil
}

// collectPanes collects the elements of each pane of c into one slice element. If addKey is not nil, it replaces the step
// that gives all elements the same key.
func collectPanes[E any](c model.PCollection[E], kind string, addKey engine.FuseFunc) (out model.PCollection[[]E]) {
	inCompositeScope(c, kind, nil, func() {
		var keyed model.PCollection[model.KV[struct{}, E]]
		if addKey == nil {
			keyed = addMap(c, "WithVoidKey", func(v E) model.KV[struct{}, E] { return model.KV[struct{}, E]{Value: v} }, nil)
		} else {
			p, n := addFused(c, "WithVoidKey", model.Traits{}, false, addKey, reflect.TypeFor[model.KV[struct{}, E]](), nil)
			keyed = model.OutputOf[model.KV[struct{}, E]](p, n, 0)
		}
		out = addMap(GroupByKey(keyed), "Panes", func(g model.KV[struct{}, iter.Seq[E]]) []E { return slices.Collect(g.Value) }, nil)
	})
	return out
}

// windowingOf returns the windowing of c, or nil after a construction error.
func windowingOf(c model.Input) *model.Windowing {
	if col := c.Collection(); col != nil {
		return col.Windowing
	}
	return nil
}

// inputs returns the collections of s.
func (s sideCollections) inputs() (ins []model.Input) {
	for _, l := range s {
		ins = append(ins, l.in)
	}
	return ins
}

// describeViews lists the side-input views of s for the plan.
func (s sideCollections) describeViews() string {
	var kinds []string
	for _, l := range s {
		kinds = append(kinds, l.kind)
	}
	return "side inputs: " + strings.Join(kinds, ", ")
}

// checkMainInput returns an error if s cannot be a side input of the main input c.
func (s sideCollections) checkMainInput(c model.Input, zero bool) error {
	if zero {
		return errors.New("the side input is a zero transforms.Side; create one with transforms.AsSingleton, AsSingletonOr, AsIterable, AsMap or AsMultimap")
	}
	main := windowingOf(c)
	if main == nil {
		return nil
	}
	var errs []error
	for _, l := range s {
		if w := windowingOf(l.in); w != nil {
			errs = append(errs, l.checkMainInput(main, w))
		}
	}
	return errors.Join(errs...)
}

func (l sideCollection) checkMainInput(main, side *model.Windowing) error {
	sideWindows, to := normalizeStrategy(side.Strategy).Windows, normalizeStrategy(main.Strategy).Windows
	_, byElement := sideWindows.(model.ElementAware)
	switch {
	case sideWindows != nil && to == nil:
		return fmt.Errorf("the main input is in the global window, but the side input %s is windowed (%v, set at %v); window the main input too, or put the side input into windowing.Global", l.description, sideWindows, side.Site)
	case byElement && !reflect.DeepEqual(sideWindows, to):
		return fmt.Errorf("the side input %s has element-dependent windows (%v, set at %v) that differ from the main input's; give both the same windows with transforms.Window", l.description, sideWindows, side.Site)
	case main.Retractions && l.mayUpdateAfterReady:
		return fmt.Errorf("the main input has retractions, and the side input %s may change between an element and its retraction (%v, set at %v); give the side input single-pane windows, without Trigger and Lateness", l.description, side.Strategy, side.Site)
	}
	return nil
}
