package engine

import (
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// StandaloneOp returns an op that belongs to no running task. Unit tests use it to call user
// code on its own.
func StandaloneOp() *Op { return &Op{task: &Task{}, Node: &model.Node{}} }

// NewStandaloneOp is like StandaloneOp, for the first operator of a stage. It sets the stage of cfg.
func NewStandaloneOp(n *model.Node, cfg Config) *Op {
	cfg.Stage = &plan.Stage{Head: n, Feeds: make([]plan.StageInput, 1)}
	t := &Task{cfg: cfg, lateThreshold: model.MinTimestamp}
	if cfg.Of > 0 {
		t.firstKeyGroup = cfg.firstKeyGroup()
	}
	return &Op{task: t, Node: n}
}

// A StandaloneTask lets the unit test of an operator step the task of [NewStandaloneOp].
type StandaloneTask struct{ *Task }

// StandaloneTaskOf returns the task of a standalone op.
func StandaloneTaskOf(op *Op) StandaloneTask { return StandaloneTask{op.task} }

// Attach makes r the task's receiver, with one input channel.
func (t StandaloneTask) Attach(r Receiver) {
	t.receiver = r
	t.hooks = r.Hooks()
	t.in = newInputChannels(t.cfg.Stage, 1, false)
	t.pools = []Pool{noPool{}}
}

// NewOp adds the op of a downstream node.
func (t StandaloneTask) NewOp(n *model.Node) *Op { return t.op(n) }

// Step calls f as one step of the task, so that a panic becomes the task's error.
func (t StandaloneTask) Step(f func()) {
	defer t.Task.recover()
	f()
}

// ForwardedBatch returns the batch in which [NewForwardSender] would send v once with each timestamp.
func ForwardedBatch[T any](v T, times ...model.Timestamp) *ForwardedRecords[T] {
	b := new(ForwardedRecords[T])
	for _, at := range times {
		b.Rows = append(b.Rows, shuffled[T]{meta: model.Meta{Timestamp: at}, v: v})
	}
	return b
}
