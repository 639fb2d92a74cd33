package checkpoint

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// A cachedMap is a KeyCache backed by a map, which stands in for the database.
type cachedMap struct {
	t      *testing.T
	dir    string
	cache  *KeyCache
	values map[string][]byte
}

func newCachedMap(t *testing.T, indexBytes int) *cachedMap {
	dir := t.TempDir()
	m := &cachedMap{t, dir, NewKeyCache(filepath.Join(dir, "cache"), indexBytes), map[string][]byte{}}
	t.Cleanup(m.cache.Close)
	return m
}

func cacheKey(state byte, n int) []byte { return fmt.Appendf([]byte{0, 0, 0, state}, "%05d", n) }

func (m *cachedMap) set(key, value []byte) {
	m.values[string(key)] = value
	_ = m.cache.Set(key, value)
}

// get looks up key, and reports whether the cache returned a definitive result. It fails the test if that result is
// wrong.
func (m *cachedMap) get(key []byte, take bool) (definitive bool) {
	m.t.Helper()
	if m.cache.IsNewState(key) {
		if err := m.cache.Enable(key, m.keys); err != nil {
			m.t.Fatal(err)
		}
	}
	got, found, definitive := m.cache.Get(key, nil, take)
	if want, exists := m.values[string(key)]; definitive && (found != exists || !bytes.Equal(got, want)) {
		m.t.Fatalf("key %q: got %d bytes (found: %v), want %d bytes (%v)", key, len(got), found, len(want), exists)
	}
	return definitive
}

func (m *cachedMap) keys(start, end []byte, visit func([]byte) bool) error {
	for _, k := range slices.Sorted(maps.Keys(m.values)) {
		if k >= string(start) && k < string(end) && !visit([]byte(k)) {
			break
		}
	}
	return nil
}

func TestKeyCacheAgreesWithItsDatabase(t *testing.T) {
	for seed := range uint64(12) {
		random := rand.New(rand.NewPCG(seed, 0))
		m := newCachedMap(t, []int{1, 1 << 10, 1 << 16}[seed%3])
		for step := range 6000 {
			key := cacheKey(byte(random.IntN(3)), random.IntN(300))
			if step >= int(seed)*50 { // write some keys before the first lookup enables the cache
				m.get(key, false)
				if random.IntN(2) == 0 {
					m.get(key, true)
				}
			}
			switch n := random.IntN(5000); {
			case n == 0:
				end := cacheKey(key[3], 300)
				maps.DeleteFunc(m.values, func(k string, _ []byte) bool { return k >= string(key) && k < string(end) })
				_ = m.cache.DeleteRange(key, end)
				m.set(key, []byte{1}) // a key read with take set must be written again
			case n < 1000:
				delete(m.values, string(key))
				_ = m.cache.Delete(key)
			default:
				m.set(key, bytes.Repeat([]byte{byte(step)}, []int{0, 1, 300, 1000, 3000, maxRecordBytes}[n%6]))
			}
		}
	}
}

func TestKeyCacheAnswersWithoutItsDatabase(t *testing.T) {
	m := newCachedMap(t, 1<<16)
	for round := range 20 {
		for n := range 500 {
			if !m.get(cacheKey(1, n), true) {
				t.Fatalf("round %d: key %d needs the database", round, n)
			}
			m.set(cacheKey(1, n), bytes.Repeat([]byte{byte(round)}, 1000))
		}
	}
	if size := m.cache.log.size(); size > 4<<20 {
		t.Errorf("the log has %d bytes for 500 kB of values", size)
	}
	m.cache.Close()
	if left, err := os.ReadDir(m.dir); err != nil || len(left) > 0 {
		t.Errorf("after Close, the directory has %v (%v)", left, err)
	}
}

func TestKeyCacheStopsAnsweringAfterCorruption(t *testing.T) {
	m := newCachedMap(t, 1<<16)
	for n := range 100 {
		m.get(cacheKey(1, n), true)
		m.set(cacheKey(1, n), make([]byte, 1000))
	}
	if err := os.Truncate(m.cache.log.path(0), 10); err != nil {
		t.Fatal(err)
	}
	for n := range 200 {
		if m.get(cacheKey(1, n), false) {
			t.Fatalf("the cache returned a definitive result for key %d", n)
		}
	}
}
