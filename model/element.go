package model

import (
	"fmt"
	"reflect"
)

// A KV is a key-value pair.
type KV[K comparable, V any] struct {
	Key   K
	Value V
}

// KVOf pairs a key and a value.
func KVOf[K comparable, V any](k K, v V) KV[K, V] { return KV[K, V]{k, v} }

func (kv KV[K, V]) String() string { return formatKV(kv.Key, kv.Value, (*V)(nil)) }

// formatKV formats a KV. It is not inlined, to avoid a copy per instantiation. The last argument is a nil pointer
// to the value type.
//
//go:noinline
func formatKV(key, value, valueTypePtr any) string {
	if t := reflect.TypeOf(valueTypePtr).Elem(); t.Kind() == reflect.Func { // print an iterator's type rather than its address
		value = t
	}
	return fmt.Sprintf("%v: %v", key, value)
}

// AnyKey returns the key, for code that handles elements of unknown type.
func (kv KV[K, V]) AnyKey() any { return kv.Key }

// Meta is the timestamp, the window and the pane of an element.
type Meta struct {
	Timestamp Timestamp
	Window    Window
	Pane      Pane
}

// An Element is a value with its timestamp, window and pane.
type Element[T any] struct {
	Meta
	Value T
}
