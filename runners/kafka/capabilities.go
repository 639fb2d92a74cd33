package kafka

import (
	"context"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/needs"
)

// Capabilities implements [runners.Runner].
func (Runner) Capabilities() runners.Capabilities {
	return runners.Capabilities{
		Runner: "the Kafka runner",
		Supported: []runners.Capability{
			runners.UnboundedInput, runners.Inboxes, runners.Recovery, runners.CompleteCommits, runners.EditDetection, runners.Queries,
			runners.BoundedAcknowledgements, runners.SinkQuarantine, runners.Quarantine, runners.LiveReports, runners.ScriptedInput,
		},
		Remedies: map[runners.Capability]string{
			runners.Savepoints: "use `millrace savepoint` or `-save-to`",
			runners.Draining:   "use `-drain`",
		},
	}
}

// Submit implements [runners.Runner]. It is like [Runner.Start], but returns the error for a refused need at once.
func (r Runner) Submit(ctx context.Context, p *model.Pipeline) (runners.Job, error) {
	if err := r.unmetNeeds(p).Err(); err != nil {
		return nil, err
	}
	return r.Start(ctx, p), nil
}

func (r Runner) unmetNeeds(p *model.Pipeline) runners.UnmetNeeds {
	return needs.Unmet(p, r.Capabilities())
}
