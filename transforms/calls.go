package transforms

import (
	"slices"

	"github.com/millrace/millrace/model"
)

// calls adds to opts that the transform calls fn, a function of the user or an object with methods. An
// upgrade looks at it to tell transforms without names apart.
//
//go:noinline
func calls(fn any, opts []model.Option) []model.Option {
	return append(slices.Clip(opts), func(d *model.Definition) { d.Functions = append(d.Functions, fn) })
}
