package model

import (
	"fmt"
	"reflect"
)

// A KV is one keyed value.
type KV[K comparable, V any] struct {
	Key   K
	Value V
}

// KVOf pairs a key and a value.
func KVOf[K comparable, V any](k K, v V) KV[K, V] { return KV[K, V]{k, v} }

func (kv KV[K, V]) String() string { return keyedText(kv.Key, kv.Value, (*V)(nil)) }

// keyedText is not inlined, since Go would compile it for each type. Of is a nil pointer to the type of the value.
//
//go:noinline
func keyedText(key, value, of any) string {
	if t := reflect.TypeOf(of).Elem(); t.Kind() == reflect.Func { // a sequence, not an address
		value = t
	}
	return fmt.Sprintf("%v: %v", key, value)
}

// AnyKey is the key, for messages about an element of unknown type.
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
