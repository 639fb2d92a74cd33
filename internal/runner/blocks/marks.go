package blocks

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// This file supports runners that do not track watermarks themselves. After a bundle, each task publishes its output
// watermark as a Mark, and each downstream task takes the minimum of its inputs, as in the direct runner. If a runner
// also calls [Task.AdvanceWatermark], the higher watermark applies.

// A Mark is a task's output watermark, with its idle and loaded status.
type Mark struct {
	// Watermark is a lower bound on the event times of the task's future output, except for late elements.
	Watermark model.Timestamp
	// Idle is set if the task does not hold back downstream watermarks until it emits again. Loaded is set once it
	// has emitted all input that existed at startup.
	Idle, Loaded bool
	// IdleUntil is how far downstream watermarks may pass an idle task.
	IdleUntil model.Timestamp
}

// OutputWatermarkStatus returns the task's output watermark and status. The runner must deliver the result to downstream tasks only
// after the record batches ([Block]) that the last Finish returned.
func (t *Task) OutputWatermarkStatus() Mark {
	s, watermark := t.task.Status(), t.task.Watermark()
	if watermark == model.MaxTimestamp {
		return Mark{Watermark: watermark, Loaded: true}
	}
	return Mark{Watermark: watermark, Idle: s.Idle, IdleUntil: s.IdleUntil, Loaded: s.Loaded}
}

// ProcessUpstreamWatermark processes the watermark and status of one key group of an upstream stage. The input argument
// is the index of that stage among this stage's inputs. If an upstream task was idle, the runner must deliver a Mark
// whose Idle is false before delivering that task's next [Block].
func (t *Task) ProcessUpstreamWatermark(input, group int, m Mark) error {
	channel, out := input*t.job.Groups+group, t.task.Watermark()
	if channel == 0 { // remember the status of channel 0, because all blocks are delivered on that channel
		t.firstInput = m
	}
	if err := t.task.Receive(engine.Message{Channel: channel, Watermark: m.Watermark, Idle: m.Idle, IdleUntil: m.IdleUntil, Loaded: m.Loaded}); err != nil {
		return err
	}
	return t.encodeOutputBlocks(out)
}

// ExpectSplits sets whether a source task will be assigned more splits, whose elements may have any event time.
func (t *Task) ExpectSplits(more bool) {
	if t.watermarkCap = model.MaxTimestamp; more {
		t.watermarkCap = model.MinTimestamp
	}
}

// EngineTask returns the underlying task, for calls that produce no output.
func (t *Task) EngineTask() *engine.Task { return t.task }

// AwaitsLoad reports whether a port of s is a side input that becomes ready at the end of its initial load: one in the global
// window with an unbounded source. The watermark of any other side input shows when it is ready.
func AwaitsLoad(s *plan.Stage, port int) bool {
	if port == 0 || !engine.HasSideInputs(s.Head) {
		return false
	}
	side := s.Head.Inputs[port]
	isUnbounded := func(n *model.Node) bool { return !n.Spec.(engine.SourceSpec).Bounded() }
	return engine.IsGlobalWindowFn(side.Windowing.Strategy.Windows) && slices.ContainsFunc(engine.SourcesOf(side.Producer), isUnbounded)
}
