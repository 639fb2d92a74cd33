package sideinput

import (
	"iter"
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/model"
)

// SideContents holds the elements of one side input window, organized for lookups.
//
// Elements are passed as pointers, which are not retained.
type SideContents interface {
	// add adds an element that belongs to the pane with the given index, which may be newestPane. The element replaces
	// the corresponding elements of earlier panes, for example those with the same key.
	add(v any, pane int64)
	// remove retracts an element, and reports whether the contents had it.
	remove(v any) bool
	// each calls visit for the elements of the entries with indexes in [from, to), and returns the total number of
	// entries. In a map or multimap, an entry is one key with its values; otherwise it is one element. Adding the
	// elements in the order visited reproduces the contents.
	each(from, to int, visit func(v any, pane int64)) (entries int)
}

// keyedSideContents is implemented by map and multimap contents.
type keyedSideContents interface {
	// track makes the map report changed keys to c.
	track(c *backend.BroadcastStateTracker)
	// pool shares entry i with the other tasks of the process.
	pool(i int)
}

// An evictedKeyIndex is the index of a key to evict. Eviction passes it to the remove method in place of an element,
// because a separate eviction method would be instantiated for each type.
type evictedKeyIndex int

// newestPane is a pane index that supersedes all earlier panes.
const newestPane = -1

// An EqualFunc reports whether two values, given as pointers, have the same encoding.
type EqualFunc func(a, b any) bool

func removeEqualValue[V any](equal EqualFunc, values []V, v *V) []V {
	for i := range values {
		if equal(&values[i], v) {
			// Copy, because user code may still hold the old slice.
			return append(slices.Clone(values[:i]), values[i+1:]...)
		}
	}
	return values
}

// A sideMatcher finds the retracted values of a list or multimap.
type sideMatcher struct {
	equal EqualFunc
	lists *tables.ListType // nil if lists are never indexed
	lock  Locker           // guards sideIndex.live against concurrent readers
}

func (m *sideMatcher) matcher() *sideMatcher { return m }

// sideValues is a list in arrival order. A retraction removes the first equal value. In a long list it leaves a hole, and
// the next read copies the other values. Slices that were read are never modified, because user code may still hold them.
type sideValues[V any] struct {
	values []V
	index  *sideIndex[V] // nil until a value is retracted from a long list
}

type sideIndex[V any] struct {
	tables.ValueIndex
	live []V // the values without the holes; nil if there has been no read since the last retraction
}

func (s *sideValues[V]) len() int {
	if s.index != nil {
		return s.index.Len()
	}
	return len(s.values)
}

// read returns the values that have not been retracted. It is safe for concurrent use.
func (s *sideValues[V]) read(m *sideMatcher) []V {
	x := s.index
	if x == nil {
		return slices.Clip(s.values)
	}
	m.lock.Lock()
	defer m.lock.Unlock()
	if x.live == nil {
		live := make([]V, 0, s.len())
		for i := range s.values {
			if !x.IsHole(i) {
				live = append(live, s.values[i])
			}
		}
		x.live = live
	}
	return slices.Clip(x.live)
}

func (s *sideValues[V]) add(v *V) {
	if s.values = append(s.values, *v); s.index == nil {
		return
	}
	if s.index.Add(); s.index.live != nil {
		s.index.live = append(s.index.live, *v)
	}
}

func (s *sideValues[V]) remove(m *sideMatcher, v *V) (found bool) {
	if s.index == nil {
		if before := len(s.values); before <= tables.MaxUnindexedValues || m.lists == nil {
			s.values = removeEqualValue(m.equal, s.values, v)
			return len(s.values) < before
		}
		s.index = &sideIndex[V]{ValueIndex: tables.NewValueIndex(&s.values)}
	}
	i := s.index.FindFirst(m.lists, &s.values, v)
	if i < 0 {
		return false
	}
	s.index.Remove(i)
	s.index.live = nil
	if s.index.IsSparse() {
		*s = sideValues[V]{values: s.read(m)}
	}
	return true
}

// A SideList holds all elements in arrival order. Later panes do not replace earlier ones, because elements have no
// identity.
type SideList[E any] struct {
	sideMatcher
	list sideValues[E]
}

// NewSideList returns an empty SideList that compares elements with equal.
func NewSideList[E any](equal EqualFunc) *SideList[E] {
	return &SideList[E]{sideMatcher: sideMatcher{equal: equal}}
}

// Values returns the elements. Callers may append to the slice without changing the SideList.
func (l *SideList[E]) Values() []E { return l.list.read(&l.sideMatcher) }

func (*SideList[E]) isList()              {}
func (l *SideList[E]) add(v any, _ int64) { l.list.add(v.(*E)) }
func (l *SideList[E]) remove(v any) bool  { return l.list.remove(&l.sideMatcher, v.(*E)) }

// singleValue holds a value that should be unique. It keeps duplicates so that they can be reported or retracted.
type singleValue[V any] struct {
	pane       int64
	n          int
	v          V
	duplicates []V // the n-1 values other than v
}

func (s *singleValue[V]) add(v *V, pane int64) {
	if pane == newestPane {
		pane = s.pane + 1
	}
	switch {
	case pane < s.pane:
	case s.n == 0 || pane > s.pane:
		*s = singleValue[V]{pane: pane, n: 1, v: *v}
	default:
		s.n++
		s.duplicates = append(s.duplicates, *v)
	}
}

func (s *singleValue[V]) remove(v *V, equal EqualFunc) (found bool) {
	before := s.n
	switch {
	case s.n == 0:
	case !equal(&s.v, v):
		s.duplicates = removeEqualValue(equal, s.duplicates, v)
		s.n = 1 + len(s.duplicates)
	case s.n == 1:
		*s = singleValue[V]{}
	default:
		*s = singleValue[V]{n: s.n - 1, v: s.duplicates[0], duplicates: slices.Clone(s.duplicates[1:])}
	}
	return s.n < before
}

// A SideValue holds the element of a singleton side input.
type SideValue[E any] struct {
	equal  EqualFunc
	single singleValue[E]
}

// NewSideValue returns an empty SideValue that compares elements with equal.
func NewSideValue[E any](equal EqualFunc) *SideValue[E] { return &SideValue[E]{equal: equal} }

// Value returns the first element, and the number of elements.
func (s *SideValue[E]) Value() (v E, n int) { return s.single.v, s.single.n }

func (s *SideValue[E]) add(v any, pane int64) { s.single.add(v.(*E), pane) }
func (s *SideValue[E]) remove(v any) bool     { return s.single.remove(v.(*E), s.equal) }

// A SideMap has one value for each key.
type SideMap[K comparable, V any] struct {
	equal          EqualFunc
	keyed          orderedMap[K, singleValue[V]]
	duplicateCount int // number of values minus number of keys
}

// NewSideMap returns an empty SideMap that compares values with equal.
func NewSideMap[K comparable, V any](equal EqualFunc) *SideMap[K, V] {
	return &SideMap[K, V]{equal: equal}
}

// Get returns the value of k.
func (m *SideMap[K, V]) Get(k K) (v V, ok bool) {
	if i := findKey(&m.keyed, k); i >= 0 {
		return m.keyed.entries[i].c.v, true
	}
	if m.keyed.tracker.HasSpilledKeys() {
		key := k // copy, so that k does not escape on the fast path
		if saved, ok := m.keyed.tracker.FetchSpilledEntry(&key).(*savedSide[model.KV[K, V]]); ok {
			return saved.Rows[0].Value.Value, true
		}
	}
	return v, false
}

// Len is the number of keys.
func (m *SideMap[K, V]) Len() int { return len(m.keyed.entries) + m.keyed.tracker.SpilledKeys() }

// All returns every key with its value.
func (m *SideMap[K, V]) All() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		for i := range m.keyed.entries {
			if e := m.keyed.entries[i]; !yield(e.key, e.c.v) {
				return
			}
		}
		for s := m.keyed.tracker.Scan(); s.Next(); {
			kv := &s.Packed.(*savedSide[model.KV[K, V]]).Rows[0].Value
			if findKey(&m.keyed, kv.Key) < 0 && !yield(kv.Key, kv.Value) {
				return
			}
		}
	}
}

// FindDuplicateKey returns a key that has more than one value, and its value count, or n == 0 if there is no such key. Such
// keys are never evicted.
func (m *SideMap[K, V]) FindDuplicateKey() (k K, n int) {
	if m.duplicateCount > 0 {
		for i := range m.keyed.entries {
			if e := m.keyed.entries[i]; e.c.n > 1 {
				return e.key, e.c.n
			}
		}
	}
	return k, 0
}

// Set sets the value of k.
func (m *SideMap[K, V]) Set(k K, v V) {
	s, _ := openKey(&m.keyed, &k, true)
	*s = singleValue[V]{n: 1, v: v}
}

func (m *SideMap[K, V]) add(v any, pane int64) {
	kv := v.(*model.KV[K, V])
	s, i := openKey(&m.keyed, &kv.Key, true)
	before := max(s.n, 1)
	s.add(&kv.Value, pane)
	m.duplicateCount += s.n - before
	m.keyed.tracker.RecordChange(i, s.n)
}

func (m *SideMap[K, V]) remove(v any) bool {
	if i, ok := v.(evictedKeyIndex); ok {
		deleteKey(&m.keyed, int(i))
		return true
	}
	kv := v.(*model.KV[K, V])
	s, i := openKey(&m.keyed, &kv.Key, false)
	if s == nil {
		return false
	}
	before := s.n
	found := s.remove(&kv.Value, m.equal)
	if s.n == 0 {
		m.keyed.tracker.RecordDeletion(i, &kv.Key)
		deleteKey(&m.keyed, i)
		return found
	}
	m.duplicateCount += s.n - before
	m.keyed.tracker.RecordChange(i, s.n)
	return found
}

// A SideMultimap has every value of each key, in the order of arrival.
type SideMultimap[K comparable, V any] struct {
	sideMatcher
	keyed orderedMap[K, latestPaneValues[V]]
}

// latestPaneValues are the values of a key's latest pane.
type latestPaneValues[V any] struct {
	pane int64
	list sideValues[V]
}

// NewSideMultimap returns an empty SideMultimap that compares values with equal.
func NewSideMultimap[K comparable, V any](equal EqualFunc) *SideMultimap[K, V] {
	return &SideMultimap[K, V]{sideMatcher: sideMatcher{equal: equal}}
}

// Get returns the values of k. Callers may append to the slice without changing the
// SideMultimap.
func (m *SideMultimap[K, V]) Get(k K) []V {
	if i := findKey(&m.keyed, k); i >= 0 {
		return m.keyed.entries[i].c.list.read(&m.sideMatcher)
	}
	if m.keyed.tracker.HasSpilledKeys() {
		key := k // copy, so that k does not escape on the fast path
		if saved, ok := m.keyed.tracker.FetchSpilledEntry(&key).(*savedSide[model.KV[K, V]]); ok {
			return valuesOf(saved)
		}
	}
	return nil
}

func valuesOf[K comparable, V any](saved *savedSide[model.KV[K, V]]) []V {
	values := make([]V, len(saved.Rows))
	for i := range values {
		values[i] = saved.Rows[i].Value.Value
	}
	return values
}

// Len is the number of keys.
func (m *SideMultimap[K, V]) Len() int { return len(m.keyed.entries) + m.keyed.tracker.SpilledKeys() }

// All returns every key with its values.
func (m *SideMultimap[K, V]) All() iter.Seq2[K, []V] {
	return func(yield func(K, []V) bool) {
		for i := range m.keyed.entries {
			if e := m.keyed.entries[i]; !yield(e.key, e.c.list.read(&m.sideMatcher)) {
				return
			}
		}
		for s := m.keyed.tracker.Scan(); s.Next(); {
			saved := s.Packed.(*savedSide[model.KV[K, V]])
			k := saved.Rows[0].Value.Key
			if findKey(&m.keyed, k) < 0 && !yield(k, valuesOf(saved)) {
				return
			}
		}
	}
}

// Add appends a value to k's values.
func (m *SideMultimap[K, V]) Add(k K, v V) {
	c, _ := openKey(&m.keyed, &k, true)
	c.list.add(&v)
}

func (m *SideMultimap[K, V]) add(v any, pane int64) {
	kv := v.(*model.KV[K, V])
	c, i := openKey(&m.keyed, &kv.Key, true)
	switch {
	case pane == newestPane: // keep the existing values, because it is unknown which of them the new value replaces
	case pane < c.pane:
		return
	case pane > c.pane:
		*c = latestPaneValues[V]{pane: pane}
	}
	c.list.add(&kv.Value)
	m.keyed.tracker.RecordChange(i, c.list.len())
}

func (m *SideMultimap[K, V]) remove(v any) bool {
	if i, ok := v.(evictedKeyIndex); ok {
		deleteKey(&m.keyed, int(i))
		return true
	}
	kv := v.(*model.KV[K, V])
	c, i := openKey(&m.keyed, &kv.Key, false)
	if c == nil {
		return false
	}
	found := c.list.remove(&m.sideMatcher, &kv.Value)
	if c.list.len() == 0 {
		m.keyed.tracker.RecordDeletion(i, &kv.Key)
		deleteKey(&m.keyed, i)
		return found
	}
	m.keyed.tracker.RecordChange(i, c.list.len())
	return found
}
