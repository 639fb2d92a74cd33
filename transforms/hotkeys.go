package transforms

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// spreadSpec is the FusedSpec of SpreadHotKeys. It salts hot keys: a [KeyPart] is a key plus a salt, which is stored in
// the Part field. The first output has the elements, keyed by KeyPart. The second output has a record for each nonzero
// salt when that salt is first used for a key and window, so that the join's other input can be replicated for it.
//
// The choice of hot keys does not affect results, so it is not checkpointed. After a restart, a task detects hot
// keys and announces their salts again.
type spreadSpec[K comparable, A any] struct {
	hash          func(*K) uint64
	hashSaltedKey func(*KeyPart[K]) uint64
}

// Fuse returns a task's function that adds a salt to the key of each element. It implements engine.FusedSpec.
func (s spreadSpec[K, A]) Fuse(op *engine.Op, outs [][]any) any {
	next, announce := engine.Tee[model.KV[KeyPart[K], A]](outs[0]), engine.Tee[model.KV[K, partNumber]](outs[1])
	keys := map[K]*hotKey{}
	finder := newHotKeyFinder(op)
	finder.pruneHotKeys = func(watermark model.Timestamp) {
		maps.DeleteFunc(keys, func(_ K, h *hotKey) bool { return h.dropPassedWindows(watermark) })
	}
	var out model.KV[KeyPart[K], A]
	var announcement model.KV[K, partNumber]
	return engine.Emit[model.KV[K, A]](func(m *model.Meta, kv *model.KV[K, A]) {
		out.Key.Key, out.Key.Part, out.Value = kv.Key, 0, kv.Value
		// An element that may be late keeps salt 0. The other join input's values for its window may have expired, so they
		// could not be replicated for a new salt.
		if finder.saltsPerKey > 1 && finder.countAndCheckHot(s.hash(&kv.Key)) && m.Window.End > op.Watermark() {
			h := keys[kv.Key]
			if h == nil {
				h = &hotKey{roundRobinCounter: consecutiveElementsPerSalt - 1, salts: finder.chooseSalts(func(part uint32) uint64 { return s.hashSaltedKey(&KeyPart[K]{kv.Key, part}) })}
				keys[kv.Key] = h
			}
			part, firstUse := h.nextSalt(m.Window)
			if firstUse {
				announcement.Key, announcement.Value = kv.Key, partNumber(part)
				announce(m, &announcement)
			}
			out.Key.Part = part
		}
		next(m, &out)
	})
}

const (
	// maxSalts is the maximum number of salts per key. The other input's values are replicated for each salt.
	maxSalts = 32
	// minHotCount is the minimum element count of a hot key.
	minHotCount = 32
	// hotDecayInterval is the total count at which a hotKeyFinder halves its counters.
	hotDecayInterval = 4096
	// consecutiveElementsPerSalt is the number of consecutive elements that get the same salt, which keeps batches full.
	consecutiveElementsPerSalt = 16
)

// A hotKeyFinder detects keys that account for more than 1/(4n) of the recent elements, where n is the number of tasks,
// capped at maxSalts. It counts by hash bucket, so false positives are possible.
type hotKeyFinder struct {
	op           *engine.Op
	counts       [1024]uint32
	totalCount   uint32 // the sum of counts
	saltsPerKey  uint32 // number of salts per hot key
	pruneHotKeys func(watermark model.Timestamp)
}

func newHotKeyFinder(op *engine.Op) *hotKeyFinder {
	_, tasks := op.TaskIndexAndCount()
	return &hotKeyFinder{op: op, saltsPerKey: uint32(min(tasks, maxSalts))}
}

// countAndCheckHot counts an element, and reports whether its key is hot.
func (f *hotKeyFinder) countAndCheckHot(hash uint64) bool {
	if f.totalCount >= hotDecayInterval {
		f.halveCounts()
	}
	f.totalCount++
	n := &f.counts[hash%uint64(len(f.counts))]
	*n++
	return *n >= minHotCount && *n*4*f.saltsPerKey > f.totalCount
}

func (f *hotKeyFinder) halveCounts() {
	f.totalCount = 0
	for i := range f.counts {
		f.counts[i] /= 2
		f.totalCount += f.counts[i]
	}
	f.pruneHotKeys(f.op.Watermark())
}

// chooseSalts returns the salts of a hot key. The first is 0. The others are chosen so that each salted key goes to a
// different task. The hash argument hashes the key with a given salt.
func (f *hotKeyFinder) chooseSalts(hash func(part uint32) uint64) []uint32 {
	_, tasks := f.op.TaskIndexAndCount()
	parts := []uint32{0}
	taken := make([]bool, tasks)
	taken[f.op.OwnerTaskOf(hash(0))] = true
	tries := uint32(64 * tasks) // there may be more tasks than key groups
	for part := uint32(1); part < tries && len(parts) < int(f.saltsPerKey); part++ {
		if owner := f.op.OwnerTaskOf(hash(part)); !taken[owner] {
			taken[owner] = true
			parts = append(parts, part)
		}
	}
	return parts
}

// A hotKey is a task's routing state for a currently or recently hot key.
//
// The first element of each window gets salt 0, so salt 0 is in use in every window in which another salt is.
type hotKey struct {
	salts             []uint32
	roundRobinCounter uint32
	// usedSaltsByWindow has, per window, one bit for each salt that has been used.
	usedSaltsByWindow map[model.Window]uint32
}

// nextSalt returns the salt for the next element in window w, and whether this is the first use of a nonzero salt in w.
func (h *hotKey) nextSalt(w model.Window) (part uint32, firstUse bool) {
	usedSalts, known := h.usedSaltsByWindow[w]
	if !known {
		if h.usedSaltsByWindow == nil {
			h.usedSaltsByWindow = map[model.Window]uint32{}
		}
		h.usedSaltsByWindow[w] = 1
		return 0, false
	}
	h.roundRobinCounter++
	i := h.roundRobinCounter / consecutiveElementsPerSalt % uint32(len(h.salts))
	if firstUse = usedSalts&(1<<i) == 0; firstUse {
		h.usedSaltsByWindow[w] = usedSalts | 1<<i
	}
	return h.salts[i], firstUse
}

// dropPassedWindows drops the windows that the watermark has passed, and reports whether none remain.
func (h *hotKey) dropPassedWindows(watermark model.Timestamp) bool {
	maps.DeleteFunc(h.usedSaltsByWindow, func(w model.Window, _ uint32) bool { return w.End <= watermark })
	return len(h.usedSaltsByWindow) == 0
}

// distinctSalts returns salt 0 and the given salts without duplicates. Several tasks may announce the same salt.
func distinctSalts(parts []partNumber) []partNumber {
	all := append(make([]partNumber, 1, 1+len(parts)), parts...)
	slices.Sort(all)
	return slices.Compact(all)
}
