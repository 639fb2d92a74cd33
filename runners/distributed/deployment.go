package distributed

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/deployment"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/model"
)

// DeploymentRules is not for users. It serves streamtest.DeployOn.
func (Runner) DeploymentRules() deployment.Rules { return deployment.Rules{CheckEdit: checkEdit} }

const startAnotherJob = "start a new job under another name, and read the input again"

func checkEdit(e deployment.Edit) error {
	before, err := blocks.NewJob(isolateSinks(e.Before), 1)
	if err != nil {
		return err
	}
	after, err := blocks.NewJob(isolateSinks(e.After), 1)
	if err != nil {
		return err
	}
	after.AllowDropped = e.AllowDropped
	after.AllowPartial = e.AllowPartial

	if err := checkSources(before, after); err != nil {
		return err
	}
	if err := checkStagesByPosition(before, after); err != nil {
		return err
	}
	saved, err := compat.DescriptionOf(before.Describe())
	if err != nil {
		return err
	}
	decision, err := saved.DecideSavepoint(after.Describe(), blocks.SavepointCapabilities(e.AllowPartial))
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(decision.Changes, func(c upgrade.Change) bool { return c.Verdict == upgrade.Refused }); i >= 0 {
		return refusalOf(decision.Changes[i])
	}
	return nil
}

func checkSources(before, after *blocks.Job) error {
	known := stagesOfClass(before, model.Source)
	for i, s := range stagesOfClass(after, model.Source) {
		if i >= len(known) || known[i].Head.Name != s.Head.Name {
			return fmt.Errorf("%v: %s: the source is new or has moved, so Flink may give it the state of another one; %s",
				s.Head.Site, s.Head.Name, startAnotherJob)
		}
	}
	return nil
}

// checkStagesByPosition restores each keyed stage from an empty log of the stage that had its position.
func checkStagesByPosition(before, after *blocks.Job) error {
	successors := stagesOfClass(after, model.Exchange)
	for i, s := range stagesOfClass(before, model.Exchange) {
		if i >= len(successors) {
			if after.AllowDropped {
				return nil
			}
			return fmt.Errorf("the savepoint has state of %s, which the program no longer has; if it may be lost, allow it (-allow-dropped-state)", s.Head.Name)
		}
		log, err := emptyLog(before, s)
		if err != nil {
			return err
		}
		restored, err := after.Open(context.Background(), successors[i].ID, 0, log)
		if err != nil {
			return err
		}
		if err := restored.Close(); err != nil {
			return err
		}
	}
	return nil
}

func stagesOfClass(job *blocks.Job, class model.Class) []*plan.Stage {
	return slices.DeleteFunc(slices.Clone(job.Plan.Stages), func(s *plan.Stage) bool { return s.Head.Class != class })
}

func emptyLog(job *blocks.Job, s *plan.Stage) ([]byte, error) {
	task, err := job.Open(context.Background(), s.ID, 0)
	if err != nil {
		return nil, err
	}
	task.RequestFullSnapshot()
	bundle, err := task.FinishBundle()
	if err != nil {
		return nil, errors.Join(err, task.Close())
	}
	return slices.Clone(bundle.Log), task.Close()
}
