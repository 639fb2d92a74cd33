package filesource

import (
	"context"
	"slices"

	"github.com/millrace/millrace/model"
)

// This file implements source.Backlogged for followed files. The backlog is measured at the first directory scan after
// MarkBacklog that can classify every file as new, renamed or copied. It consists of the bytes that each file has at
// that scan. It includes unterminated last lines, and files that can only be read whole, so a drain waits until those
// lines and files are complete or have stopped changing. A line that is then still incomplete is reported, and not read.

// A backlogState records when MarkBacklog was called and whether the backlog's size is known.
type backlogState struct {
	markedAt  model.Timestamp // wall-clock time of the MarkBacklog call
	sizeKnown bool            // every tracked file's backlogEnd is set
}

// MarkBacklog implements [source.Backlogged].
func (f *fileFollower) MarkBacklog(context.Context) error {
	f.backlog, f.nextScan = backlogState{markedAt: f.now.Add(-f.processingTimeOffset)}, model.MinTimestamp
	return nil
}

// BacklogRead implements [source.Backlogged].
func (f *fileFollower) BacklogRead() bool {
	if !f.backlog.sizeKnown {
		if f.nextScan == model.MinTimestamp || f.earliestUnclassifiedProgress.wallTime < f.backlog.markedAt {
			return false
		}
		f.backlog.sizeKnown = true
		for _, e := range f.Files {
			e.backlogEnd = e.Size
		}
	}
	return !slices.ContainsFunc(f.Files, func(e *trackedFile) bool {
		return e.backlogEnd > 0 && !e.Done && !e.stalled && (e.Offset < e.backlogEnd || e.isCompressed() || f.files.Options.Rows)
	})
}
