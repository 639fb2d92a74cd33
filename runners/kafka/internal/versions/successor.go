package versions

import (
	"strings"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/digests"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/runners"
)

// This file compares a job with the previous version. Package upgrade decides.

// capabilities returns those of workers.
func capabilities(o compat.Options) upgrade.Capabilities {
	return upgrade.Capabilities{ForApplication: true, AllowChangedIO: o.AllowChangedIO, AllowPartial: o.AllowPartial}
}

// NewSuccessor returns the Version of job, given the previous version, which may be nil. It also returns how the
// upgrade affects the saved state. Of the options, it uses AllowChangedIO, AllowPartial and Program.
func NewSuccessor(job *blocks.Job, last *Version, o compat.Options) (*Version, *runners.PlanDiff, error) {
	v, decision, err := compare(job, last, o, nil)
	diff := new(runners.PlanDiff)
	compat.SetChanges(diff, decision)
	return v, diff, err
}

// AddFindings updates a diff of [NewSuccessor] after the key groups have checked the functions of job.
func AddFindings(diff *runners.PlanDiff, job *blocks.Job, last *Version, o compat.Options, findings []upgrade.Finding) error {
	_, decision, err := compare(job, last, o, &upgrade.FunctionCheck{Untapped: digests.Untapped(job), Replayed: findings})
	if err != nil {
		return err
	}
	compat.SetChanges(diff, decision)
	return nil
}

// DecideFindings returns the decision about the findings of one key group. The receiver is the version of job.
func (v *Version) DecideFindings(job *blocks.Job, o compat.Options, findings []upgrade.Finding) upgrade.Decision {
	if len(findings) == 0 {
		return upgrade.Decision{}
	}
	return upgrade.DecideFindings(v.describe(job), findings, capabilities(o))
}

func compare(job *blocks.Job, last *Version, o compat.Options, functions *upgrade.FunctionCheck) (v *Version, d upgrade.Decision, err error) {
	v, err = FromJob(job)
	if err != nil {
		return nil, d, err
	}
	v.Program = o.Program
	if last == nil {
		return v, d, nil
	}
	v.Drained = last.Drained
	v.Upgrade = last.Upgrade

	described := v.describe(job)
	last, v.Renamed, err = last.withCurrentNames(job, described)
	if err != nil {
		return nil, d, err
	}
	old, err := last.read(described)
	if err != nil {
		return nil, d, err
	}
	if old.HasOnlyStages {
		old = old.Completed(described, last.hadConsumer)
	}

	evidence := upgrade.Evidence{Matching: upgrade.Matching{Names: v.Renamed}, Stages: map[*upgrade.Node]upgrade.StageFit{}, Functions: functions}
	for _, s := range job.Plan.Stages {
		fit, err := v.continueStage(job, s, last)
		if err != nil {
			return nil, d, err
		}
		if lacksFormerColumns(v.Stages[s.ID], last, old, described.Nodes[s.Head.ID]) {
			fit.InFlightFailure = "an earlier release has sent them for other aggregates; start this release once without the edit"
		}
		fit.IsMisrouted = isMisrouted(job, s, last, v)
		fit.HasOtherSources = old.HasOnlyStages && v.hasOtherSources(s.Head.Name, last)
		evidence.Stages[described.Nodes[s.Head.ID]] = fit
	}
	return v, upgrade.Decide(old, described, evidence, capabilities(o)), nil
}

// continueStage adds the schemas of a stage's saved state to v, and returns how that state fits the stage.
func (v *Version) continueStage(job *blocks.Job, s *plan.Stage, last *Version) (upgrade.StageFit, error) {
	i := last.StageIndex(s.Head.Name)
	if i < 0 {
		return upgrade.StageFit{}, nil
	}
	c, err := job.CheckCompatibility(s.ID, last.Stages[i].Identity)
	if err != nil {
		return upgrade.StageFit{}, err
	}
	v.Stages[s.ID].Identity = c.Identity
	if _, err := CodersForEarlierVersion(job, s.ID, last.Stages[i]); err != nil {
		c.Fit.InFlightFailure = err.Error()
	}
	return c.Fit, nil
}

// describe returns the description of job, whose version is v.
func (v *Version) describe(job *blocks.Job) *upgrade.Job {
	described := job.Describe()
	described.Program = v.Program
	described.Executable = identityOf(v.Program)
	for _, n := range described.Nodes {
		v.addSinkNames(&n.Transform)
	}
	return described
}

// addSinkNames adds the name that a sink has of its own, or the sink of a buffering stage.
func (v *Version) addSinkNames(t *upgrade.Transform) {
	t.SinkName = v.SinkNames[t.Name]
	if sink, ok := strings.CutSuffix(t.Name, SinkStageSuffix); ok {
		t.SinkOfStage = sink
	}
}
