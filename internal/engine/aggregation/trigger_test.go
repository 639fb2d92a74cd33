package aggregation

import (
	"context"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/operatortest"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

type intSumCombiner struct{}

func (intSumCombiner) New() int { return 0 }

func (intSumCombiner) Add(a, v int) int { return a + v }

func (intSumCombiner) Merge(a, b int) int { return a + b }

func (intSumCombiner) Result(a int) int { return a }

func sumCombineExchange() *engine.Exchange {
	return NewCombine(&CombineSpec[int, int, int, int]{Combiner: intSumCombiner{}, Hash: operatortest.HashInt})
}

// Each element after a pane requests another wakeup. Obsolete wakeups are removed before they are due.
func TestOutdatedWakeupsAreRemoved(t *testing.T) {
	trigger := triggers.Repeatedly{Trigger: triggers.AfterAny{triggers.AfterCount{N: 2}, triggers.AfterProcessingTime{Delay: time.Hour}}}
	node := &model.Node{Name: "combine", Class: model.Exchange, Outputs: make([]*model.Collection, 1)}
	node.Inputs = []*model.Collection{{Windowing: &model.Windowing{Strategy: model.WindowingStrategy{Trigger: trigger}}}}
	op := engine.NewStandaloneOp(node, engine.Config{Context: context.Background(), Of: 1, KeyGroups: 4})
	r := sumCombineExchange().Receiver(op, [][]any{{discardingEmit[model.KV[int, int]]()}}).(*triggerOp)
	most := 0
	for now := range 10_000 {
		r.AdvanceProcessingTime(model.Timestamp(now))
		r.Receive(0, sessionRecordOf(now%3))
		most = max(most, len(r.processingTimeQueue.Items))
	}
	if op.Failed() || most < 3 || most > 100 {
		t.Errorf("up to %d wakeups are queued for three windows: %v", most, op.Err())
	}
}

func discardingEmit[T any]() engine.Emit[T] { return func(*model.Meta, *T) {} }

// sessionRecordOf returns a batch with one element of key k.
func sessionRecordOf(k int) any {
	const at = 10
	return &engine.Records[engine.Record[int, int]]{Rows: []engine.Record[int, int]{{Hash: operatortest.HashInt(&k), Key: k, Window: model.Window{Start: at, End: at + 3_600_000_000}, N: 1, At: at, Part: 1}}}
}

func TestReadingStateWritesNothing(t *testing.T) {
	sessions := model.WindowingStrategy{Windows: windowing.Sessions{Gap: time.Hour}, Timestamps: model.Earliest} // Earliest makes open sessions hold the watermark
	operatortest.CheckReadsWriteNothing(t, sumCombineExchange(), sessions, sessionRecordOf)
}
