package transforms

import (
	"github.com/millrace/millrace/model"
)

// KeyBy pairs each element with the key that the function returns: PCollection[V] -> PCollection[KV[K, V]].
//
// State: none.
func KeyBy[K comparable, V any](c model.PCollection[V], key func(V) K, opts ...model.Option) model.PCollection[model.KV[K, V]] {
	var fn func(V) model.KV[K, V]
	if key != nil {
		fn = func(v V) model.KV[K, V] { return model.KV[K, V]{Key: key(v), Value: v} }
	}
	return addMap(c, "KeyBy", fn, withRecordedFunction(key, opts))
}

// Keys drops the values: PCollection[KV[K, V]] -> PCollection[K].
//
// State: none.
func Keys[K comparable, V any](c model.PCollection[model.KV[K, V]], opts ...model.Option) model.PCollection[K] {
	return addMap(c, "Keys", func(kv model.KV[K, V]) K { return kv.Key }, opts)
}

// Values drops the keys: PCollection[KV[K, V]] -> PCollection[V].
//
// State: none.
func Values[K comparable, V any](c model.PCollection[model.KV[K, V]], opts ...model.Option) model.PCollection[V] {
	return addMap(c, "Values", func(kv model.KV[K, V]) V { return kv.Value }, opts)
}

// Swap exchanges keys and values: PCollection[KV[K, V]] -> PCollection[KV[V, K]].
//
// State: none.
func Swap[K, V comparable](c model.PCollection[model.KV[K, V]], opts ...model.Option) model.PCollection[model.KV[V, K]] {
	return addMap(c, "Swap", func(kv model.KV[K, V]) model.KV[V, K] { return model.KV[V, K]{Key: kv.Value, Value: kv.Key} }, opts)
}
