package scriptedjob

import (
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
)

// HasCheckpoint reports whether the next process resumes from stored state.
func (j *Job) HasCheckpoint() bool { return !j.stored.IsNew }

// Isolate replaces the connectors of p, which is a result of [Job.Build], by ones that affect neither a server nor the job.
func (j *Job) Isolate(p *model.Pipeline, v Version) error {
	other := &Job{config: j.config, partitions: map[string][]*scripted.Partition{}, destinations: map[string]*Destination{}}
	other.config.ReplacesAllSinks = true
	trial := &process{job: other, pipeline: p}
	return errors.Join(trial.replaceSources(v), trial.replaceSinks(v))
}

// Rebuilds returns what a start of the isolated pipeline p would rebuild or correct, and changes nothing. It copies the latest
// checkpoint to scratch, which is a directory on the machine's disk.
func (j *Job) Rebuilds(p *model.Pipeline, options direct.Checkpoints, scratch string) ([]runners.PlanChange, error) {
	if err := j.ExportCheckpoint(scratch); err != nil {
		return nil, err
	}

	options.Dir = scratch
	runner := direct.Runner{Parallelism: 1, Logger: j.config.Log, Checkpoints: options}
	var diff *runners.PlanDiff
	err := j.bubble.do(func() (err error) { // functions must see the job's clock
		diff, err = runner.Diff(scripted.WithOffline(context.Background()), p)
		return err
	})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(diff.Changes, func(c runners.PlanChange) bool { return c.Verdict != runners.Rebuilt && !c.Corrected }), nil
}
