package streamtest

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/runner/deployment"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/needs"
	"github.com/millrace/millrace/testing/internal/scriptedjob"
)

// DeployOn names the runner on which the job of [RunJob] will be deployed, such as kafka.Runner{} or, for Flink,
// distributed.Runner{}. The test contacts no cluster. It plans SQL as that runner does, and fails in these cases:
//
//   - The program needs a capability that the runner lacks. If the job can run with a weaker guarantee, list the capability
//     in acceptsLack to accept that.
//   - The runner refuses the edit of a [Job.Upgrade].
//   - That edit rebuilds state or corrects a sink, which only the direct runner and [Job.UpgradeOffline] do.
//
// These are errors of a start, so [Job.WantError] can expect them.
func DeployOn(runner runners.Runner, acceptsLack ...runners.Capability) Option {
	return func(o *options) { o.target = &target{runner: runner, acceptsLack: acceptsLack} }
}

// UpgradeOffline is like [Job.Upgrade], but stands for the command millrace upgrade, which rebuilds the state of a Kafka
// application while its workers are stopped. It needs [DeployOn].
func (j *Job) UpgradeOffline(build func(*model.Pipeline) error, flags ...string) {
	j.t.Helper()
	if j.target == nil || !j.target.rules().UpgradesOffline {
		j.t.Fatal("UpgradeOffline applies only to a job with DeployOn(kafka.Runner{}); use Upgrade")
	}
	j.upgrade(build, flags, false)
}

// A target is the argument of [DeployOn].
type target struct {
	runner      runners.Runner
	acceptsLack []runners.Capability
	// deployed is an isolated pipeline of the last version that has started.
	deployed *model.Pipeline
}

func (d *target) name() string { return d.runner.Capabilities().Runner }

// rules returns the zero Rules unless the runner is that of a cluster.
func (d *target) rules() deployment.Rules {
	if cluster, ok := d.runner.(deployment.Cluster); ok {
		return cluster.DeploymentRules()
	}
	return deployment.Rules{}
}

func (d *target) isCluster() bool { return d != nil && d.rules().CheckEdit != nil }

// planning returns how the runner plans SQL. The receiver may be nil.
func (d *target) planning() scriptedjob.Planning {
	if !d.isCluster() {
		return scriptedjob.Planning{}
	}
	return scriptedjob.Planning{LacksBarriers: true, LacksPlanVersion: !d.rules().StoresPlanVersion}
}

// startOnTarget starts a process, unless the target would not. isEdit is set if its workers would find another program's state.
func (j *Job) startOnTarget(v scriptedjob.Version, options direct.Checkpoints, isEdit bool) error {
	if j.target == nil {
		return j.running.Start(v, options)
	}
	p, err := j.running.Build(v)
	if err != nil {
		return err
	}
	if err := j.target.checkNeeds(p); err != nil {
		return err
	}
	if err := j.running.Isolate(p, v); err != nil {
		return err
	}
	if isEdit && j.running.HasCheckpoint() {
		if err := j.checkEdit(p, options); err != nil {
			return err
		}
	}
	if err := j.running.Start(v, options); err != nil {
		return err
	}
	j.target.deployed = p
	return nil
}

func (d *target) checkNeeds(p *model.Pipeline) error {
	if _, err := d.runner.Explain(p); err != nil {
		return fmt.Errorf("the program cannot run on %s:\n%w", d.name(), err)
	}
	var errs []error
	for _, need := range needs.Unmet(p, d.runner.Capabilities()) {
		if !slices.Contains(d.acceptsLack, need.Capability) {
			errs = append(errs, fmt.Errorf("%v\n\tto accept this, pass %q to DeployOn", need, need.Capability))
		}
	}
	return errors.Join(errs...)
}

// checkEdit returns an error if workers would refuse p, or would give other results than the test's job.
func (j *Job) checkEdit(p *model.Pipeline, options direct.Checkpoints) error {
	d := j.target
	if _, isDirect := d.runner.(direct.Runner); isDirect {
		return nil
	}
	if !d.isCluster() {
		return fmt.Errorf("cannot tell which edits %s refuses; pass the runner that it wraps to DeployOn", d.name())
	}

	rules := d.rules()
	advice := ""
	if rules.UpgradesOffline {
		advice = "\nto test millrace upgrade, call UpgradeOffline in place of Upgrade"
	}
	edit := deployment.Edit{Before: d.deployed, After: p, AllowDropped: options.AllowDropped, AllowChangedIO: options.AllowChangedIO}
	for name := range strings.SplitSeq(options.AllowPartial, ",") {
		if name = strings.TrimSpace(name); name != "" {
			edit.AllowPartial = append(edit.AllowPartial, name)
		}
	}
	if err := rules.CheckEdit(edit); err != nil {
		return fmt.Errorf("%s refuses the edit: %w%s", d.name(), err, advice)
	}

	// Only the stored rows show that a function has changed.
	rebuilds, err := j.running.Rebuilds(p, options, filepath.Join(j.t.TempDir(), "state"))
	if err != nil || len(rebuilds) == 0 {
		return err
	}
	var changes strings.Builder
	for _, c := range rebuilds {
		fmt.Fprintf(&changes, "\n%v", c)
	}
	return fmt.Errorf("%s does not rebuild state or correct sinks, so it refuses this edit, or keeps the former results:%s\n"+
		"to accept the former results, pass -allow-partial=NAME%s", d.name(), &changes, advice)
}
