package direct

import (
	"context"
	"slices"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/needs"
)

// Capabilities implements [runners.Runner]. With a state directory, the direct runner has all capabilities.
func (r Runner) Capabilities() runners.Capabilities {
	if r.Checkpoints.Dir != "" {
		return runners.Capabilities{Runner: "the direct runner", Supported: needs.All()}
	}
	return runners.Capabilities{
		Runner: "the direct runner without a state directory",
		Supported: []runners.Capability{
			runners.UnboundedInput, runners.Inboxes, runners.BoundedTimeFilters, runners.Queries,
			runners.BoundedAcknowledgements, runners.LiveReports, runners.ScriptedInput, runners.MirrorCleanup,
		},
	}
}

// Submit implements [runners.Runner]. It is [Runner.Start], because the direct runner refuses no need.
func (r Runner) Submit(ctx context.Context, p *model.Pipeline) (runners.Job, error) {
	return r.Start(ctx, p), nil
}

// unmetNeeds omits recovery, because the guarantee of each output already states the effect of a failure.
func (r Runner) unmetNeeds(p *model.Pipeline) runners.UnmetNeeds {
	unmet := slices.DeleteFunc(needs.Unmet(p, r.Capabilities()), func(u runners.UnmetNeed) bool { return u.Capability == runners.Recovery })
	if len(unmet) == 0 {
		return nil // a report must equal its JSON round trip
	}
	return unmet
}
