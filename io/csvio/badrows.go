package csvio

import (
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// BadRows receives the rows that cannot be read, so that the run goes on without them. Declare
// one for each [Read], pass its To as an option, and read its Collection afterwards:
//
//	var bad csvio.BadRows
//	flights := csvio.Read(p, "*.csv", csvio.Options[Flight]{}, bad.To())
//	transforms.Write(bad.Collection(), quarantine)
//
// A bad row has the time of the watermark. An error of a file as a whole, such as its header or
// its compression, still ends the run.
type BadRows struct {
	rows  model.PCollection[BadRow]
	taken bool
}

// To returns the option that sends bad rows to b.
func (b *BadRows) To() model.Option { return model.Requesting(badRowsRequest{b}) }

// Collection returns the bad rows. Call it after [Read].
func (b *BadRows) Collection() model.PCollection[BadRow] {
	if !b.taken {
		panic("millrace: no csvio.Read has this BadRows yet; give its To() to one as an option before you call Collection")
	}
	return b.rows
}

// A badRowsRequest is the option of a BadRows.
type badRowsRequest struct{ to *BadRows }

// Refuse implements [model.Request].
func (r badRowsRequest) Refuse(p *model.Pipeline) error {
	r.attach(model.OutputOf[BadRow](p, nil, 0))
	return errors.New("it takes no csvio.BadRows; give the option to csvio.Read")
}

// attach fills the BadRows, unless another transform has it.
func (r badRowsRequest) attach(rows model.PCollection[BadRow]) {
	if !r.to.taken {
		*r.to = BadRows{rows, true}
	}
}

// checkBadRows returns an option that notes the mistakes in asked.
//
//go:noinline
func checkBadRows(asked []badRowsRequest) model.Option {
	return func(d *model.Definition) {
		if len(asked) > 1 {
			d.Err = errors.Join(d.Err, errors.New("it has more than one option for bad rows; leave one"))
		} else if asked[0].to.taken {
			d.Err = errors.Join(d.Err, errors.New("another transform has this BadRows already; declare one for each"))
		}
	}
}

// readWithBadRows is [Read] with a BadRows.
func readWithBadRows[T any](p *model.Pipeline, pattern string, opts Options[T], asked []badRowsRequest, more []model.Option) model.PCollection[T] {
	all := transforms.Read(p, outcomeSource(pattern, opts), append(slices.Clip(more), checkBadRows(asked))...)
	rows, bad := transforms.Do2(all, func(_ context.Context, e model.Element[outcome[T]], rows transforms.Output[T], bad transforms.Output[BadRow]) error {
		if e.Value.Bad != nil {
			bad.Emit(*e.Value.Bad)
		} else {
			rows.Emit(e.Value.Row)
		}
		return nil
	})
	for _, r := range asked {
		r.attach(bad)
	}
	return rows
}

// ReadWithDeadLetters is [Read] that returns its bad rows.
//
// Deprecated: Give Read the option To of a [BadRows]. The source keeps its name and its position.
func ReadWithDeadLetters[T any](p *model.Pipeline, pattern string, opts Options[T], more ...model.Option) (model.PCollection[T], model.PCollection[BadRow]) {
	var bad BadRows
	rows := Read(p, pattern, opts, append(slices.Clip(more), bad.To())...)
	return rows, bad.Collection()
}
