package engine

import "github.com/millrace/millrace/model"

// StandaloneOp returns an op that belongs to no running task. Unit tests use it to call user
// code on its own.
func StandaloneOp() *Op { return &Op{task: &Task{}, Node: &model.Node{}} }
