package rebuild

import (
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/model"
)

// This file defers the corrections of sinks until their sources have loaded; see [upgrade.Work.IsDeferred]. The job runs
// without those sinks, so their ledgers stay as they are. Its checkpoints mark the corrections as pending.

// AwaitingConsumers returns the consumers whose input is provisional until their sources have loaded.
func (r *Records) AwaitingConsumers() (consumers []*model.Node) {
	for _, in := range r.upgrade.Inputs {
		if r.canAwaitSources && r.upgrade.Work(in).AwaitsSources {
			consumers = append(consumers, in.Node)
		}
	}
	return consumers
}

func (r *Records) isDeferred(in *describe.Input) bool {
	isPlanned := r.upgrade.Work(in).IsDeferred && slices.Contains(r.upgrade.Corrected, in)
	return r.canAwaitSources && isPlanned || slices.Contains(r.alsoDeferred, in)
}

// DeferAlso defers more sinks, as far as they can be corrected later. It must precede [Records.Upgrade].
func (r *Records) DeferAlso(sinks []*model.Node) {
	for _, in := range r.upgrade.Inputs {
		if record := r.inputs[in]; record != nil && slices.Contains(sinks, in.Node) && r.upgrade.Work(in).IsDeferrable {
			record.Pending = true
			record.Loading = true
			r.alsoDeferred = append(r.alsoDeferred, in)
		}
	}
}

// DeferredSinks returns the sinks that the job must run without.
func (r *Records) DeferredSinks() (sinks []*model.Node) {
	for _, in := range r.upgrade.Inputs {
		if r.isDeferred(in) {
			sinks = append(sinks, in.Node)
		}
	}
	return sinks
}

// MarkLoaded makes a start from the next checkpoint correct the deferred sinks.
func (r *Records) MarkLoaded() {
	for _, record := range r.inputs {
		record.Loading = false
	}
}

// Taps returns the taps that the job's tasks must run.
func (r *Records) Taps() []*engine.Tap {
	return slices.DeleteFunc(slices.Clone(r.taps), func(tap *engine.Tap) bool {
		return slices.ContainsFunc(r.upgrade.Inputs, func(in *describe.Input) bool { return r.isDeferred(in) && slices.Contains(in.Taps, tap) })
	})
}

// SubgraphOf returns the part of a stage that the job runs, or nil for all of it.
func (r *Records) SubgraphOf(s *plan.Stage) *engine.Subgraph {
	deferred := r.DeferredSinks()
	if !slices.ContainsFunc(deferred, func(n *model.Node) bool { return slices.Contains(s.Body, n) }) {
		return nil
	}
	g := &engine.Subgraph{Edges: map[model.Consumer]bool{}}
	for _, n := range append([]*model.Node{s.Head}, s.Body...) {
		for _, out := range n.Outputs {
			for _, edge := range out.Consumers {
				g.Edges[edge] = !slices.Contains(deferred, edge.Node)
			}
		}
	}
	return g
}

// dropProvisionalRows discards the rows that the rebuild has computed for a deferred sink.
func (r *Records) dropProvisionalRows(in *describe.Input, wanted map[*engine.Tap]*record) (err error) {
	for _, tap := range in.Taps {
		err = errors.Join(err, wanted[tap].ledger.drop(r.store))
	}
	return err
}
