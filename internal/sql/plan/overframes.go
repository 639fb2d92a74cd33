package plan

import (
	"context"
	"slices"

	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
)

// frames computes window functions from the rows of each timestamp, in order.
type frames struct {
	partition state.Value[aggregate.Partition]
	evaluator *aggregate.Evaluator
	onlyRanks bool
}

func newFrames(e *aggregate.Evaluator) frames {
	f := frames{partition: state.NewValue[aggregate.Partition]("partition"), evaluator: e, onlyRanks: e.OnlyRanks()}
	if f.onlyRanks {
		// The cell then has only numbers, so the engine may keep cold keys in their encoded form.
		binding.DeclarationOf(f.partition).DiffersWhenDecoded = false
	}
	return f
}

func (f frames) Cells() []state.Cell { return []state.Cell{f.partition} }

func (f frames) Process(_ context.Context, k *transforms.Keyed[value.Row, []value.Row], out transforms.Output[Pair]) error {
	slices.SortFunc(k.Value, f.evaluator.Compare)
	p := f.partition.Get(k)
	emit := emitterTo(out)
	if f.onlyRanks {
		f.evaluator.Rank(&p, k.Value, emit)
	} else {
		f.evaluator.Append(&p, k.Value, emit)
	}
	f.partition.Set(k, p)
	return nil
}

// expiringFrames also releases idle partitions. It has a timer because a stored cell cannot gain a time to live.
type expiringFrames struct {
	frames
	retention model.Timestamp
	idle      state.EventTimer
}

func (f expiringFrames) Cells() []state.Cell { return append(f.frames.Cells(), f.idle) }

func (f expiringFrames) Process(ctx context.Context, k *transforms.Keyed[value.Row, []value.Row], out transforms.Output[Pair]) error {
	if k.Timestamp < model.GlobalWindow.MaxTimestamp()-f.retention {
		f.idle.Set(k, k.Timestamp+f.retention)
	} else {
		f.idle.Clear(k)
	}
	return f.frames.Process(ctx, k, out)
}

func (f expiringFrames) OnTimer(_ context.Context, firing *transforms.Firing[value.Row], _ transforms.Output[Pair]) error {
	f.partition.Clear(firing)
	return nil
}
