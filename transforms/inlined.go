package transforms

import (
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
)

// enableCrossPackageInlining is never called. It exists to speed up the hot path of every pipeline.
//
// Go instantiates generic functions in the user's package. The compiler can inline the engine's small per-element
// functions there only if it has also inlined them somewhere in this package. This function therefore uses one
// transform of each kind.
func enableCrossPackageInlining(p *model.Pipeline, from source.Source[int], to sink.Sink[int64]) {
	numbers := FilterMap(Read(p, from), func(in, out *int) bool { return false })
	counts := Count(numbers)
	Write(Join(counts, counts, func(k int, a, b int64) int64 { return a }), to)
}

var _ = enableCrossPackageInlining
