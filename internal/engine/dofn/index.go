package dofn

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
)

// A CellIndex speeds up the changes of a large value in a built-in transform's state cell. It belongs to one key and
// window, and exists only in memory: it is discarded when the window is removed or evicted.
type CellIndex interface {
	// Flush writes the changes that only the index holds to the state cells. It is called before they are saved.
	Flush()
}

// CellIndexOf returns the index of the current callback's window, or nil. The op must be that of a [KeyedSpec].
func CellIndexOf(o *engine.Op) CellIndex {
	if g, _ := o.Owner.(*keyedOp); g != nil && len(g.cellIndexes) > 0 {
		return g.cellIndexes[g.call.w.number]
	}
	return nil
}

// SetCellIndex sets the index of the current callback's window, or removes it if x is nil.
func SetCellIndex(o *engine.Op, x CellIndex) {
	g := o.Owner.(*keyedOp)
	if x == nil {
		delete(g.cellIndexes, g.call.w.number)
		return
	}
	if g.cellIndexes == nil {
		g.cellIndexes = map[backend.Entry]CellIndex{}
	}
	g.cellIndexes[g.call.w.number] = x
}

// accessCells lets a built-in transform use the state cells of w between two callbacks.
func (g *keyedOp) accessCells(w *keyedWindow, use func()) {
	current, cells := g.call.w, g.call.cellStates
	g.call.w, g.call.cellStates = w, g.cellStates(w)
	g.frame.Begin()
	use()
	if err := g.frame.End(); err != nil {
		g.op.Fail(&g.call.meta, nil, err)
	}
	g.call.w, g.call.cellStates = current, cells
}
