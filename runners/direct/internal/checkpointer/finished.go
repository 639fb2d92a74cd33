package checkpointer

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/newerfiles"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/model"
)

// A bounded source lists its files at the job's first start, and a finished job runs nothing. This file reports the files
// and the edits that a restored job therefore ignores.

func (d *directorySaver) newerFiles(n *model.Node, listed time.Time) newerfiles.Files {
	if d.Host.Driver != nil { // the clock of a simulation is not that of the files
		return nil
	}
	stored := d.restorePlan.From.Created
	if listed.IsZero() {
		listed = stored
	}
	return newerfiles.Of(d.Context, n, listed, stored)
}

// logIgnoredInput names the newer files of a job that continues. Its result is that of a run without the interruption.
func (d *directorySaver) logIgnoredInput(n *model.Node, listed time.Time) {
	if d.restorePlan.From.Finished {
		return
	}
	if files := d.newerFiles(n, listed); len(files) > 0 {
		d.Log.Warn("files added or changed after the first start are not read; to read them, use a new state directory",
			"source", n.Name, "files", len(files), "such as", files.Examples())
	}
}

// checkFinishedJob returns an error if the output of a finished job does not reflect its files or its SQL.
func (d *directorySaver) checkFinishedJob() error {
	if d.restorePlan.From.Draining { // the user has ended the input
		return nil
	}
	errs := []error{d.rejectEditedSQL()}
	for _, s := range d.Plan.Stages {
		if saved, isSource := d.restorePlan.Source(s); isSource {
			errs = append(errs, d.newerFiles(s.Head, saved.Listed).Err(s.Head, "a new state directory"))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return permanentError{err}
	}
	return nil
}

func (d *directorySaver) rejectEditedSQL() error {
	for _, n := range d.Plan.Pipeline.Nodes() {
		now := plan.OperatorOf(n)
		isEdited := func(saved checkpoint.Transform) bool {
			return saved.Name == n.Name && saved.SQL != nil && saved.SQL.Rows != "" && saved.SQL.Rows != now.Rows
		}
		if now != nil && slices.ContainsFunc(d.restorePlan.From.Transforms, isEdited) {
			return fmt.Errorf("%v: %s: the job has already finished, so its output does not reflect the edit; to run the edited SQL, use a new state directory",
				n.Site, now.Title)
		}
	}
	return nil
}
