package csvio

import (
	"context"
	"slices"

	"github.com/millrace/millrace/io/internal/badrows"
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
type BadRows struct{ output badrows.Output[BadRow] }

// To returns the option that sends bad rows to b.
func (b *BadRows) To() model.Option {
	return model.Requesting(badRowsRequest{To: &b.output, Format: "csvio"})
}

// Collection returns the bad rows. Call it after [Read].
func (b *BadRows) Collection() model.PCollection[BadRow] {
	if !b.output.Attached {
		panic("millrace: BadRows is not attached to a csvio.Read; pass its To() as an option before calling Collection")
	}
	return b.output.Rows
}

type badRowsRequest = badrows.Request[BadRow]

// readWithBadRows implements [Read] when a [BadRows] option is given.
func readWithBadRows[T any](p *model.Pipeline, pattern string, opts Options[T], requests []badRowsRequest, transformOpts []model.Option) model.PCollection[T] {
	all := transforms.Read(p, sourceWithBadRows(pattern, opts), append(slices.Clip(transformOpts), badrows.Check(requests))...)
	rows, bad := transforms.Do2(all, func(_ context.Context, e model.Element[outcome[T]], rows transforms.Output[T], bad transforms.Output[BadRow]) error {
		if e.Value.Bad != nil {
			bad.Emit(*e.Value.Bad)
		} else {
			rows.Emit(e.Value.Row)
		}
		return nil
	})
	badrows.Attach(bad, requests...)
	return rows
}
