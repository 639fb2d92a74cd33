package distributed

import (
	"context"
	"slices"

	"github.com/millrace/millrace/internal/sinkcontract/linked"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// FlinkCapabilities returns the declaration of Apache Flink.
func FlinkCapabilities() runners.Capabilities {
	return runners.Capabilities{
		Runner: "Flink",
		Supported: []runners.Capability{
			runners.UnboundedInput, runners.Recovery, runners.EditDetection, runners.SinkQuarantine, runners.Savepoints, runners.LiveReports,
		},
	}
}

// PrismCapabilities returns the declaration of Prism, which is Beam's local runner.
func PrismCapabilities() runners.Capabilities {
	return runners.Capabilities{
		Runner:    "Prism",
		Supported: []runners.Capability{runners.UnboundedInput, runners.ScriptedInput},
	}
}

// SparkCapabilities returns the declaration of Apache Spark, which runs only bounded pipelines.
func SparkCapabilities() runners.Capabilities {
	return runners.Capabilities{Runner: "Spark", Supported: []runners.Capability{runners.SinkQuarantine}}
}

// Capabilities implements [runners.Runner]. It returns r.Declared, or Flink's declaration if that is not set. Savepoints
// and live reports also need r.Flink.
func (r Runner) Capabilities() runners.Capabilities {
	c := r.Declared
	if !r.isDeclared() {
		c = FlinkCapabilities()
	}
	if r.Flink == "" {
		c.Supported = slices.DeleteFunc(slices.Clone(c.Supported), func(c runners.Capability) bool { return c == runners.Savepoints || c == runners.LiveReports })
	}
	return c
}

func (r Runner) isDeclared() bool { return r.Declared.Runner != "" || r.Declared.Supported != nil }

// Submit implements [runners.Runner]. It is [Runner.Start].
func (r Runner) Submit(ctx context.Context, p *model.Pipeline) (runners.Job, error) {
	return r.Start(ctx, p)
}

// checkNeeds compares the pipeline with the engine behind the job service, whose options must have been fetched.
func (j *job) checkNeeds(p *model.Pipeline) error {
	if j.isSpark {
		if err := j.checkSpark(p); err != nil {
			return err
		}
	}

	r := j.runner
	if !r.isDeclared() {
		r.Declared = j.detectCapabilities()
	}
	j.unmet = r.unmetNeeds(p)
	if err := j.unmet.Err(); err != nil {
		return err
	}
	return linked.CheckSeparateCommits(j.ctx, r.Logger, p, r.Capabilities().Runner)
}

// detectCapabilities recognizes an engine by its pipeline options, because the job API does not name the engine.
func (j *job) detectCapabilities() runners.Capabilities {
	if j.isFlink {
		return FlinkCapabilities()
	}
	if j.isSpark {
		return SparkCapabilities()
	}

	// Prism has no options of its own, so it cannot be distinguished from an unknown engine.
	c := PrismCapabilities()
	c.Runner = "this portable runner"
	return c
}
