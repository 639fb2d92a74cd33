package compat

import (
	"context"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/sourcecontract/sourcegroup"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/model/source"
)

// HandOverSources gives the positions of the dropped sources to each [sourcegroup.Successor], which may reject the upgrade.
func (u *Upgrade) HandOverSources(ctx context.Context) error {
	dropped := slices.DeleteFunc(slices.Clone(u.manifest.Sources), func(s checkpoint.Source) bool {
		return slices.ContainsFunc(u.job.Nodes, func(n *upgrade.Node) bool { return n.Name == s.Name })
	})
	for _, n := range u.plan.Pipeline.Nodes() {
		spec, isSource := n.Spec.(engine.SourceSpec)
		if !isSource {
			continue
		}
		successor, ok := source.As[sourcegroup.Successor](spec.Reads())
		if !ok {
			continue
		}

		var replaced, all []source.Split
		for _, s := range dropped {
			if !u.stillReadsInputOf(s.Name) {
				all = append(all, s.Splits...)
			}
			if u.old.ReadsTableOf(s.Name, u.job.Nodes[n.ID]) {
				replaced = s.Splits
			}
		}
		if err := successor.Succeed(ctx, replaced, all); err != nil {
			return err
		}
	}
	return nil
}

// stillReadsInputOf reports whether another source has the input of a dropped one.
func (u *Upgrade) stillReadsInputOf(source string) bool {
	i := slices.IndexFunc(u.old.Transforms, func(t upgrade.Transform) bool { return t.Name == source })
	return i >= 0 && slices.ContainsFunc(u.job.Nodes, func(n *upgrade.Node) bool { return n.Description == u.old.Transforms[i].Description })
}
