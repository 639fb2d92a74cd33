package transforms

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sinkcontract/netchanges"
	"github.com/millrace/millrace/model"
)

// NetChanges is an option of [Write], and of the connectors that call it, for an input with retractions. Each commit then
// has only the net changes since the previous one: a row that is inserted and retracted in between is never written.
//
//	csvio.Write(totals, "out/totals", csvio.WriteOptions{ChangeColumn: "change"}, transforms.NetChanges())
//
// The changes are written when a checkpoint is taken, with all deletions first. A sink that takes upserts receives one
// element for each key that has changed. Each shard adds up its own changes, in 16 MiB of memory and a temporary file.
//
// With checkpoints, an aggregate of a table whose results reach only such sinks emits once per checkpoint.
//
// The option has no effect on an append-only input, such as the output of [Changes], or on an unbounded input of a job
// without checkpoints.
func NetChanges() model.Option {
	newBuffer := plan.NetChanges(func() plan.ChangeBuffer { return netchanges.New(netchanges.DefaultMemory) })
	return func(d *model.Definition) { d.Functions = append(slices.Clip(d.Functions), newBuffer) }
}
