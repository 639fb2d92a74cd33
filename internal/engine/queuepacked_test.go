package engine

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// A queue that stores entries in encoded blocks returns the same entries in the same order as a plain heap.
func TestPackingPreservesOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		q := keyQueue{heapLimit: rapid.SampledFrom([]int{1, 3, 8, 2 * decompressBatchSize}).Draw(t, "most")}
		var want windowHeap[backend.Entry]
		t.Repeat(map[string]func(*rapid.T){
			"add": func(t *rapid.T) {
				for range rapid.IntRange(1, 100).Draw(t, "entries") {
					at, w, k := drawTime(t, "at"), drawWindow(t), backend.Entry(rapid.Uint32().Draw(t, "key"))
					if got, want := q.add(at, w, k), want.add(at, w, k); got != want {
						t.Fatalf("add returned %d, want %d", got, want)
					}
				}
			},
			"take": func(t *rapid.T) {
				now := drawTime(t, "now")
				for range rapid.IntRange(1, 200).Draw(t, "entries") {
					got, ok := q.popDue(now)
					if first, due := want.popDue(now); got != first || ok != due {
						t.Fatalf("got %v, %t; want %v, %t", got, ok, first, due)
					}
				}
			},
			"retain": func(t *rapid.T) {
				from, not := drawTime(t, "from"), backend.Entry(rapid.IntRange(0, 4).Draw(t, "not"))
				keep := func(e *queuedKey) bool {
					e.at = shiftBack(e.at, ticks(1))
					return e.at >= from && e.payload%4 != not
				}
				q.retain(keep)
				want.retain(keep)
			},
			"": func(t *rapid.T) {
				if q.len() != len(want.items) || q.len() > 0 && q.items[0] != want.items[0] {
					t.Fatalf("the queue has %d entries and the heap %v; want %v", q.len(), q.items, want.items)
				}
			},
		})
	})
}

func TestManyWakeupsTakeFewBytes(t *testing.T) {
	const many = 16 * maxHeapLen
	q := keyQueue{heapLimit: maxHeapLen}
	for k := range backend.Entry(many) {
		w := windowAt(int(k * 7919 % many)) // in no order
		q.add(w.End, w, k)
	}
	size := 32*cap(q.items) + cap(q.encodeScratch)
	for _, p := range q.compressedBlocks {
		size += cap(p.rest)
	}
	if size > 14*many {
		t.Errorf("each entry takes %d bytes, want at most 14", size/many)
	}
	for at := model.Timestamp(10); at < many+10; at++ {
		if e, _ := q.popDue(never); e.at != at {
			t.Fatalf("the next entry is %v, want the entry for %d", e, at)
		}
	}
}
