package engine

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// Store returns the task's state store, or nil if state is kept only in memory.
func (o *Op) Store() *backend.Store { return o.task.cfg.Store }

// DeclareState declares a named state of the op's transform.
func (o *Op) DeclareState(cell string, newCodec func() (backend.ValueCodec, error)) backend.Declaration {
	return backend.Declaration{Name: o.stateName(cell), Codec: newCodec}
}

// stateName returns the stored name of one of the transform's states. The name includes the stage only if the
// transform is fused into several stages. Everything before the last slash is the transform name.
func (o *Op) stateName(cell string) string {
	name := o.Node.Name + "/" + cell
	if s := o.task.cfg.Stage; o.Node.Class == model.Fused && s.Copies[o.Node].Of > 1 {
		name += " behind " + strings.ReplaceAll(s.Head.Name, "/", " ")
	}
	return name
}

// OpenTaskCells opens non-keyed operator state for op.
func OpenTaskCells(op *Op, cell string, newCodec func() (backend.ValueCodec, error), kind backend.TaskKind) *backend.TaskCells {
	kind.First = op.task.firstKeyGroup
	return backend.OpenTaskCells(op.Store(), op.DeclareState(cell, newCodec), kind)
}

// EvictExcess makes t evict keys that exceed the memory budget, unless the task has failed.
func (o *Op) EvictExcess(t *backend.Table) {
	if !o.task.checkStoreFailure() && !o.Failed() {
		t.EvictExcess()
	}
}

// SideInputLookupFailed reports whether the task has failed, like [Op.Failed]. It first fails the task if a side input key
// could not be read from the store.
func (o *Op) SideInputLookupFailed() bool {
	o.task.checkLookupFailure()
	return o.Failed()
}

// checkLookupFailure fails the task if a side input key could not be read. Lookups cannot fail the task directly,
// because user code may call them from other goroutines.
func (t *Task) checkLookupFailure() {
	if d := t.Store(); d != nil && d.ConcurrentFailure() != nil {
		t.checkStoreFailure()
	}
}

// canSpillWindows reports whether spilling is enabled and the task has not failed.
func (o *Op) canSpillWindows() bool {
	d := o.Store()
	return d != nil && d.IsSpillable() && !o.task.checkStoreFailure() && !o.Failed()
}

// EvictWindows calls [backend.Store.EvictExcessWindows] if spilling is enabled.
func (o *Op) EvictWindows() (lost bool) { return o.canSpillWindows() && o.Store().EvictExcessWindows() }

// PreloadSpilledState calls [backend.Store.PreloadSpilled] if spilling is enabled.
func (o *Op) PreloadSpilledState() {
	if o.canSpillWindows() {
		o.Store().PreloadSpilled()
	}
}

// checkStoreFailure reports whether a state read or write has failed, and fails the task if so.
func (t *Task) checkStoreFailure() bool {
	d := t.Store()
	if d == nil || d.Failure() == nil {
		return false
	}
	if t.err == nil {
		t.err = fmt.Errorf("%v: %s: %w", t.cfg.Stage.Head.Site, t.cfg.Stage.Head.Name, d.Failure())
	}
	return true
}

// CheckStoreFailure reports whether a state read or write has failed, and fails the task if so.
func (o *Op) CheckStoreFailure() bool { return o.task.checkStoreFailure() }

// SideInputState returns the name of the state of the side input at a port, within its transform.
func SideInputState(port int) string { return fmt.Sprintf("side input %d", port) }

// SideInputStateName returns the stored name of the state that holds a side input of n.
func SideInputStateName(n *model.Node, port int) string {
	return n.Name + "/" + SideInputState(port)
}
