package state

import (
	"encoding/binary"
	"reflect"

	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
)

// An orderedMap is an insertion-ordered map, which keeps results independent of Go's map iteration order. It may be
// modified during an iteration, which skips removed entries and omits new ones.
type orderedMap[K comparable, V any] struct {
	entries   []entry[K, V]
	index     map[K]int    // index into entries; nil for small maps
	removed   int          // number of tombstones in entries
	first     int          // all entries before this one were removed
	iterators int          // iterations in progress
	expiries  *expiryIndex // nil until Len needs it
}

type entry[K comparable, V any] struct {
	key     K
	value   V
	expires model.Timestamp // expiry time, or the constant named dead if the entry was removed
}

// maxEntriesWithoutIndex is the largest number of entries that an orderedMap searches without an index.
const maxEntriesWithoutIndex = 8

// needsIndex reports whether a map with n entries needs an index. Keys of one word are compared so quickly that a longer
// search still costs less than the cache misses of an index.
func needsIndex(n int, keyBytes uintptr) bool {
	const maxWordsWithoutIndex = 48
	return n > maxWordsWithoutIndex || n > maxEntriesWithoutIndex && keyBytes > 8
}

// Empty implements [binding.CellState].
func (t *orderedMap[K, V]) Empty() bool { return len(t.entries) == t.removed }

// EachExpiry implements [binding.ExpiringCellState].
func (t *orderedMap[K, V]) EachExpiry(visit func(*model.Timestamp)) {
	t.expiries = nil
	for i := range t.entries {
		visit(&t.entries[i].expires)
	}
}

func (t *orderedMap[K, V]) find(k K) int {
	if t.index != nil {
		if i, ok := t.index[k]; ok {
			return i
		}
		return -1
	}
	for i := range t.entries {
		if e := &t.entries[i]; e.expires != alreadyExpired && e.key == k {
			return i
		}
	}
	return -1
}

// get returns the entry of k, or nil if there is none or it has expired at now. The pointer
// is valid until the next put.
func (t *orderedMap[K, V]) get(k K, now model.Timestamp) *entry[K, V] {
	if i := t.find(k); i >= 0 && t.entries[i].expires > now {
		return &t.entries[i]
	}
	return nil
}

// put returns the entry of k, appending a zero entry if there is none or it has expired at now. It records the
// change in log.
func (t *orderedMap[K, V]) put(k K, now model.Timestamp, log *binding.ChangeLog) (e *entry[K, V], isNew bool) {
	if i := t.find(k); i >= 0 {
		if t.entries[i].expires > now {
			log.Record(i)
			return &t.entries[i], false
		}
		t.remove(i, log)
	}
	if t.iterators == 0 && t.removed > maxEntriesWithoutIndex && t.removed > len(t.entries)/2 {
		t.compact()
		log.Reset()
	}
	t.entries = append(t.entries, entry[K, V]{key: k, expires: neverExpires})
	last := len(t.entries) - 1
	switch {
	case t.index != nil:
		t.index[k] = last
	case needsIndex(len(t.entries), reflect.TypeFor[K]().Size()):
		t.reindex()
	}
	return &t.entries[last], true
}

func (t *orderedMap[K, V]) remove(i int, log *binding.ChangeLog) {
	log.Record(i)
	e := &t.entries[i]
	if t.index != nil {
		delete(t.index, e.key)
	}
	t.expiries = t.expiries.replace(e.expires, alreadyExpired)
	*e = entry[K, V]{expires: alreadyExpired}
	t.removed++
	for t.first < len(t.entries) && t.entries[t.first].expires == alreadyExpired {
		t.first++
	}
}

// reset empties t, which also ends any iterations in progress.
func (t *orderedMap[K, V]) reset() { *t = orderedMap[K, V]{iterators: t.iterators} }

// compact drops the tombstones. No iteration may be in progress.
func (t *orderedMap[K, V]) compact() {
	kept := t.entries[:0]
	for _, e := range t.entries {
		if e.expires != alreadyExpired {
			kept = append(kept, e)
		}
	}
	clear(t.entries[len(kept):])
	t.entries, t.removed, t.first, t.index = kept, 0, 0, nil
	if needsIndex(len(kept), reflect.TypeFor[K]().Size()) {
		t.reindex()
	}
}

func (t *orderedMap[K, V]) reindex() {
	t.index = make(map[K]int, 2*len(t.entries))
	for i := range t.entries {
		if e := &t.entries[i]; e.expires != alreadyExpired {
			t.index[e.key] = i
		}
	}
}

// forEachUnexpired visits the entries that have not expired by the given time. It records them in the given change log,
// because user code may modify them in place. The entry pointers are valid until the next call of put.
func (t *orderedMap[K, V]) forEachUnexpired(now model.Timestamp, log *binding.ChangeLog, visit func(*entry[K, V]) bool) {
	t.iterators++
	n := len(t.entries)
	for i := t.first; i < n && i < len(t.entries); i++ {
		if e := &t.entries[i]; e.expires > now {
			if log.Record(i); !visit(e) {
				break
			}
		}
	}
	t.iterators--
}

func (t *orderedMap[K, V]) countUnexpired(now model.Timestamp) int {
	n := len(t.entries) - t.removed
	if now == alreadyExpired {
		return n
	}
	if t.expiries == nil && n >= minIndexedExpiries {
		times := make([]model.Timestamp, 0, n)
		for i := range t.entries {
			if at := t.entries[i].expires; canExpire(at) {
				times = append(times, at)
			}
		}
		t.expiries = newExpiryIndex(times)
	}
	if t.expiries != nil {
		return n - t.expiries.countExpired(now)
	}

	for i := t.first; i < len(t.entries); i++ {
		if at := t.entries[i].expires; at != alreadyExpired && at <= now {
			n--
		}
	}
	return n
}

// removeExpired removes the entries that have expired at now, and returns the next expiry time.
func (t *orderedMap[K, V]) removeExpired(now model.Timestamp) (next model.Timestamp) {
	next = neverExpires
	t.expiries = nil
	for i := range t.entries {
		switch e := &t.entries[i]; {
		case e.expires == alreadyExpired:
		case e.expires <= now:
			t.remove(i, nil)
		default:
			next = min(next, e.expires)
		}
	}
	if t.iterators == 0 && t.removed > 0 {
		t.compact()
	}
	return next
}

// appendEncoded appends the encoding of t to dst. If p is not nil, it encodes only the requested chunk (an
// incrementally saved range of entries). The value function encodes an entry's value, given a *V.
//
// A chunk begins with the index of its first entry, and has a flag for each index that records whether the entry is
// present. Entries therefore keep their indexes when decoded, so later chunks can refer to them.
func (t *orderedMap[K, V]) appendEncoded(d *cellDeclaration, c codec, dst []byte, p *binding.ChunkRequest, value func([]byte, any) ([]byte, error)) (_ []byte, err error) {
	from, to := 0, len(t.entries)
	switch {
	case p == nil:
		dst = binary.AppendUvarint(dst, uint64(to-t.removed))
	case p.ReportSizeIfRequested(to-t.removed, int64(to)):
		return dst, nil
	default:
		from, to = p.NextIndexRange(to)
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(from)), uint64(to-from))
	}
	for i := from; i < to; i++ {
		e := &t.entries[i]
		if p != nil {
			dst = appendPresenceFlag(dst, p, e.expires != alreadyExpired)
		}
		if e.expires == alreadyExpired {
			continue
		}
		if !expiresPerValue(d) {
			dst = appendExpiry(dst, d, e.expires)
		}
		if dst, err = c.append(dst, &e.key); err != nil {
			return dst, err
		}
		if dst, err = value(dst, &e.value); err != nil {
			return dst, err
		}
	}
	return dst, nil
}

func appendPresenceFlag(dst []byte, p *binding.ChunkRequest, present bool) []byte {
	if !present {
		return append(dst, 0)
	}
	p.Count++
	return append(dst, 1)
}

// decode reads the encoding that appendEncoded wrote into t. If src encodes a whole map rather than a chunk, t must be
// empty.
func (t *orderedMap[K, V]) decode(d *cellDeclaration, c codec, src []byte, isChunk bool, value func([]byte, any) ([]byte, error)) (rest []byte, err error) {
	i, n, src, err := decodeChunkBounds(src, isChunk, len(t.entries))
	t.expiries = nil
	t.iterators++ // prevent put from compacting
	for ; n > 0 && err == nil; n, i = n-1, i+1 {
		present, known := uint64(1), isChunk && i < len(t.entries)
		if isChunk {
			present, src, err = decodeLen(src)
		}
		if present == 0 {
			if !known {
				t.entries = append(t.entries, entry[K, V]{expires: alreadyExpired})
				t.removed++
			} else if t.entries[i].expires != alreadyExpired {
				t.remove(i, nil)
			}
			continue
		}
		at := neverExpires
		var k K
		if !expiresPerValue(d) {
			if at, src, err = decodeExpiry(src, d); err != nil {
				break
			}
		}
		if src, err = c.decode(src, &k); err != nil {
			break
		}
		var e *entry[K, V]
		consistent := false
		if known {
			e, consistent = &t.entries[i], t.entries[i].expires != alreadyExpired
			*e = entry[K, V]{key: e.key}
		} else {
			e, consistent = t.put(k, alreadyExpired, nil)
		}
		e.expires = at
		if src, err = value(src, &e.value); isChunk && !consistent {
			err = errInconsistentChunk
		}
	}
	t.iterators--
	return src, err
}

// decodeChunkBounds reads the index of the first encoded map entry and the number of entries. length is the map's
// current size.
func decodeChunkBounds(src []byte, isChunk bool, length int) (first int, n uint64, rest []byte, err error) {
	if isChunk {
		if n, src, err = decodeLen(src); err != nil {
			return 0, 0, src, err
		}
		if first = int(n); n > uint64(length) {
			return 0, 0, src, errInconsistentChunk
		}
	}
	n, src, err = decodeLen(src)
	return first, n, src, err
}

// expiresPerValue reports whether the values of d expire individually rather than per entry.
func expiresPerValue(d *cellDeclaration) bool { return d.Kind == binding.KindMultimap }
