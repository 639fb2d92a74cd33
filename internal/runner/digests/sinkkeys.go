package digests

import (
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// This file observes the keys of rows that go only to sinks. If a program gives the same keys with other values, as when a
// record has the current time, later changes still replace the right rows, so workers need not refuse the program.

// newKeyTap returns a tap for the keys of the rows that another tap observes, or nil unless only sinks receive those rows.
func newKeyTap(rows *engine.Tap) *engine.Tap {
	sinks, onlySinks := sinksFedBy(rows.Edge.Node)
	if !onlySinks {
		return nil
	}
	rowType := rows.Edge.Node.Inputs[rows.Edge.Port].Type
	var keys []func([]byte, any) []byte
	for _, n := range sinks {
		if key := sinkKeyOf(n, rowType); key != nil {
			keys = append(keys, key)
		}
	}
	return engine.NewKeyTap(rows, keys)
}

// sinksFedBy returns the sinks that receive the input of n. It reports false if another result depends on that input.
func sinksFedBy(n *model.Node) (sinks []*model.Node, onlySinks bool) {
	if _, isSink := n.Spec.(engine.SinkSpec); isSink {
		return []*model.Node{n}, true
	}
	if !forwardsToSinks(n) {
		return nil, false
	}
	for _, out := range n.Outputs {
		for _, c := range out.Consumers {
			more, ok := sinksFedBy(c.Node)
			if !ok {
				return nil, false
			}
			sinks = append(sinks, more...)
		}
	}
	return sinks, true
}

// The kinds of the transforms before and after the helper that keeps the rows of each key for a sink. Kinds never change.
const rowEncoderKind, rowDecoderKind = "RowChanges", "Row"

// forwardsToSinks reports whether n only routes rows, orders them by key, or turns them into the records of a changelog.
func forwardsToSinks(n *model.Node) bool {
	if n.Class == model.Exchange {
		isHelper := n.Traits.KeepsTable && n.Inputs[0].Producer.Kind == rowEncoderKind
		return isHelper || engine.IsRedistributionOnly(n)
	}
	return n.Kind == rowDecoderKind || len(n.Outputs) > 0 && !n.Traits.CallsService && !IsRowFunction(n)
}

// sinkKeyOf returns the function by which the sink n identifies rows of the given type, or nil.
func sinkKeyOf(n *model.Node, rowType reflect.Type) func([]byte, any) []byte {
	spec, ok := n.Spec.(interface {
		UpsertKey() func([]byte, any) []byte
		Writes() any
	})
	if !ok {
		return nil
	}
	if n.Inputs[0].Type == rowType {
		return spec.UpsertKey()
	}

	mirror, ok := spec.Writes().(interface {
		MirrorKey() func([]byte, any) ([]byte, error)
	})
	if !ok || !isChangeOf(n.Inputs[0].Type, rowType) {
		return nil
	}
	appendKey := mirror.MirrorKey()
	if appendKey == nil {
		return nil
	}
	return func(dst []byte, row any) []byte {
		withKey, err := appendKey(dst, row)
		if err != nil { // the sink fails on the same row, and reports the failure as its own
			return dst
		}
		return withKey
	}
}

// isChangeOf reports whether element is the type of a transforms.Change of rows.
func isChangeOf(element, row reflect.Type) bool {
	if element.Kind() != reflect.Struct {
		return false
	}
	field, ok := element.FieldByName("New")
	return ok && field.Type == row
}
