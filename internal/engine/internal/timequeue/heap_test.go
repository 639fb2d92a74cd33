package timequeue

import (
	"cmp"
	"slices"
	"testing"
	"unsafe"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/engine/internal/operatortest"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

func TestWindowQueueIsSorted(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var q WindowQueue
		type dueWindow struct {
			at model.Timestamp
			w  model.Window
		}
		var want []dueWindow
		t.Repeat(map[string]func(*rapid.T){
			"push": func(t *rapid.T) {
				d := dueWindow{operatortest.DrawTime(t, "at"), operatortest.DrawWindow(t)}
				q.Add(d.at, d.w)
				want = append(want, d)
				slices.SortFunc(want, func(a, b dueWindow) int {
					return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.w.End, b.w.End), cmp.Compare(a.w.Start, b.w.Start))
				})
			},
			"pop": func(t *rapid.T) {
				watermark := operatortest.DrawTime(t, "watermark")
				w, ok := q.PopDue(watermark)
				due := len(want) > 0 && want[0].at <= watermark
				if ok != due || ok && w != want[0].w {
					t.Fatalf("pop(%d) is %v, %t; the sorted list is %v", watermark, w, ok, want)
				}
				if ok {
					want = want[1:]
				}
			},
			"": func(t *rapid.T) {
				if len(q.Items) != len(want) {
					t.Fatalf("%d windows are queued, want %d", len(q.Items), len(want))
				}
			},
		})
	})
}

func TestKeyQueueIsSortedAndStable(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var q KeyQueue
		var want []Entry[backend.Entry]
		next := 0
		t.Repeat(map[string]func(*rapid.T){
			"push": func(t *rapid.T) {
				w := Entry[backend.Entry]{At: operatortest.DrawTime(t, "at"), Window: operatortest.DrawWindow(t), Payload: backend.Entry(next)}
				next++
				w.Seq = q.Add(w.At, w.Window, w.Payload)
				want = append(want, w)
				slices.SortStableFunc(want, func(a, b Entry[backend.Entry]) int {
					return cmp.Or(cmp.Compare(a.At, b.At), a.Window.Compare(b.Window))
				})
			},
			"pop": func(t *rapid.T) {
				now := operatortest.DrawTime(t, "now")
				w, ok := q.PopDue(now)
				due := len(want) > 0 && want[0].At <= now
				if ok != due || ok && w != want[0] {
					t.Fatalf("pop(%d) is %v, %t; the sorted list is %v", now, w, ok, want)
				}
				if ok {
					want = want[1:]
				}
			},
			"": func(t *rapid.T) {
				first := model.MaxTimestamp
				if len(want) > 0 {
					first = want[0].At
				}
				if q.EarliestTime() != first || len(q.Items) != len(want) {
					t.Fatalf("next is %v of %d, want %v of %d", q.EarliestTime(), len(q.Items), first, len(want))
				}
			},
		})
	})
}

func TestWakeupHasNoPadding(t *testing.T) {
	if size := unsafe.Sizeof(Entry[backend.Entry]{}); size != 32 {
		t.Errorf("a queued wakeup takes %d bytes, want 32", size)
	}
}
