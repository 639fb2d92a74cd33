package engine

import (
	"fmt"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// A callRecordingReceiver is a Receiver that records its calls and pauses at every opportunity.
type callRecordingReceiver struct {
	passThroughReceiver
	op    *Op
	calls []string
}

type callRecordingBatch string

func (callRecordingBatch) Reset() {}

func (d *callRecordingReceiver) Receive(_ int, batch any) {
	d.calls = append(d.calls, fmt.Sprint(batch))
}

func (d *callRecordingReceiver) Advance(_ int, watermark model.Timestamp) {
	d.calls = append(d.calls, fmt.Sprintf("%d:%t", int64(watermark), d.op.ShouldPause()))
}

func TestTaskPausedAtABarrierProcessesEachBufferedMessageOnce(t *testing.T) {
	store := backend.NewStore(nil, 1, 0, 1)
	store.EnableSpilling(&backend.SpillConfig{Bytes: 1, Resident: 100})
	stage := &plan.Stage{Head: &model.Node{}, Feeds: make([]plan.StageInput, 2)}
	task := &Task{cfg: Config{Stage: stage, Store: store}, in: newInputChannels(stage, 1, false), pools: []Pool{new(sync.Pool)}}
	d := &callRecordingReceiver{op: task.op(stage.Head)}
	task.receiver = d
	task.AllowPauses(true)
	const none = model.MinTimestamp
	for _, m := range []Message{
		{Channel: 1, Watermark: 100},
		{Channel: 0, Watermark: none, Barrier: 1},
		{Channel: 0, Watermark: 10, Batch: callRecordingBatch("a")},
		{Channel: 0, Watermark: 20, Batch: callRecordingBatch("b")},
		{Channel: 1, Watermark: none, Barrier: 1},
	} {
		if err := task.Receive(m); err != nil {
			t.Fatal(err)
		}
	}
	resume := func(calls string, paused bool, sent model.Timestamp) {
		t.Helper()
		if err := task.Resume(); err != nil || fmt.Sprint(d.calls) != calls || task.Paused() != paused || task.Watermark() != sent {
			t.Errorf("calls %v, paused %t, sent %d, %v; want %s, %t, %d", d.calls, task.Paused(), task.Watermark(), err, calls, paused, sent)
		}
	}
	resume("[a 10:true]", true, 0)
	store.NotifyCommitted()
	resume("[a 10:true 10:false b 20:false]", false, 20)
}
