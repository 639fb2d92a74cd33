package streamtest

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"google.golang.org/protobuf/testing/protocmp"
)

// defaultCmpOptions are the default options for comparing values.
var defaultCmpOptions = cmp.Options{
	cmp.Exporter(func(reflect.Type) bool { return true }),
	protocmp.Transform(),
	cmpopts.EquateEmpty(),
	cmpopts.EquateNaNs(),
}

// Exactly is a [Capture] option that disables two defaults: that empty slices and maps equal nil ones, and that NaN
// equals NaN. Exactly is also required with any go-cmp option that compares such values, because go-cmp allows only one
// option to apply to a value.
var Exactly cmp.Option = exactComparisonOption{}

type exactComparisonOption struct{ cmp.Options }

// newValueComparer returns the comparer for a Capture with the given options.
func newValueComparer(t reflect.Type, opts []cmp.Option) valueComparer {
	e := valueComparer{valueType: t, defaultsOnly: len(opts) == 0}
	exact, messages := false, false
	var add func(opts cmp.Options)
	add = func(opts cmp.Options) {
		for _, o := range opts {
			switch o := o.(type) {
			case cmp.Options:
				add(o)
			case exactComparisonOption:
				exact = true
			default:
				messages = messages || strings.Contains(fmt.Sprint(o), "protocmp.Transform")
				e.cmpOptions = append(e.cmpOptions, o)
			}
		}
	}
	add(opts)
	e.cmpOptions = append(e.cmpOptions, defaultCmpOptions[0])
	if !messages {
		e.cmpOptions = append(e.cmpOptions, defaultCmpOptions[1])
	}
	if !exact {
		e.cmpOptions = append(e.cmpOptions, defaultCmpOptions[2:]...)
	}
	return e
}

// A valueComparer compares values of one type.
type valueComparer struct {
	valueType    reflect.Type
	cmpOptions   cmp.Options
	defaultsOnly bool // only the default options apply
}

// matchValues pairs each expected value with an equal actual value. It returns the unmatched expected values, the
// unmatched actual values, and the matched values.
func (e valueComparer) matchValues(want, got []any) (missing, extra, matched []any) {
	bucketOf, exact := e.bucketFunc(len(want) * len(got))
	free := make([]bool, len(got))
	byLikeness, all := map[any][]int{}, make([]int, len(got))
	for i, v := range got {
		free[i], all[i] = true, i
		byLikeness[bucketOf(v)] = append(byLikeness[bucketOf(v)], i)
	}
	claimMatch := func(v any, candidates []int) bool {
		i := slices.IndexFunc(candidates, func(i int) bool { return free[i] && cmp.Equal(v, got[i], e.cmpOptions) })
		if i >= 0 {
			free[candidates[i]] = false
		}
		return i >= 0
	}
	for _, v := range want {
		if claimMatch(v, byLikeness[bucketOf(v)]) {
			matched = append(matched, v)
		} else {
			missing = append(missing, v)
		}
	}
	if !exact {
		unmatched := missing
		missing = nil
		for _, v := range unmatched {
			if claimMatch(v, all) {
				matched = append(matched, v)
			} else {
				missing = append(missing, v)
			}
		}
	}
	for i, v := range got {
		if free[i] {
			extra = append(extra, v)
		}
	}
	return missing, extra, matched
}

// bucketFunc returns a function that usually maps equal values to the same bucket, which avoids a quadratic number
// of comparisons. If exact is true, values in different buckets are never equal.
func (e valueComparer) bucketFunc(comparisons int) (bucketOf func(any) any, exact bool) {
	const maxUnbucketedComparisons = 1000
	switch {
	case comparisons <= maxUnbucketedComparisons:
		return func(any) any { return nil }, true
	case e.defaultsOnly && isDirectlyComparable(e.valueType):
		return func(v any) any { return v }, true
	}
	return func(v any) any { return formatValue(v) }, false
}

// isDirectlyComparable reports whether == is equivalent to the default options for values of type t.
func isDirectlyComparable(t reflect.Type) bool {
	if _, is := reflect.PointerTo(t).MethodByName("Equal"); is {
		return false
	}
	switch k := t.Kind(); k {
	case reflect.Array:
		return isDirectlyComparable(t.Elem())
	case reflect.Struct:
		for f := range t.Fields() {
			if !isDirectlyComparable(f.Type) {
				return false
			}
		}
		return true
	default: // a float may be NaN, which is not == to itself
		return k == reflect.String || reflect.Bool <= k && k <= reflect.Uintptr
	}
}
