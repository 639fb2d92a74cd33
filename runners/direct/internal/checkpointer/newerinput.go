package checkpointer

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A bounded source lists its files at the job's first start. This file handles the files that have appeared or changed since.

// A newerLister is a source that can find the input that a restored job does not read.
type newerLister interface {
	Newer(ctx context.Context, listed, checkpointed time.Time) []string
}

// maxNamedFiles limits the files that a message names.
const maxNamedFiles = 10

// newerFiles returns the files that the source n does not read, because it has listed its files at the given time.
func (d *directorySaver) newerFiles(n *model.Node, listed time.Time) []string {
	lister, ok := source.As[newerLister](n.Spec.(engine.SourceSpec).Reads())
	isSimulated := d.Host.Driver != nil // its clock is not that of the files
	if !ok || isSimulated {
		return nil
	}
	checkpointed := d.restorePlan.From.Created
	if listed.IsZero() {
		listed = checkpointed
	}
	return lister.Newer(d.Context, listed, checkpointed)
}

// logIgnoredInput names the newer files of a job that continues. Its result is that of a run without the interruption.
func (d *directorySaver) logIgnoredInput(n *model.Node, listed time.Time) {
	if files := d.newerFiles(n, listed); len(files) > 0 && !d.restorePlan.From.Finished {
		d.Log.Warn("files added or changed after the first start are not read; to read them, use a new state directory",
			"source", n.Name, "files", len(files), "such as", files[:min(len(files), maxNamedFiles)])
	}
}

// rejectIgnoredInput returns an error if a finished job has newer files, because a success would imply that its output
// includes them.
func (d *directorySaver) rejectIgnoredInput() error {
	if d.restorePlan.From.Draining { // the user has ended the input
		return nil
	}
	var errs []error
	for _, s := range d.Plan.Stages {
		saved, isSource := d.restorePlan.Source(s)
		if !isSource || s.Head.Class != model.Source {
			continue
		}
		if files := d.newerFiles(s.Head, saved.Listed); len(files) > 0 {
			errs = append(errs, fmt.Errorf("%v: %s: the job in %s has already finished, so it does not read %s added or changed since its first start: %s; "+
				"to process all files again, use a new state directory; to read files as they arrive, follow the pattern (Follow, or follow = true in SQL)",
				s.Head.Site, s.Head.Name, d.Dir, plural.Format(len(files), "file"), strings.Join(files[:min(len(files), maxNamedFiles)], ", ")))
		}
	}
	if errs == nil {
		return nil
	}
	return permanentError{errors.Join(errs...)}
}
