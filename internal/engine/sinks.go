package engine

import (
	"context"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// A SinkSpec is the FusedSpec of a sink. Its tasks prepare data, and the runner commits it.
type SinkSpec interface {
	FusedSpec
	Commit(ctx context.Context, prepared []sink.Committable) error
	Abort(ctx context.Context, prepared []sink.Committable) error
}

// SinkShard returns the op's shard. Shards are numbered across all tasks of all stages that run the node.
func (o *Op) SinkShard() sink.Shard {
	index, taskCount := o.TaskIndexAndCount()
	c := o.task.cfg.Stage.Copies[o.Node]
	cfg := &o.task.cfg
	shard := sink.Shard{Index: c.Index*taskCount + index, Of: c.Of * taskCount, Owner: cfg.Owner}
	if cfg.Resumed != nil && cfg.Resumed(o.Node) {
		shard.Resumed, shard.FirstPrepare = true, cfg.FirstPrepare
	}
	return shard
}

// A SinkBuffer is a sink's writer that keeps its output in memory until it is prepared.
type SinkBuffer interface {
	// BufferedBytes returns the encoded size of that output.
	BufferedBytes() int
}

// CountSinkBuffer includes b in [Task.BufferedOutputBytes].
func (o *Op) CountSinkBuffer(b SinkBuffer) { o.sinkBuffer = b }

// BufferedOutputBytes returns the encoded size of the output that the task's sinks keep in memory.
func (t *Task) BufferedOutputBytes() (total int64) {
	for _, op := range t.ops {
		if op.sinkBuffer != nil {
			total += int64(op.sinkBuffer.BufferedBytes())
		}
	}
	return total
}

// A PreparedOutput is the pre-committed output of one sink in one task.
type PreparedOutput struct {
	Node *model.Node
	sink.Committable
}

// Prepare makes the data written to the task's sinks durable and returns their committables.
func (t *Task) Prepare() (prepared []PreparedOutput, err error) {
	for _, op := range t.ops {
		if op.onPrepare == nil {
			continue
		}
		var data []byte
		err = t.callWithRecover(op, func() (err error) {
			data, err = op.onPrepare()
			return err
		})
		if err != nil {
			return prepared, err
		}
		if data != nil {
			prepared = append(prepared, PreparedOutput{op.Node, sink.Committable{Shard: op.shard, Data: data}})
		}
	}
	return prepared, nil
}
