package transforms

import (
	"iter"

	"github.com/millrace/millrace/internal/engine/sideinput"
)

// A MapView is one window of an [AsMap] side input: a value for each key. It is valid during
// the call only. The zero MapView is empty.
type MapView[K comparable, V any] struct{ m *sideinput.SideMap[K, V] }

// MapViewOf makes a view of m, for tests of functions that take one.
func MapViewOf[K comparable, V any](m map[K]V) MapView[K, V] {
	v := MapView[K, V]{&sideinput.SideMap[K, V]{}}
	for k, x := range m {
		v.m.Set(k, x)
	}
	return v
}

// Get returns the value of k, and whether there is one.
func (v MapView[K, V]) Get(k K) (value V, ok bool) {
	if v.m == nil {
		return value, false
	}
	return v.m.Get(k)
}

// Len returns the number of keys.
func (v MapView[K, V]) Len() int {
	if v.m == nil {
		return 0
	}
	return v.m.Len()
}

// All iterates over the keys and values, in unspecified order.
func (v MapView[K, V]) All() iter.Seq2[K, V] {
	if v.m == nil {
		return func(func(K, V) bool) {}
	}
	return v.m.All()
}

// A MultimapView is one window of an [AsMultimap] side input: the values of each key. It is
// valid during the call only. The zero MultimapView is empty.
type MultimapView[K comparable, V any] struct{ m *sideinput.SideMultimap[K, V] }

// MultimapViewOf makes a view of m, for tests of functions that take one.
func MultimapViewOf[K comparable, V any](m map[K][]V) MultimapView[K, V] {
	v := MultimapView[K, V]{&sideinput.SideMultimap[K, V]{}}
	for k, values := range m {
		for _, x := range values {
			v.m.Add(k, x)
		}
	}
	return v
}

// Get returns the values of k, in unspecified order. The caller must not modify the slice.
func (v MultimapView[K, V]) Get(k K) []V {
	if v.m == nil {
		return nil
	}
	return v.m.Get(k)
}

// Len returns the number of keys that have values.
func (v MultimapView[K, V]) Len() int {
	if v.m == nil {
		return 0
	}
	return v.m.Len()
}

// All iterates over the keys and their values, in unspecified order.
func (v MultimapView[K, V]) All() iter.Seq2[K, []V] {
	if v.m == nil {
		return func(func(K, []V) bool) {}
	}
	return v.m.All()
}
