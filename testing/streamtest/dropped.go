package streamtest

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/model"
)

// A Drop lists elements that were dropped from a window, and the reason. Create one with [Expired], [Finished] or
// [TooLate]. The elements are inputs of the aggregation, usually key-value pairs.
type Drop[T any] struct {
	Window model.Window
	Reason model.DropReason
	Values []T // in any order
}

// Expired expects values to be dropped because the watermark had reached the end of w plus its allowed lateness.
func Expired[T any](w model.Window, values ...T) Drop[T] {
	return Drop[T]{w, model.WindowExpired, values}
}

// Finished expects values to be dropped because the trigger of w had finished.
func Finished[T any](w model.Window, values ...T) Drop[T] {
	return Drop[T]{w, model.TriggerFinished, values}
}

// TooLate expects values to be dropped by an unwindowed join, such as JoinAsOf, because their timestamps were
// earlier than the watermark.
func TooLate[T any](values ...T) Drop[T] {
	return Drop[T]{model.GlobalWindow, model.TooLate, values}
}

// CapturedDrops holds the elements that one aggregation dropped. Its methods are assertions.
type CapturedDrops[T any] struct {
	*Captured[model.LateElement[T]]
}

// CaptureDropped records the elements of late, the collection of a model.LateData, when the pipeline is executed by
// [Run]. Values are compared as in [Capture].
//
// A LateData disables combiner lifting: each element is shuffled individually instead of being pre-aggregated. If only
// the test needs the dropped elements, attach the LateData to a second aggregation of the same collection. Both
// aggregations drop the same elements, and the one under test runs as in production. [Captured.WantDropped] checks the
// number of dropped elements without a LateData.
func CaptureDropped[T any](late model.PCollection[model.LateElement[T]], opts ...gocmp.Option) *CapturedDrops[T] {
	k := &CapturedDrops[T]{Capture(late, opts...)}
	k.recording.formatValue = func(v any) string {
		l := v.(model.LateElement[T])
		return fmt.Sprintf("%s of %s: %v %s, watermark %s", formatValue(l.Value), formatTime(l.Timestamp), l.Reason, formatWindow(l.Window), formatTime(l.Watermark))
	}
	k.recording.droppedRow = func(v any) diagramRow {
		l := v.(model.LateElement[T])
		return diagramRow{kind: droppedRow, at: l.Timestamp, label: formatValue(l.Value) + " (dropped)"}
	}
	return k
}

// WantDropped asserts that the aggregation dropped exactly these elements, in any order. To check only their number,
// call [Captured.WantDropped] on the aggregation's output.
func (k *CapturedDrops[T]) WantDropped(t testing.TB, want ...Drop[T]) {
	t.Helper()
	var wanted, got []Drop[any]
	for _, d := range want {
		wanted = append(wanted, Drop[any]{d.Window, d.Reason, toAnySlice(d.Values)})
	}
	for _, e := range k.recording.emitted {
		l := e.Value.(model.LateElement[T])
		got = append(got, Drop[any]{l.Window, l.Reason, []any{l.Value}})
	}
	k.recording.wantDroppedElements(t, reflect.TypeFor[Drop[T]](), wanted, got)
}

// wantDroppedElements asserts that the actual drops equal the expected ones. The reflect.Type argument is the caller's
// Drop[T] type.
func (k *recording) wantDroppedElements(t testing.TB, dropType reflect.Type, want, got []Drop[any]) {
	t.Helper()
	if !k.requireRun(t) {
		return
	}
	want, got = mergeDrops(want), mergeDrops(got)
	values := valueComparer{dropValueType(dropType), k.cmpOptions, k.defaultsOnly}
	same := slices.EqualFunc(want, got, func(a, b Drop[any]) bool {
		missing, extra, _ := values.matchValues(a.Values, b.Values)
		return compareDrops(a, b) == 0 && len(missing)+len(extra) == 0
	})
	if !same {
		t.Error(k.explainDroppedElements(dropType, want, got))
	}
}

// dropValueType returns the type of the values of a [Drop] of type t.
func dropValueType(t reflect.Type) reflect.Type {
	values, _ := t.FieldByName("Values")
	return values.Type.Elem()
}

// mergeDrops merges drops with the same window and reason, and sorts the result.
func mergeDrops(drops []Drop[any]) (out []Drop[any]) {
	for _, d := range drops {
		i, found := slices.BinarySearchFunc(out, d, compareDrops)
		switch {
		case len(d.Values) == 0:
		case found:
			out[i].Values = slices.Concat(out[i].Values, d.Values)
		default:
			out = slices.Insert(out, i, d)
		}
	}
	return out
}

func compareDrops(a, b Drop[any]) int {
	return cmp.Or(a.Window.Compare(b.Window), cmp.Compare(a.Reason, b.Reason))
}

// explainDroppedElements returns the failure message for unexpected drops.
func (k *recording) explainDroppedElements(dropType reflect.Type, want, got []Drop[any]) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s did not drop the expected elements\n\n", k.name())
	k.writeTimeline(&b)
	pairs := make([]int, len(got))
	for i, d := range got {
		pairs[i] = slices.IndexFunc(want, func(w Drop[any]) bool { return compareDrops(w, d) == 0 })
	}
	if !writeDiffTable(&b, "wanted", "dropped", alignBlocks(dropDiffBlocks(want), dropDiffBlocks(got), pairs)) {
		k.writeCmpDiff(&b, "wanted", "dropped", dropType, typedDrops(dropType, want), typedDrops(dropType, got))
	}
	return b.String()
}

// typedDrops converts drops to type t, so that a diff prints the types of their values.
func typedDrops(t reflect.Type, drops []Drop[any]) (out []any) {
	for _, d := range drops {
		v := reflect.New(t).Elem()
		v.FieldByName("Window").Set(reflect.ValueOf(d.Window))
		v.FieldByName("Reason").Set(reflect.ValueOf(d.Reason))
		v.FieldByName("Values").Set(reflect.ValueOf(toTypedSlice(dropValueType(t), d.Values)))
		out = append(out, v.Interface())
	}
	return out
}

func dropDiffBlocks(drops []Drop[any]) (blocks []diffBlock) {
	for _, d := range drops {
		var values []string
		for _, v := range d.Values {
			values = append(values, formatValue(v))
		}
		slices.Sort(values)
		blocks = append(blocks, diffBlock{title: fmt.Sprintf("%v %s", d.Reason, formatWindow(d.Window)), formattedValues: values})
	}
	return blocks
}

// WantDropped asserts that upstream transforms dropped n elements in total, because the elements were too late or
// had no window. An element counts once for each window that dropped it, and once if its WindowFn assigned no
// window.
func (k *Captured[T]) WantDropped(t testing.TB, n int64) {
	t.Helper()
	k.recording.wantDropCount(t, n)
}

func (k *recording) wantDropCount(t testing.TB, n int64) {
	t.Helper()
	if !k.requireRun(t) {
		return
	}
	got := int64(0)
	for _, d := range k.upstreamDrops() {
		got += d.elements
	}
	if got != n {
		t.Error(k.explainDropCount(n, got))
	}
}

// explainDropCount returns the failure message for an unexpected drop count.
func (k *recording) explainDropCount(want, got int64) string {
	var b strings.Builder
	fmt.Fprintf(&b, "the transforms upstream of %s dropped %d as too late or without a window, want %d\n", k.name(), got, want)
	b.WriteString("\n")
	k.writeTimeline(&b)
	k.writeDropCounts(&b)
	return b.String()
}

// A transformDrops is the number of elements that one transform dropped.
type transformDrops struct {
	transform  string
	elements   int64
	windowless bool // the elements had no window; if false, they were too late
}

// upstreamDrops returns the drop counts of the transforms upstream of the Capture.
func (k *recording) upstreamDrops() (drops []transformDrops) {
	before := map[string]bool{k.node.Name: true}
	var visit func(*model.Collection)
	visit = func(c *model.Collection) {
		if before[c.Producer.Name] {
			return
		}
		before[c.Producer.Name] = true
		for _, in := range c.Producer.Inputs {
			visit(in)
		}
	}
	visit(k.input.Collection())
	for _, g := range k.job.report.Groupings {
		if g.Dropped > 0 && before[g.Name] {
			drops = append(drops, transformDrops{g.Name, g.Dropped, false})
		}
	}
	for _, w := range k.job.report.Windowless {
		if before[w.Name] {
			drops = append(drops, transformDrops{w.Name, w.Elements, true})
		}
	}
	return drops
}

// writeDropCounts prints the drop counts, which may explain missing values.
func (k *recording) writeDropCounts(b *strings.Builder) {
	title := ""
	for _, d := range k.upstreamDrops() {
		reason := "dropped as too late"
		if d.windowless {
			reason = "dropped without a window"
		}
		if reason != title {
			fmt.Fprintf(b, "\n%s:\n", reason)
			title = reason
		}
		fmt.Fprintf(b, "  %d by %s\n", d.elements, d.transform)
	}
}
