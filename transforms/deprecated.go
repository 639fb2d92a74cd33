package transforms

import "github.com/millrace/millrace/model"

// These names keep older programs compiling.

// Element is another name for [model.Element].
//
// Deprecated: Use model.Element.
type Element[T any] = model.Element[T]

// Combiner is another name for [model.Combiner].
//
// Deprecated: Use model.Combiner.
type Combiner[V, A, O any] = model.Combiner[V, A, O]

// Inverter is another name for [model.Inverter].
//
// Deprecated: Use model.Inverter.
type Inverter[V, A any] = model.Inverter[V, A]
