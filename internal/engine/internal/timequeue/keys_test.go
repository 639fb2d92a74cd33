package timequeue

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/operatortest"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// A queue that stores entries in encoded blocks returns the same entries in the same order as a plain heap.
func TestPackingPreservesOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		q := KeyQueue{HeapLimit: rapid.SampledFrom([]int{1, 3, 8, 2 * decompressBatchSize}).Draw(t, "most")}
		var want Heap[backend.Entry]
		t.Repeat(map[string]func(*rapid.T){
			"add": func(t *rapid.T) {
				for range rapid.IntRange(1, 100).Draw(t, "entries") {
					at, w, k := operatortest.DrawTime(t, "at"), operatortest.DrawWindow(t), backend.Entry(rapid.Uint32().Draw(t, "key"))
					if got, want := q.Add(at, w, k), want.Add(at, w, k); got != want {
						t.Fatalf("add returned %d, want %d", got, want)
					}
				}
			},
			"take": func(t *rapid.T) {
				now := operatortest.DrawTime(t, "now")
				for range rapid.IntRange(1, 200).Draw(t, "entries") {
					got, ok := q.PopDue(now)
					if first, due := want.PopDue(now); got != first || ok != due {
						t.Fatalf("got %v, %t; want %v, %t", got, ok, first, due)
					}
				}
			},
			"retain": func(t *rapid.T) {
				from, not := operatortest.DrawTime(t, "from"), backend.Entry(rapid.IntRange(0, 4).Draw(t, "not"))
				keep := func(e *QueuedKey) bool {
					e.At = engine.ShiftBack(e.At, operatortest.Ticks(1))
					return e.At >= from && e.Payload%4 != not
				}
				q.Retain(keep)
				want.Retain(keep)
			},
			"look ahead": func(t *rapid.T) {
				upcoming, isSorted := q.Upcoming()
				if !isSorted {
					return
				}
				second := upcoming[0]
				q.PopDue(backend.Never)
				want.PopDue(backend.Never)
				if second != want.Items[0] {
					t.Fatalf("the upcoming entry is %v, want %v", second, want.Items[0])
				}
			},
			"": func(t *rapid.T) {
				if q.Len() != len(want.Items) || q.Len() > 0 && q.Items[0] != want.Items[0] {
					t.Fatalf("the queue has %d entries and the heap %v; want %v", q.Len(), q.Items, want.Items)
				}
			},
		})
	})
}

func TestManyWakeupsTakeFewBytes(t *testing.T) {
	const many = 16 * MaxHeapLen
	q := KeyQueue{HeapLimit: MaxHeapLen}
	for k := range backend.Entry(many) {
		w := operatortest.WindowAt(int(k * 7919 % many)) // in no order
		q.Add(w.End, w, k)
	}
	size := 32*cap(q.Items) + cap(q.encodeScratch)
	for _, p := range q.compressedBlocks {
		size += cap(p.rest)
	}
	if size > 14*many {
		t.Errorf("each entry takes %d bytes, want at most 14", size/many)
	}
	for at := model.Timestamp(10); at < many+10; at++ {
		if e, _ := q.PopDue(backend.Never); e.At != at {
			t.Fatalf("the next entry is %v, want the entry for %d", e, at)
		}
	}
}

func TestCompressionResumesAfterAnEviction(t *testing.T) {
	const resident = 100
	index := new(backend.Index[int])
	keys := backend.OpenTable(nil, backend.Declaration{}, index, backend.NewSlab[int](nil))
	q := KeyQueue{HeapLimit: 2 * resident}
	for i := range resident {
		k, _ := index.FindOrInsert(uint64(i), &i)
		q.Add(model.Timestamp(i), model.GlobalWindow, k)
	}
	q.RetainResidentKeys(keys)

	for i := range 10 * resident {
		q.Add(model.Timestamp(i), model.GlobalWindow, 0)
	}
	if q.Len() != 11*resident || len(q.Items) > q.HeapLimit {
		t.Errorf("%d of %d entries are in the heap, want at most %d of %d", len(q.Items), q.Len(), q.HeapLimit, 11*resident)
	}
}
