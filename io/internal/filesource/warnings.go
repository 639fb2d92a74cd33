package filesource

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/warncode"
)

// This file warns of conditions under which rows can be lost or misread without an error.

// describeProgress identifies a file and its position, so that a warning about a later position is logged too.
func (e *trackedFile) describeProgress() string { return fmt.Sprint(e.ID, " ", e.Offset, " ", e.Mark) }

// warnOfUnrepairedFile reports a suspended file that is no longer tracked.
func (l *directoryScan) warnOfUnrepairedFile(e *trackedFile, reason string) {
	l.warn(warncode.FileRemoved, e.describeProgress(), "a suspended file "+reason+"; its unread lines are lost", "file", string(e.Path), "lines read", e.Line)
}

// Buffered returns the number of buffered bytes after the current record. It is small near the end of a file.
func (c *Cursor) Buffered() int { return c.end - c.pos }

// warnOfRemovalDuringPause warns if the newest file has disappeared during a long pause between scans. Retention removes
// the oldest files first, so no later data can be gone while that file exists.
func (l *directoryScan) warnOfRemovalDuringPause(lost []*trackedFile) {
	pause := time.Duration(unixNanos(l.lastScanWallTime) - l.Looked)
	if l.Looked == 0 || len(lost) == 0 || pause <= l.options.Settle+2*l.options.Every {
		return
	}
	newest := slices.MaxFunc(l.Files, func(a, b *trackedFile) int { return cmp.Compare(a.Modified, b.Modified) })
	if !slices.Contains(lost, newest) || l.foundTrackedFile(newest) || newest.missedScans > 0 {
		return
	}

	// dropMissingFiles reports unread and replaced files.
	if path := string(newest.Path); newest.Done && l.byPath[path] == nil {
		l.warn(warncode.FileRewritten, "", "the newest file was removed while the source was not scanning; any data that was written and removed in that time is lost",
			"file", path, "pause", pause.Round(time.Second), "to do", "retain files for longer than the job may be down")
	}
}
