package engine

import "github.com/millrace/millrace/model"

// StandaloneOp returns an op that belongs to no running task. Unit tests use it to call user
// code on its own.
func StandaloneOp() *Op { return &Op{task: &Task{}, Node: &model.Node{}} }

// StandaloneKeyedOp is like StandaloneOp, for the callbacks of a keyed operator. Its [Op.PackedKey] is always key 0.
func StandaloneKeyedOp() *Op {
	op := StandaloneOp()
	op.keyed = &keyedOp{watermark: model.MinTimestamp}
	return op
}
