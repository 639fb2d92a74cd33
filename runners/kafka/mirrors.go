package kafka

import (
	"context"
	"slices"

	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka/internal/savepoints"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
)

// This file checks the destinations of mirrors before a worker records the pipeline version that adds them.

const whyNotCompared = "the Kafka runner does not read destinations"

// checkNewMirrors returns an error unless the mirrors that the last of the versions adds have empty destinations.
func (j *job) checkNewMirrors(ctx context.Context, a *application, all []*versions.Version, diff *runners.PlanDiff) error {
	added := j.pipeline.Nodes()
	if len(all) > 1 {
		added = j.newSinks(diff)
	}
	return a.unlessJoined(ctx, len(all)-1, mirror.CheckAllEmpty(ctx, added, whyNotCompared))
}

// checkRestoredMirrors is like checkNewMirrors for a restore, which must not abandon a comparison of the direct runner either.
func (j *job) checkRestoredMirrors(ctx context.Context, a *application, from *savepoints.LocatedCheckpoint) error {
	if j.upgrade != nil { // it has checked the new mirrors, and corrected the others from the rows that they had written
		return nil
	}
	for _, n := range from.UncomparedMirrors() {
		if d := mirror.Of(n); d.Ownership != mirror.Shared {
			return mirror.Errorf(n, "the restored job has not completed its comparison of %s with the result, and %s; "+
				"run it on the direct runner until it logs that they have the same keys, and take another savepoint; or, to keep any rows that the result lacks, %s",
				d.Location, whyNotCompared, d.SharedAdvice())
		}
	}
	return a.unlessJoined(ctx, 0, mirror.CheckAllEmpty(ctx, j.newSinks(from.Diff), whyNotCompared))
}

// newSinks returns the sinks that have no saved state according to diff.
func (j *job) newSinks(diff *runners.PlanDiff) []*model.Node {
	return slices.DeleteFunc(slices.Clone(j.pipeline.Nodes()), func(n *model.Node) bool {
		return !slices.ContainsFunc(diff.Changes, func(c runners.PlanChange) bool {
			return c.What == "sink" && c.Name == n.Name && c.Verdict == runners.New
		})
	})
}

// unlessJoined returns the error of a check, unless the application now has more than the known number of versions. Another
// worker has then passed the check, and may have written the rows.
func (a *application) unlessJoined(ctx context.Context, known int, failure error) error {
	if failure == nil {
		return nil
	}
	if all, err := a.readPipelineVersions(ctx); err == nil && len(all) > known {
		return nil
	}
	return failure
}
