package versions

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/upgrade"
)

// This file reads the elements that were in flight when a version was replaced.

// CodersForEarlierVersion returns the coders for the elements that an earlier pipeline version sent to a stage. The
// oldStage argument describes the stage as it was in that version.
func CodersForEarlierVersion(job *blocks.Job, stage int, oldStage Stage) ([]engine.BatchCoder, error) {
	list := job.InputCoders(stage)
	if len(list) != len(oldStage.Inputs) {
		return nil, fmt.Errorf("the transform had %d inputs, and now has %d", len(oldStage.Inputs), len(list))
	}
	head := job.Plan.Stages[stage].Head
	if oldStage.Folded != engine.SendsAccumulators(head) {
		return nil, errors.New("only one of the two versions combines elements before it sends them; this depends on the LateData option")
	}
	for i, c := range list {
		var err error
		if list[i], err = c.From(oldStage.Inputs[i]); err != nil {
			return nil, err
		}
		if list[i], err = job.RecodingCoder(stage, list[i], oldStage.Identity); err != nil {
			return nil, err
		}
	}
	if columns := plan.InputColumnsOf(head); columns != nil && oldStage.Columns != nil && !slices.Equal(oldStage.Columns, columns.IDs) {
		list[0] = engine.NewConvertingCoder(list[0], columns.NewConverter(oldStage.Columns))
	}
	return list, nil
}

// WithColumns returns a stage of all[i]. If an older program has recorded it, it gets the columns of the first version that has
// them, because that version has the same aggregates; see lacksFormerColumns.
func WithColumns(all []*Version, i int, s Stage) Stage {
	for later := i + 1; later < len(all) && s.Columns == nil; later++ {
		at := all[later].StageIndex(LatestStageName(all[:later+1], i, s.Name))
		if at < 0 {
			break
		}
		s.Columns = all[later].Stages[at].Columns
	}
	return s
}

// lacksFormerColumns reports whether the aggregates of a stage were edited, although its former columns are unknown.
func lacksFormerColumns(stage Stage, last *Version, old *upgrade.Stored, n *upgrade.Node) bool {
	former := last.StageIndex(stage.Name)
	if stage.Columns == nil || former < 0 || last.Stages[former].Columns != nil {
		return false
	}
	return slices.ContainsFunc(old.Transforms, func(t upgrade.Transform) bool {
		if t.Name != stage.Name || t.SQL == nil || n.SQL == nil {
			return false
		}
		return !slices.Equal(slices.Sorted(maps.Keys(t.SQL.Aggregates)), slices.Sorted(maps.Keys(n.SQL.Aggregates)))
	})
}
