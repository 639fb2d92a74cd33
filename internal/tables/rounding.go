package tables

import (
	"fmt"
	"math"
	"reflect"
	"time"
)

// differsByRounding reports whether the emitted pane differs from the recomputed one only as much as other groupings of
// the same values do. The panes are pointers, and the first of the regrouped panes is the recomputed one.
func differsByRounding(emitted any, regrouped []any) bool {
	was, now := appendLeaves(nil, reflect.ValueOf(emitted), 0), appendLeaves(nil, reflect.ValueOf(regrouped[0]), 0)
	spread := make([]float64, len(now))
	for _, pane := range regrouped[1:] {
		other := appendLeaves(nil, reflect.ValueOf(pane), 0)
		if len(other) != len(now) {
			return true
		}
		for i := range now {
			spread[i] = max(spread[i], now[i].distance(other[i]))
		}
	}
	if len(was) != len(now) {
		return false
	}
	for i := range now {
		if now[i].distance(was[i]) > 1000*spread[i]+1e-12*math.Abs(now[i].number) {
			return false
		}
	}
	return true
}

// A paneLeaf is a part of a pane: a finite floating-point number, or the text of any other value.
type paneLeaf struct {
	number float64
	text   string
}

func (l paneLeaf) distance(other paneLeaf) float64 {
	if l.text != other.text {
		return math.Inf(1)
	}
	return math.Abs(l.number - other.number)
}

func appendLeaves(leaves []paneLeaf, v reflect.Value, depth int) []paneLeaf {
	const maxDepth = 16 // a type that marshals itself may contain cycles
	switch kind := v.Kind(); {
	case !v.IsValid() || depth > maxDepth:
	case v.CanFloat() && !math.IsNaN(v.Float()) && !math.IsInf(v.Float(), 0):
		return append(leaves, paneLeaf{number: v.Float()})
	case kind == reflect.Pointer:
		return appendLeaves(leaves, v.Elem(), depth+1)
	case kind == reflect.Struct && v.Type() != reflect.TypeFor[time.Time]():
		for i := range v.NumField() {
			leaves = appendLeaves(leaves, v.Field(i), depth+1)
		}
	case kind == reflect.Slice || kind == reflect.Array:
		for i := range v.Len() {
			leaves = appendLeaves(leaves, v.Index(i), depth+1)
		}
	default:
		return append(leaves, paneLeaf{text: fmt.Sprint(v)})
	}
	return leaves
}
