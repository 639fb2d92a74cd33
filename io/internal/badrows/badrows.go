// Package badrows implements the BadRows option of the file formats. B is the format's BadRow type.
//
// Each format keeps its own outcome type and the function that splits outcomes, because checkpoints contain their names.
package badrows

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/model"
)

// An Output holds the bad rows of one Read.
type Output[B any] struct {
	Rows     model.PCollection[B]
	Attached bool
}

// A Request is the option that asks the Read of the package named Format to fill To.
type Request[B any] struct {
	To     *Output[B]
	Format string
}

// Refuse implements [model.Request].
func (r Request[B]) Refuse(p *model.Pipeline) error {
	Attach(model.OutputOf[B](p, nil, 0), r)
	return fmt.Errorf("this transform does not accept %s.BadRows; pass the option to %[1]s.Read", r.Format)
}

// Attach sets the output of each request to rows, unless another transform has already set it.
func Attach[B any](rows model.PCollection[B], requests ...Request[B]) {
	for _, r := range requests {
		if !r.To.Attached {
			*r.To = Output[B]{rows, true}
		}
	}
}

// Check returns an option that records a construction error for duplicate or reused BadRows.
//
//go:noinline
func Check[B any](requests []Request[B]) model.Option {
	return func(d *model.Definition) {
		if len(requests) > 1 {
			d.Err = errors.Join(d.Err, errors.New("more than one BadRows option; pass only one"))
		} else if requests[0].To.Attached {
			d.Err = errors.Join(d.Err, errors.New("BadRows is already used by another transform; declare one per transform"))
		}
	}
}
