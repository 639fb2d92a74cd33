package checkpointer

import (
	"context"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/sinkcontract/linked"
	"github.com/millrace/millrace/internal/sinkcontract/pending"
	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/model"
)

// This file commits the sinks whose tables are linked by foreign keys together. Most groups have one sink.

// A sinkGroup is a group with the output of one commit.
type sinkGroup struct {
	linked.Group
	// withOutput has the sinks that have a commit of their own. Messages name the first one.
	withOutput []*model.Node
	output     map[*model.Node][]pending.Output
}

// A sinkCaller calls a sink within its time limit.
type sinkCaller func(n *model.Node, f func(context.Context) error) error

// groupsOf returns the groups of the sinks that have an entry in output.
func (o *pendingOutputs) groupsOf(output map[*model.Node][]pending.Output, call sinkCaller) (groups []sinkGroup) {
	sinks := o.sinks()
	isAbsent := func(n *model.Node) bool {
		_, isPresent := output[n]
		return !isPresent
	}
	linksTo := func(n *model.Node) (links []linked.Link, err error) {
		if isAbsent(n) || linked.Of(n) == nil { // the children of an unchanged table can commit without it
			return nil, nil
		}
		err = call(n, func(ctx context.Context) (err error) {
			links, err = linked.LinksTo(ctx, n, sinks)
			return err
		})
		return links, err
	}
	for _, g := range linked.Groups(sinks, linksTo) {
		if withOutput := slices.DeleteFunc(slices.Clone(g.Sinks), isAbsent); len(withOutput) > 0 {
			groups = append(groups, sinkGroup{g, withOutput, output})
		}
	}
	return groups
}

// groupsIn returns the groups that have output in m. It omits a sink that the pipeline no longer has, as AllowDropped permits.
func (d *directorySaver) groupsIn(ctx context.Context, m *checkpoint.Manifest) []sinkGroup {
	output := map[*model.Node][]pending.Output{}
	for _, s := range m.Sinks {
		output[d.sinkNamed(s.Name)] = s.Prepared
	}
	return d.groupsOf(output, d.caller(ctx))
}

// caller returns a sinkCaller whose calls are reported as commits while they last, so that one that hangs is diagnosed.
func (d *directorySaver) caller(ctx context.Context) sinkCaller {
	return func(n *model.Node, f func(context.Context) error) error {
		d.jobState.Commits.recordCommitStart(n.Name)
		defer d.jobState.Commits.recordCommitEnd(n.Name)
		return d.commitWithTimeout(ctx, n, func(ctx context.Context) error {
			return engine.CallWithRecover(func() error { return f(ctx) })
		})
	}
}

// linkCorrections keeps the tables of each group consistent during an upgrade. If one of its sinks waits for a source, they
// all do. Sinks are corrected one after another, so the result reports whether the corrections must share one commit.
func (d *directorySaver) linkCorrections() (shareCommit bool, _ error) {
	isCorrected := func(n *model.Node) bool {
		return linked.Of(n) != nil && slices.ContainsFunc(d.upgrade.Corrected, func(in *describe.Input) bool { return in.Node == n })
	}
	if !slices.ContainsFunc(d.sinks(), isCorrected) {
		return false, nil
	}

	deferred := d.records.DeferredSinks()
	isDeferred := func(n *model.Node) bool { return slices.Contains(deferred, n) }
	for _, g := range d.groupsOf(d.outputOfAllSinks(), d.caller(d.Context)) {
		switch {
		case g.Err != nil:
			return false, g.Err
		case len(g.Sinks) == 1:
		case slices.ContainsFunc(g.Sinks, isDeferred):
			d.records.DeferAlso(g.Sinks)
		case slices.ContainsFunc(g.Sinks, isCorrected):
			shareCommit = true
		}
	}
	return shareCommit, nil
}

func (o *pendingOutputs) outputOfAllSinks() map[*model.Node][]pending.Output {
	output := map[*model.Node][]pending.Output{}
	for _, n := range o.sinks() {
		output[n] = o.committablesFor(n)
	}
	return output
}

func (g sinkGroup) commit(ctx context.Context, tempDir string, quarantineOf func(*model.Node) rejection.Quarantine) error {
	if g.Err != nil {
		return g.Err
	}
	first := g.withOutput[0]
	if linked.Of(first) == nil {
		prepared, err := pending.LoadAll(g.output[first])
		if err != nil {
			return err
		}
		return first.Spec.(engine.SinkSpec).Commit(rejection.WithQuarantine(ctx, quarantineOf(first)), prepared)
	}

	var parts []linked.Part
	for _, n := range g.Sinks {
		parts = append(parts, linked.Part{Sink: linked.Of(n), Output: g.output[n], Quarantine: quarantineOf(n)})
	}
	for _, n := range g.Observed {
		parts = append(parts, linked.Part{Sink: linked.Of(n)})
	}
	return linked.Of(first).CommitTogether(ctx, parts, tempDir)
}
