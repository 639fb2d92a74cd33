package transforms

import (
	"slices"

	"github.com/millrace/millrace/model"
)

// withRecordedFunction appends an option that records fn, a user function or object, in the transform's definition.
// When a changed pipeline is restored from a checkpoint, the recorded function helps to distinguish unnamed transforms.
//
//go:noinline
func withRecordedFunction(fn any, opts []model.Option) []model.Option {
	return append(slices.Clip(opts), func(d *model.Definition) { d.Functions = append(d.Functions, fn) })
}
