package contracts

import (
	"reflect"
	"unsafe"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// The messages take the value before and after the change.
const (
	modifiedInput    = "the function modified its input from %s to %s; other transforms may share the element, so modify a copy, such as that of slices.Clone or maps.Clone"
	modifiedShuffled = "the transform's function, or one that reads its results, modified an input from %s to %s; other transforms and windows may share the element, so modify a copy, such as that of slices.Clone or maps.Clone"
	modifiedSide     = "the function modified its side input from %s to %s; other elements and tasks share that value, so modify a copy, such as that of slices.Clone or maps.Clone"
	modifiedOutput   = "a value was modified after it was emitted, from %s to %s; downstream transforms may still hold it, so emit a copy, such as that of slices.Clone or maps.Clone"
)

// A watchedValue must keep its encoding.
type watchedValue struct {
	node    *model.Node
	message string
	before  snapshot
	pointer reflect.Value
}

// watch has the memory that an element refers to checked at the end of the job. Its variable may be reused meanwhile.
func (c *Checker) watch(n *model.Node, message string, element reflect.Value) {
	before, _ := snapshotOf(element)
	if before.encoded == "" {
		return
	}
	kept := pointerToCopy(element.Elem())
	c.mu.Lock()
	defer c.mu.Unlock()
	c.watched = append(c.watched, watchedValue{n, message, before, kept})
}

// A sideValue identifies the memory of a side input's value. It is empty for a struct, which may refer to memory in any field.
type sideValue struct {
	node   *model.Node
	memory unsafe.Pointer
	length int
}

// maxSideStructs is the number of reads of a transform that are checked if their values are structs.
const maxSideStructs = 100

// WatchSideInput implements [engine.SideInputWatcher].
func (c *Checker) WatchSideInput(op *engine.Op, value any) {
	v := reflect.ValueOf(value)
	if !v.IsValid() || plan.OperatorOf(op.Node) != nil || v.Type().PkgPath() == viewsPackage {
		return
	}
	id := sideValue{node: op.Node}
	limit := 1
	switch v.Kind() {
	case reflect.Map, reflect.Pointer:
		id.memory = v.UnsafePointer()
	case reflect.Slice:
		id.memory = v.UnsafePointer()
		id.length = v.Len()
	default:
		limit = maxSideStructs
	}

	c.mu.Lock()
	c.sideReads[id]++
	isNew := c.sideReads[id] <= limit && len(c.sideReads) <= maxElements
	c.mu.Unlock()
	if isNew {
		c.addNode(op.Node)
		c.watch(op.Node, modifiedSide, pointerToCopy(v))
	}
}

// viewsPackage has the views of maps, which offer no way to modify them.
const viewsPackage = "github.com/millrace/millrace/transforms"

func (c *Checker) checkUnchanged(w watchedValue) {
	if w.before.matches(w.pointer) {
		return
	}
	c.mu.Lock()
	isFirst := !c.hasFoundMutation
	c.hasFoundMutation = true
	c.mu.Unlock()
	if isFirst {
		c.report(w.node, w.message, w.before, format(w.pointer))
	}
}
