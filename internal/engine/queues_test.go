package engine

import (
	"cmp"
	"context"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/triggers"
)

func windowAt(start int) model.Window {
	return model.Window{Start: model.Timestamp(start), End: model.Timestamp(start + 10)}
}

// drawTime returns a random time from a small range, so that times often coincide. It sometimes returns the minimum or
// maximum timestamp.
func drawTime(t *rapid.T, label string) model.Timestamp {
	at := rapid.IntRange(-2, 8).Draw(t, label)
	switch at {
	case -2:
		return model.MinTimestamp
	case -1:
		return model.MaxTimestamp
	}
	return model.Timestamp(at)
}

func drawWindow(t *rapid.T) model.Window {
	start, end := drawTime(t, "start"), drawTime(t, "end")
	return model.Window{Start: min(start, end), End: max(start, end)}
}

func TestWindowQueueIsSorted(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var q windowQueue
		type dueWindow struct {
			at model.Timestamp
			w  model.Window
		}
		var want []dueWindow
		t.Repeat(map[string]func(*rapid.T){
			"push": func(t *rapid.T) {
				d := dueWindow{drawTime(t, "at"), drawWindow(t)}
				q.add(d.at, d.w)
				want = append(want, d)
				slices.SortFunc(want, func(a, b dueWindow) int {
					return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.w.End, b.w.End), cmp.Compare(a.w.Start, b.w.Start))
				})
			},
			"pop": func(t *rapid.T) {
				watermark := drawTime(t, "watermark")
				w, ok := q.popDue(watermark)
				due := len(want) > 0 && want[0].at <= watermark
				if ok != due || ok && w != want[0].w {
					t.Fatalf("pop(%d) is %v, %t; the sorted list is %v", watermark, w, ok, want)
				}
				if ok {
					want = want[1:]
				}
			},
			"": func(t *rapid.T) {
				if len(q.items) != len(want) {
					t.Fatalf("%d windows are queued, want %d", len(q.items), len(want))
				}
			},
		})
	})
}

func TestKeyQueueIsSortedAndStable(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var q keyQueue
		var want []queueEntry[backend.Entry]
		next := 0
		t.Repeat(map[string]func(*rapid.T){
			"push": func(t *rapid.T) {
				w := queueEntry[backend.Entry]{at: drawTime(t, "at"), window: drawWindow(t), payload: backend.Entry(next)}
				next++
				w.seq = q.add(w.at, w.window, w.payload)
				want = append(want, w)
				slices.SortStableFunc(want, func(a, b queueEntry[backend.Entry]) int {
					return cmp.Or(cmp.Compare(a.at, b.at), a.window.Compare(b.window))
				})
			},
			"pop": func(t *rapid.T) {
				now := drawTime(t, "now")
				w, ok := q.popDue(now)
				due := len(want) > 0 && want[0].at <= now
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
					first = want[0].at
				}
				if q.earliestTime() != first || len(q.items) != len(want) {
					t.Fatalf("next is %v of %d, want %v of %d", q.earliestTime(), len(q.items), first, len(want))
				}
			},
		})
	})
}

// Each element after a pane requests another wakeup. Obsolete wakeups are removed before they are due.
func TestOutdatedWakeupsAreRemoved(t *testing.T) {
	trigger := triggers.Repeatedly{Trigger: triggers.AfterAny{triggers.AfterCount{N: 2}, triggers.AfterProcessingTime{Delay: time.Hour}}}
	node := &model.Node{Name: "combine", Class: model.Exchange, Outputs: make([]*model.Collection, 1)}
	node.Inputs = []*model.Collection{{Windowing: &model.Windowing{Strategy: model.WindowingStrategy{Trigger: trigger}}}}
	op := &Op{Node: node, task: &Task{lateThreshold: model.MinTimestamp, cfg: Config{Context: context.Background(), Of: 1, KeyGroups: 4, Stage: &plan.Stage{Head: node}}}}
	r := sumCombineExchange().Receiver(op, [][]any{{discardingEmit[model.KV[int, int]]()}}).(*triggerOp)
	most := 0
	for now := range 10_000 {
		r.AdvanceProcessingTime(model.Timestamp(now))
		r.Receive(0, rowOf("combine", now%3))
		most = max(most, len(r.processingTimeQueue.items))
	}
	if op.Failed() || most < 3 || most > 100 {
		t.Errorf("up to %d wakeups are queued for three windows: %v", most, op.task.err)
	}
}
