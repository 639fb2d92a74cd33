package transforms

import (
	"errors"
	"fmt"
	"iter"
	"reflect"
	"strings"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/aggregation"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// GroupByKey collects the values of each key and window: PCollection[KV[K, V]] -> PCollection[KV[K, iter.Seq[V]]].
// Use [KeyBy] to assign keys. The order of the values is unspecified.
//
// The values are an iterator. Convert it to a slice, with slices.Collect in a [Map], before another aggregation or
// join.
//
// For a sum, count or average, prefer [CombinePerKey], which stores one accumulator per key instead of every value.
//
// The result is emitted when the window's trigger fires, by default at the end of the window (docs/guide/triggers.md). It
// has the window's maximum timestamp, unless Timestamps in the [model.WindowingStrategy] overrides that. An
// unbounded input needs an upstream [Window].
//
// State: every value, until its window expires.
func GroupByKey[K comparable, V any](c model.PCollection[model.KV[K, V]], opts ...model.Option) model.PCollection[model.KV[K, iter.Seq[V]]] {
	hash, err := hashOf[K]()
	spec := &aggregation.GroupSpec[K, V]{Hash: hash}
	p, n := addGroup(c, aggregation.NewGroupByKey(spec), &spec.Encode, err, reflect.TypeFor[V](), reflect.TypeFor[model.KV[K, iter.Seq[V]]](), opts)
	return model.OutputOf[model.KV[K, iter.Seq[V]]](p, n, 0)
}

// addGroup adds a GroupByKey node and stores the value coder in *encode.
//
//go:noinline
func addGroup(c model.Input, spec any, encode **coder.Untyped, keyErr error, value, out reflect.Type, opts []model.Option) (*model.Pipeline, *model.Node) {
	var err error
	*encode, err = coderForType(value, "value")
	return addSingleOutput(c.Pipeline(), out, model.Definition{
		Kind:      "GroupByKey",
		Class:     model.Exchange,
		TakesLate: true,
		Detail:    describeAggregation(c, false),
		Spec:      spec,
		Inputs:    inputList(c),
		Windowing: windowingAfterGrouping(c),
		Traits:    model.Traits{KeepsAll: true, KeepsKeys: true, OneRow: true, AwaitsWindows: true},
		Err:       errors.Join(keyErr, err, checkGroupable(c)),
		Options:   opts,
	})
}

// describeAggregation returns an aggregation's description in the plan: whether its combiner is lifted, and how it stores
// windows.
func describeAggregation(c model.Input, lifted bool) string {
	col := c.Collection()
	switch {
	case col == nil:
		return ""
	case !engine.UsesCombinerLifting(col.Windowing):
		return "each key has windows of its own"
	}
	var details []string
	if lifted {
		details = append(details, "lifted: folded before the exchange")
	}
	if fn, ok := col.Windowing.Strategy.Windows.(model.SlicingWindowFn); ok && engine.UsesSlices(col.Windowing) {
		slice := fn.Slice(0)
		details = append(details, fmt.Sprintf("in slices of %v", slice.End.Sub(slice.Start)))
	}
	return strings.Join(details, ", ")
}
