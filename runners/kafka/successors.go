package kafka

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/sourcecontract/sourcegroup"
	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
)

// This file lets sources take over from those that a new version drops; see [sourcegroup.Successor].

// successorsOf returns the successors in p, with the names of their transforms.
func successorsOf(p *model.Pipeline) iter.Seq2[string, sourcegroup.Successor] {
	return func(yield func(string, sourcegroup.Successor) bool) {
		for _, n := range p.Nodes() {
			spec, isSource := n.Spec.(engine.SourceSpec)
			if !isSource {
				continue
			}
			if s, ok := source.As[sourcegroup.Successor](spec.Reads()); ok && !yield(n.Name, s) {
				return
			}
		}
	}
}

// handOverSources gives the positions of the dropped sources to each successor, which may reject the last of the versions.
func (a *application) handOverSources(ctx context.Context, all []*versions.Version) (err error) {
	if len(all) < 2 {
		return nil
	}
	former := all[len(all)-2]
	current := all[len(all)-1]
	inputs := slices.Collect(maps.Values(current.Places))

	var positions map[string][]source.Split
	for name, successor := range successorsOf(a.blocks.Plan.Pipeline) {
		if positions == nil {
			positions, err = a.readDroppedSources(ctx, former, current)
			if err != nil {
				return fmt.Errorf("reading the positions of dropped sources: %w", err)
			}
		}

		var replaced, dropped []source.Split
		table := lineage.KeyedTableOf(name)
		for formerName, splits := range positions {
			switch input := former.Places[formerName]; {
			case !slices.Contains(inputs, input):
				dropped = append(dropped, splits...)
			case input == current.Places[name] && table != "" && table == lineage.KeyedTableOf(formerName):
				replaced = splits
			}
		}
		if err := successor.Succeed(ctx, replaced, dropped); err != nil {
			return err
		}
	}
	return nil
}

// readDroppedSources returns the splits of the sources that only the former version has, by name.
func (a *application) readDroppedSources(ctx context.Context, former, current *versions.Version) (map[string][]source.Split, error) {
	positions := map[string][]source.Split{}
	isDropped := func(name string) bool {
		return former.Places[name] != "" && current.StageIndex(name) < 0 && current.Renamed[name] == ""
	}
	if !slices.ContainsFunc(former.Stages, func(s versions.Stage) bool { return isDropped(s.Name) }) {
		return positions, nil
	}

	for _, group := range a.allKeyGroups() {
		state, err := a.readRunningState(ctx, group)
		if err != nil {
			return nil, err
		}
		saved, err := keygroup.ExtractSavedValues(state)
		if err != nil {
			return nil, err
		}
		for _, s := range saved.Sources {
			if isDropped(s.Name) {
				positions[s.Name] = append(positions[s.Name], s.Splits...)
			}
		}
	}
	return positions, nil
}

// releaseDroppedSources must be called only after the workers of the former version have left.
func (r Runner) releaseDroppedSources(ctx context.Context, p *model.Pipeline) {
	for _, successor := range successorsOf(p) {
		successor.ReleaseDropped(ctxlog.WithLogger(ctx, r.Logger))
	}
}
