package enginetest

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// At a checkpoint, one of two downstream tasks was at watermark 100 and the other at 40. After the restart, the second
// task must still receive watermark 60.
func TestTaskResendsPartiallyDeliveredWatermarks(t *testing.T) {
	var p model.Pipeline
	pairs := transforms.Map(transforms.Create(&p, 1), func(v int) model.KV[int, int] { return model.KVOf(v, v) })
	transforms.Count(transforms.Reshuffle(pairs))
	h, err := newHarness(&p, layout{parallelism: 1, batch: 1, groups: 4, limit: 1}, rand.New(rand.NewPCG(1, 1)))
	if err != nil {
		t.Fatal(err)
	}
	middle := slices.IndexFunc(h.stages, func(s *plan.Stage) bool { return len(s.Feeds) > 0 && len(s.Tails) > 0 })
	task := h.tasks[middle][0]
	task.Restore(40, 40, 0)
	task.SetDownstreamWatermark(100)
	task.Outbox()
	if err := task.Advance(0, 60); err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(task.Outbox(), func(e engine.Envelope) bool { return e.Message.Watermark == 60 }) {
		t.Error("the watermark 60 was not sent")
	}
}
