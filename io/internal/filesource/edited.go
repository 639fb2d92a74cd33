package filesource

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/warncode"
)

// Content does not show whether the replacement of a file has corrected rows or new ones: a correction may change every
// row, and new rows may equal old ones. Reading corrected rows would repeat them, and skipping new rows would lose them.
// Other content at the path of a file that has been read therefore fails the job, unless the file was rotated.

// backupSuffixes are added to a file's name by editors that keep its previous version, which looks like a rotation.
var backupSuffixes = []string{"~", ".bak", ".orig"}

// previousVersionOf returns the tracked file that s has replaced after rows were emitted from it, or nil. The argument
// lost holds tracked files that the scan did not find.
func (l *directoryScan) previousVersionOf(s *scannedFile, lost []*trackedFile) *trackedFile {
	var versions []*trackedFile
	for _, e := range lost {
		if !l.foundTrackedFile(e) && string(e.Path) == s.Path && !l.wasRotatedAway(e, s) {
			versions = append(versions, e)
		}
	}
	for _, suffix := range backupSuffixes {
		if backup := l.byPath[s.Path+suffix]; backup != nil && backup.tracked != nil && string(backup.tracked.Origin) == s.Path {
			versions = append(versions, backup.tracked)
		}
	}
	for _, e := range versions {
		if e.Offset > 0 || e.Line > 0 {
			return e
		}
	}
	return nil
}

// wasRotatedAway reports whether rotation explains that s has the path of e, although no file has all of e's content.
func (l *directoryScan) wasRotatedAway(e *trackedFile, s *scannedFile) bool {
	// Rotation reuses the names of archives, but for content that begins differently.
	if l.activeLogOf(s.Path) != "" {
		return !e.Mark.matchesHead(s.head) || hasLeadingNULs(s.head)
	}

	// An archive that follows e shows that rotation has since deleted e, or has copied e without its last lines.
	discoveredLater := l.Files[slices.Index(l.Files, e)+1:]
	return slices.ContainsFunc(l.scannedFiles, func(archive *scannedFile) bool {
		if pathStem(archive.Path) != pathStem(s.Path) || l.activeLogOf(archive.Path) != s.Path {
			return false
		}
		if archive.tracked != nil {
			return archive.Modified > e.Modified && slices.Contains(discoveredLater, archive.tracked)
		}
		return archive.Modified > e.Modified || l.truncatedCopyOf(archive, []*trackedFile{e}) != nil
	})
}

// isSuperseded reports whether s has the path of e, but Follow.Reread has since read another version from that path. If
// that edit is undone, the rows of e must be read again too.
func (l *directoryScan) isSuperseded(e *trackedFile, s *scannedFile) bool {
	if !l.options.Reread || e.missedScans == 0 || s.Path != string(e.Path) {
		return false
	}
	discoveredLater := l.Files[slices.Index(l.Files, e)+1:]
	return slices.ContainsFunc(discoveredLater, func(other *trackedFile) bool { return other.Path == e.Path })
}

// holdIfRewritten reports whether s must not be read, because it has replaced a tracked file. It also fails the scan.
// On a local disk it first waits for Follow.Settle, because a rotated copy may still appear, which would make s a new file.
func (l *directoryScan) holdIfRewritten(s *scannedFile, lost []*trackedFile, seen untrackedFile) bool {
	e := l.previousVersionOf(s, lost)
	if e == nil || l.options.Reread {
		return false
	}
	l.deferClassification(e, s)

	restore := "restore its previous content"
	if string(e.Path) != s.Path {
		restore = fmt.Sprintf("rename %s back", e.Path)
	}
	option := l.files.language().Pick("Follow.Reread", "reread")
	err := changedErrorf("%s was rewritten after rows were read from it, and no rotated copy was found, so reading it could repeat them; "+
		"%s or remove it, and write further rows to a file with a new name; if it has only new rows, or repeated rows are harmless, set %s",
		s.Path, restore, option)

	// A mirroring tool may deliver a rotated copy shortly after the new log, which does not deserve a warning.
	switch waited := l.now.Sub(seen.firstSeen); {
	case l.store.isRemote() || waited >= l.options.Settle:
		l.err = err
	case waited >= l.options.Settle/2 || l.hasStoppedChanging(&seen.unchanged, s.Modified):
		l.warn(warncode.FileSuspended, e.describeProgress(), "a rewritten file is not read, and will fail the job", "error", err)
	}
	return true
}
