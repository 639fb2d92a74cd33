package upgrade

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/model"
)

// This file replaces released seeds. A seed is the table whose one row gives an SQL aggregation without keys a result for
// an empty input. Workers of the Kafka runner release that row, and the aggregation could then be neither verified nor
// rebuilt. A new seed emits the row again, which has no effect on an aggregation that already has it.

// hasSeedLabel reports whether the labels of a transform's revisions are those of a seed or its source.
func hasSeedLabel(labels []string) bool { return slices.Contains(labels, plan.DerivedRevision) }

// mustReplaceSeed reports whether n is a seed whose saved counterpart has released its row.
func (m *sqlMatch) mustReplaceSeed(n *Node, saved Transform) bool {
	isSeed := n.Class == model.Exchange && hasSeedLabel(m.current[n.ID].Revisions)
	return m.replacesSeeds && isSeed && saved.HasReleasedRows
}

// mayReplaceSeeds reports whether a job that resumes from a checkpoint benefits from new seeds. Saved digests would not
// match a replay that lacks the row, so the checkpoint must have none.
func mayReplaceSeeds(from *Stored, p *Job, can Capabilities) bool {
	readsInput := !from.Finished && !from.Draining
	return can.mayRebuild() && from.LacksDigests && readsInput && p.RetainsRows
}

// isReplacedSeed reports whether a new seed has taken the name of a saved transform.
func isReplacedSeed(t Transform) bool {
	return hasSeedLabel(t.Revisions) && strings.HasSuffix(t.Name, lineage.DisplacedSuffix)
}
