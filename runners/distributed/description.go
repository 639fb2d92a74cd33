package distributed

import (
	"bytes"
	"cmp"
	"fmt"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/internal/upgrade/explain"
	"github.com/millrace/millrace/model"
)

// This file stores the description of the job, and compares a restored program with it. Flink has no state for a whole job, so
// key group 0 of each keyed stage that follows an unbounded source has a copy. A resume block opens that key group before any
// checkpoint contains new input. A copy with the source would become outdated when its splits end. A bounded job
// has no resume blocks, so all its keyed stages have a copy.

// descriptionStateID names the bag that has a [compat.Description].
const descriptionStateID = "description"

func followsUnboundedSource(s *plan.Stage) bool {
	for _, f := range s.Feeds {
		if head := f.From.Head; head.Class == model.Source && head.Outputs[0].Unbounded {
			return true
		}
	}
	return false
}

func (b *keyedBundle) storesDescription() bool {
	if b.HasRecords {
		return followsUnboundedSource(b.job.Plan.Stages[b.Stage])
	}
	return b.Flink && !b.Unsaved
}

// updateDescription returns an error if the program cannot continue the described job, and otherwise replaces the description.
func (b *keyedBundle) updateDescription(g int) error {
	if g != 0 || !b.storesDescription() {
		return nil
	}
	current, err := b.w.unverified.description()
	if err != nil {
		return err
	}
	bag := fnapi.Bag{Transform: b.transformID, Cell: descriptionStateID, Key: b.bundle.encodedKey(g)}
	saved, err := readStateLog(b.bundle, bag)
	if err != nil || bytes.Equal(saved, current) {
		return err
	}
	if len(saved) > 0 {
		if err := b.checkEdits(saved); err != nil {
			return err
		}
	}
	b.bundle.Clear(bag)
	b.bundle.AppendToBag(bag, fnapi.AppendBytes(nil, current))
	return nil
}

func (b *keyedBundle) checkEdits(saved compat.Description) error {
	decision, err := saved.DecideSavepoint(b.w.unverified.described(), blocks.SavepointCapabilities(b.AllowPartial))
	if err != nil {
		return fmt.Errorf("%w: %w; restore an earlier savepoint", errRefused, err)
	}
	for _, c := range decision.Changes {
		if c.Verdict == upgrade.Refused {
			return refusalOf(c)
		}
	}
	for _, c := range decision.Changes {
		if c.Partial != nil {
			b.bundle.Logger(b.transformID).Warn("a transform starts with results that may be incomplete or wrong",
				"name", cmp.Or(explain.Note(c.Subject), c.Name), "partial", explain.Note(c.Partial))
		}
	}
	return nil
}
