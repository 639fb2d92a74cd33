package sideinput

import (
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/util/positions"
)

// orderedMap is a map that iterates in insertion order, except that deleting a key moves the last key into its place.
// After evictions it holds only a subset of the keys, in unspecified order.
//
// Its operations are functions, because Go compiles a generic method several times.
type orderedMap[K comparable, C any] struct {
	index   positions.Table
	entries []*orderedMapEntry[K, C]
	tracker *backend.BroadcastStateTracker // may be nil
}

type orderedMapEntry[K comparable, C any] struct {
	key  K
	c    C
	hash uint32
	// pooled is set if other tasks may read the entry. It is then immutable, and its slices have no spare capacity.
	pooled *backend.Pooled
}

// findKey returns the index of a key that is in memory, or -1.
func findKey[K comparable, C any](m *orderedMap[K, C], k K) int {
	return m.index.Find(positions.Hash(k), func(i int) bool { return m.entries[i].key == k })
}

// openKey returns a key's value for modification, and its index. The value is nil if the key is absent and create is false.
func openKey[K comparable, C any](m *orderedMap[K, C], k *K, create bool) (*C, int) {
	i := findKey(m, *k)
	if i < 0 && m.tracker.HasSpilledKeys() && m.tracker.LoadKey(k) {
		i = findKey(m, *k)
	}
	switch {
	case i < 0 && !create:
		return nil, -1
	case i < 0:
		i = len(m.entries)
		m.entries = append(m.entries, &orderedMapEntry[K, C]{key: *k, hash: positions.Hash(*k)})
		m.index.Add(m.entries[i].hash, i)
	case m.entries[i].pooled != nil:
		private := *m.entries[i]
		private.pooled = nil
		m.entries[i] = &private
	}
	return &m.entries[i].c, i
}

func deleteKey[K comparable, C any](m *orderedMap[K, C], i int) {
	last := len(m.entries) - 1
	m.index.Remove(m.entries[i].hash, i)
	if i != last {
		m.index.Move(m.entries[last].hash, last, i)
	}
	m.entries[i] = m.entries[last]
	m.entries[last] = nil
	m.entries = m.entries[:last]
}

// poolKey replaces entry i by the pool's equal entry.
func poolKey[K comparable, C any](m *orderedMap[K, C], i int) {
	e := m.entries[i]
	e.pooled = &backend.Pooled{Value: e}
	m.entries[i] = m.tracker.Intern(i, i+1, e.pooled).Value.(*orderedMapEntry[K, C])
}
