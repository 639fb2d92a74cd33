package scheduler

import (
	"container/heap"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct/internal/splits"
)

// Two tasks of a source share one worker, and each step advances a task's watermark by one second. The second task starts
// 20 seconds behind.
func TestLaggingSourceTaskCatchesUpWithoutStarvingItsPeer(t *testing.T) {
	const second = model.Timestamp(1_000_000)
	for _, c := range []struct {
		name     string
		advance  model.Timestamp // of the lagging task, per step
		wantSkew time.Duration
	}{{"advancing", second, 2 * time.Second}, {"stalled", 0, 70 * time.Second}} {
		s, source := &Scheduler{stepsTimeLimited: true}, &stage{splits: new(splits.Assigner)}
		ahead, behind := &taskState{stage: source}, &taskState{stage: source}
		ahead.watermarkRate.watermark = 20 * second
		enqueue := func(task *taskState) {
			s.enqueueSeq++
			heap.Push(&s.ready, readyTask{task, sourcePriority, s.enqueueSeq})
		}
		enqueue(ahead)
		enqueue(behind)
		waited := 0
		for range 100 {
			task := heap.Remove(&s.ready, s.nextReadyIndex()).(readyTask).taskState
			if task == ahead {
				waited = 0
				task.watermarkRate.recordStep(task.watermarkRate.watermark + second)
			} else if task.watermarkRate.recordStep(task.watermarkRate.watermark + c.advance); waited == 2 {
				t.Fatalf("%s: the lagging task ran three times in a row", c.name)
			} else {
				waited++
			}
			enqueue(task)
		}
		skew := ahead.watermarkRate.watermark.Sub(behind.watermarkRate.watermark)
		if (skew - c.wantSkew).Abs() > 2*time.Second {
			t.Errorf("%s: the skew is %v, want about %v", c.name, skew, c.wantSkew)
		}
	}
}
