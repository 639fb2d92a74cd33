package csvio

import (
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// BadRows is a dead-letter output for rows that cannot be parsed, which lets the job continue. Declare one per
// [Read], pass its To as an option, and then use its Collection:
//
//	var bad csvio.BadRows
//	flights := csvio.Read(p, "*.csv", csvio.Options[Flight]{}, bad.To())
//	transforms.Write(bad.Collection(), quarantine)
//
// Bad rows are timestamped with the watermark. File-level errors, such as an invalid header or corrupt compression,
// still fail the job.
type BadRows struct {
	rows     model.PCollection[BadRow]
	attached bool
}

// To returns the option that sends bad rows to b.
func (b *BadRows) To() model.Option { return model.Requesting(badRowsRequest{b}) }

// Collection returns the bad rows. Call it after [Read].
func (b *BadRows) Collection() model.PCollection[BadRow] {
	if !b.attached {
		panic("millrace: BadRows is not attached to a csvio.Read; pass its To() as an option before calling Collection")
	}
	return b.rows
}

// A badRowsRequest is the option returned by BadRows.To.
type badRowsRequest struct{ to *BadRows }

// Refuse implements [model.Request]. It returns the construction error for passing the option to a transform other
// than [Read].
func (r badRowsRequest) Refuse(p *model.Pipeline) error {
	r.attach(model.OutputOf[BadRow](p, nil, 0))
	return errors.New("this transform does not accept csvio.BadRows; pass the option to csvio.Read")
}

// attach sets the BadRows collection, unless another transform has already set it.
func (r badRowsRequest) attach(rows model.PCollection[BadRow]) {
	if !r.to.attached {
		*r.to = BadRows{rows, true}
	}
}

// checkBadRows returns an option that records a construction error for duplicate or reused BadRows.
//
//go:noinline
func checkBadRows(requests []badRowsRequest) model.Option {
	return func(d *model.Definition) {
		if len(requests) > 1 {
			d.Err = errors.Join(d.Err, errors.New("more than one BadRows option; pass only one"))
		} else if requests[0].to.attached {
			d.Err = errors.Join(d.Err, errors.New("BadRows is already used by another transform; declare one per transform"))
		}
	}
}

// readWithBadRows implements [Read] when a [BadRows] option is given.
func readWithBadRows[T any](p *model.Pipeline, pattern string, opts Options[T], requests []badRowsRequest, transformOpts []model.Option) model.PCollection[T] {
	all := transforms.Read(p, sourceWithBadRows(pattern, opts), append(slices.Clip(transformOpts), checkBadRows(requests))...)
	rows, bad := transforms.Do2(all, func(_ context.Context, e model.Element[outcome[T]], rows transforms.Output[T], bad transforms.Output[BadRow]) error {
		if e.Value.Bad != nil {
			bad.Emit(*e.Value.Bad)
		} else {
			rows.Emit(e.Value.Row)
		}
		return nil
	})
	for _, r := range requests {
		r.attach(bad)
	}
	return rows
}

// ReadWithDeadLetters is like [Read] but also returns the bad rows.
//
// Deprecated: Pass [BadRows.To] to Read. The source keeps its name and its checkpointed position.
func ReadWithDeadLetters[T any](p *model.Pipeline, pattern string, opts Options[T], transformOpts ...model.Option) (model.PCollection[T], model.PCollection[BadRow]) {
	var bad BadRows
	rows := Read(p, pattern, opts, append(slices.Clip(transformOpts), bad.To())...)
	return rows, bad.Collection()
}
