package transforms

import (
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/sinkwriter"
)

// An outputTransformMarker marks the spec of a transform that passes elements out of the pipeline. A dry run replaces
// such a transform with one that only records its input. The dry run builds the replacement by reflection, which avoids
// a generic instantiation for each element type.
type outputTransformMarker struct{ emitType reflect.Type }

// EmitType returns the type engine.Emit[T] of the transform's input.
func (o outputTransformMarker) EmitType() reflect.Type { return o.emitType }

// A writeSpec is the spec of [Write].
type writeSpec struct {
	*sinkwriter.WriteSpec
	outputTransformMarker
}

// A forEachSpec is the spec of [ForEach], [ForEachElement] and [Print].
type forEachSpec struct {
	engine.FuseFunc
	outputTransformMarker
}
