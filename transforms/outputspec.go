package transforms

import (
	"reflect"

	"github.com/millrace/millrace/internal/engine"
)

// An outputTransformMarker marks the spec of a transform that passes elements out of the pipeline. A rehearsal (dry
// run) replaces such a spec with a recorder, which it builds by reflection, so that the recorder is not instantiated
// for each element type.
type outputTransformMarker struct{ emit reflect.Type }

// EmitType returns the type engine.Emit[T] of the transform's input.
func (o outputTransformMarker) EmitType() reflect.Type { return o.emit }

// A writeSpec is the spec of [Write].
type writeSpec struct {
	*engine.WriteSpec
	outputTransformMarker
}

// A forEachSpec is the spec of [ForEach], [ForEachElement] and [Print].
type forEachSpec struct {
	engine.FuseFunc
	outputTransformMarker
}
