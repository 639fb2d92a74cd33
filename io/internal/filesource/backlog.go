package filesource

import (
	"slices"

	"github.com/millrace/millrace/model"
)

// This file implements source.Backlogged for followed files. The backlog consists of the bytes that each file has at
// the first scan after MarkBacklog that classifies every file. It includes an unterminated last line and files that
// can only be read whole, so a drain waits until those are complete or have stopped changing.

// A backlogState records when MarkBacklog was called and whether the backlog's size is known.
type backlogState struct {
	markedAt  model.Timestamp // wall-clock time
	sizeKnown bool            // every tracked file's backlogEnd is set
}

func (f *fileFollower) markBacklog() {
	f.backlog, f.nextScan = backlogState{markedAt: f.now.Add(-f.clockLead)}, model.MinTimestamp
}

func (f *fileFollower) isBacklogRead() bool {
	if !f.backlog.sizeKnown {
		if f.nextScan == model.MinTimestamp || f.decidedUpTo.wall < f.backlog.markedAt {
			return false
		}
		f.backlog.sizeKnown = true
		for _, e := range f.Files {
			e.backlogEnd = e.Size
		}
	}
	return !slices.ContainsFunc(f.Files, func(e *trackedFile) bool {
		return e.backlogEnd > 0 && !e.Done && (e.Offset < e.backlogEnd || e.isCompressed() || f.files.Options.Rows)
	})
}
