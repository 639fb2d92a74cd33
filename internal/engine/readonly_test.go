package engine

import (
	"context"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/windowing"
)

// A checkpoint writes only entries that have changed since the previous checkpoint. It skips entries that were only
// read, whether to compute a watermark hold, to find their queue position, or during a search for other entries.
func TestReadingStateWritesNothing(t *testing.T) {
	sessions := model.WindowingStrategy{Windows: windowing.Sessions{Gap: time.Hour}, Timestamps: model.Earliest} // Earliest makes open sessions hold the watermark
	for name, open := range map[string]func(*Op) Receiver{
		"combine": func(op *Op) Receiver {
			return sumCombineExchange().Receiver(op, [][]any{{discardingEmit[model.KV[int, int]]()}})
		},
		"DoKeyed": func(op *Op) Receiver { return timerResettingExchange(t).Receiver(op, [][]any{{discardingEmit[int]()}}) },
	} {
		t.Run(name, func(t *testing.T) {
			saved := &savedCells{entries: map[string][]byte{}}
			d := saved.open()
			node := &model.Node{Name: name, Class: model.Exchange, Outputs: make([]*model.Collection, 1)}
			windowing := &model.Windowing{Strategy: sessions}
			if name == "DoKeyed" { // timers do not support merging windows
				windowing.Strategy.Windows = nil
			}
			node.Inputs = []*model.Collection{{Windowing: windowing}}
			op := &Op{Node: node, task: &Task{lateThreshold: model.MinTimestamp, cfg: Config{Context: context.Background(), Of: 1, KeyGroups: 4, Store: d, Stage: &plan.Stage{Head: node}}}}
			r := open(op)
			const keys = 20_000
			send := func(k, n int) {
				for range n {
					r.Receive(0, rowOf(name, k))
					r.Hold()
				}
			}
			for k := range keys {
				send(k, 1)
			}
			if n := saved.save(t, d); n != keys || op.Failed() {
				t.Fatalf("the first checkpoint wrote %d entries, want %d: %v", n, keys, op.task.err)
			}
			send(7, 50_000)
			r.Advance(0, 5)
			if n := saved.save(t, d); n != 1 || op.Failed() {
				t.Errorf("one key has changed, and %d were written: %v", n, op.task.err)
			}
		})
	}
}

func discardingEmit[T any]() Emit[T] { return func(*model.Meta, *T) {} }

type intSumCombiner struct{}

func (intSumCombiner) New() int           { return 0 }
func (intSumCombiner) Add(a, v int) int   { return a + v }
func (intSumCombiner) Merge(a, b int) int { return a + b }
func (intSumCombiner) Result(a int) int   { return a }

func sumCombineExchange() *Exchange {
	return NewCombine(&CombineSpec[int, int, int, int]{Combiner: intSumCombiner{}, Hash: hashInt})
}

// timerResettingExchange returns a DoFn that resets its key's timer on each element. The timer holds the watermark.
func timerResettingExchange(t *testing.T) *Exchange {
	timer := state.NewEventTimer("timer")
	layout, err := binding.Bind(nil, []state.Cell{timer})
	if err != nil {
		t.Fatal(err)
	}
	return NewKeyedExchange(&KeyedSpec[int, int]{Hash: hashInt, Layout: layout, Calls: func(_ *Op, _ [][]any, s binding.Scope) KeyedCalls[int, int] {
		return KeyedCalls[int, int]{
			Process: func(m *model.Meta, e *KeyedElement[int, int]) error {
				timer.SetWithOutput(s, m.Timestamp.Add(time.Hour), m.Timestamp)
				return nil
			},
			OnTimer: func(*model.Meta, *KeyedFiring) error { return nil },
		}
	}})
}

var intKeys, _ = coder.ForKey[int]()

func hashInt(k *int) uint64 { return intKeys.Hash(k) }

// rowOf returns a batch with one element of key k.
func rowOf(to string, k int) any {
	const at = 10
	hash := hashInt(&k)
	if to == "DoKeyed" {
		return &Records[KeyedElement[int, int]]{Rows: []KeyedElement[int, int]{{Hash: hash, Key: k, Meta: model.Meta{Timestamp: at, Window: model.GlobalWindow}}}}
	}
	return &Records[Record[int, int]]{Rows: []Record[int, int]{{Hash: hash, Key: k, Window: model.Window{Start: at, End: at + 3_600_000_000}, N: 1, At: at, Part: 1}}}
}
