package streamtest

import (
	"fmt"
	"iter"
	"reflect"
	"slices"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// A Cell is a state cell of a [State], whose contents for each key are values of type V. Values that have expired are not
// visible. Each read takes a checkpoint; see State.
//
// The cell must be one of those that were passed to [StateOf]. Values are compared as by [Capture].
type Cell[K comparable, V any] struct{ contents *cellContents }

// ValueCell returns a [state.Value] or a [state.Combining]. It has at most one value for each key and window.
func ValueCell[K comparable, V any](s *State[K], cell interface {
	state.Cell
	Lookup(state.Scope) (V, bool)
}, opts ...gocmp.Option) *Cell[K, V] {
	return &Cell[K, V]{&cellContents{s.keyed, cell, reflect.TypeFor[V](), opts, func(values []any, scope state.Scope) []any {
		if v, ok := cell.Lookup(scope); ok {
			return append(values, v)
		}
		return values
	}}}
}

// ListCell returns a [state.Bag] or a [state.Set].
func ListCell[K comparable, V any](s *State[K], cell interface {
	state.Cell
	All(state.Scope) iter.Seq[V]
}, opts ...gocmp.Option) *Cell[K, V] {
	return &Cell[K, V]{&cellContents{s.keyed, cell, reflect.TypeFor[V](), opts, func(values []any, scope state.Scope) []any {
		for v := range cell.All(scope) {
			values = append(values, v)
		}
		return values
	}}}
}

// MapCell returns a [state.Map] or a [state.Multimap], or a [state.OrderedList], whose entries have timestamps as keys.
func MapCell[K, M comparable, V any](s *State[K], cell interface {
	state.Cell
	All(state.Scope) iter.Seq2[M, V]
}, opts ...gocmp.Option) *Cell[K, model.KV[M, V]] {
	return &Cell[K, model.KV[M, V]]{&cellContents{s.keyed, cell, reflect.TypeFor[model.KV[M, V]](), opts, func(values []any, scope state.Scope) []any {
		for k, v := range cell.All(scope) {
			values = append(values, model.KVOf(k, v))
		}
		return values
	}}}
}

// Want asserts that the cell has exactly these values for a key, in any order. Without values, it asserts that the cell is
// empty. A failure does not stop the test.
func (c *Cell[K, V]) Want(t testing.TB, key K, values ...V) {
	t.Helper()
	c.contents.want(t, key, values)
}

// Values returns the values of a key, in the cell's order.
func (c *Cell[K, V]) Values(key K) []V {
	c.contents.keyed.job.t.Helper()
	return toTypedSlice(c.contents.valueType, c.contents.values(key)).([]V)
}

// A cellContents is the part of a Cell that does not depend on its types.
type cellContents struct {
	keyed        keyedState
	cell         state.Cell
	valueType    reflect.Type
	cmpOptions   []gocmp.Option
	appendValues func([]any, state.Scope) []any
}

func (c *cellContents) values(key any) (values []any) {
	c.keyed.job.t.Helper()
	if !slices.Contains(c.keyed.cells, c.cell) {
		c.keyed.job.t.Fatalf("the cell %q is not among those of the state of %v; pass it to StateOf", c.cell.Name(), c.keyed)
	}
	c.keyed.read(func(k savedKey) {
		if k.key == key {
			values = c.appendValues(values, k.scope)
		}
	})
	return values
}

func (c *cellContents) want(t testing.TB, key, want any) {
	t.Helper()
	title := fmt.Sprintf("the cell %q of %v does not have the expected values for the key %s", c.cell.Name(), c.keyed, formatValue(key))
	c.keyed.job.wantValues(t, title, c.valueType, c.cmpOptions, want, c.values(key))
}
