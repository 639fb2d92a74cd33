package filesource

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/warncode"
)

// New content at the path of a tracked file is either a new file, as after the truncation of a log, or an edited version
// of the tracked file. Reading an edited version would repeat rows, and skipping it would lose its corrections, so the
// job fails. The two cases are distinguished by a sample of the file's first rows.

const (
	// sampledRows is the size of a rowSample. Each row adds about five bytes per file to a checkpoint.
	sampledRows      = 8
	rowChecksumBytes = 4
)

// backupSuffixes are added to a file's name by editors that keep its previous version, which looks like a rotation.
var backupSuffixes = []string{"~", ".bak", ".orig"}

// A rowSample holds the checksums of the first distinct lines after a file's header.
type rowSample []byte

func (r rowSample) len() int { return len(r) / rowChecksumBytes }

func (r rowSample) contains(sum []byte) bool {
	for other := range slices.Chunk(r, rowChecksumBytes) {
		if bytes.Equal(other, sum) {
			return true
		}
	}
	return false
}

// countShared returns the number of rows that both samples have.
func (r rowSample) countShared(other rowSample) (n int) {
	for sum := range slices.Chunk(r, rowChecksumBytes) {
		if other.contains(sum) {
			n++
		}
	}
	return n
}

// sampleRows returns the sample of up to limit complete lines among the first bytes of s.
func (l *directoryScan) sampleRows(s *scannedFile, limit int) (sample rowSample) {
	if l.files.Options.Rows {
		return nil
	}
	number := 0
	for line := range bytes.Lines(s.writtenPrefix()) {
		if sample.len() == limit || !bytes.HasSuffix(line, []byte("\n")) {
			break
		}
		number++

		// An editor may change line endings, the byte order mark and quoting. Lines with only brackets occur in any
		// indented JSON file.
		line = bytes.Trim(line, "\ufeff\x00\r\n\t ,[]{}")
		line = bytes.ReplaceAll(line, []byte(`"`), nil)
		sum := binary.BigEndian.AppendUint32(nil, checksum(line))
		if number > l.files.Options.HeaderLines && len(line) > 0 && !sample.contains(sum) {
			sample = append(sample, sum...)
		}
	}
	return sample
}

// previousVersionsOf returns the tracked files that had the path of s, and from which rows have been emitted. The argument
// lost holds tracked files that the scan did not find.
func (l *directoryScan) previousVersionsOf(s *scannedFile, lost []*trackedFile) (versions []*trackedFile) {
	for _, e := range lost {
		if !l.foundTrackedFile(e) && string(e.Path) == s.Path {
			versions = append(versions, e)
		}
	}
	for _, suffix := range backupSuffixes {
		if backup := l.byPath[s.Path+suffix]; backup != nil && backup.tracked != nil && string(backup.tracked.Origin) == s.Path {
			versions = append(versions, backup.tracked)
		}
	}
	return slices.DeleteFunc(versions, func(e *trackedFile) bool { return e.Offset == 0 && e.Line == 0 })
}

// isEditedVersion reports whether s would repeat rows of tracked file e.
func (l *directoryScan) isEditedVersion(e *trackedFile, s *scannedFile) bool {
	if e.Mark.Bytes >= checksumSampleBytes && e.Mark.matchesHead(s.head) && e.Rows.len() == 0 && !hasLeadingNULs(s.head) {
		return true // the rows are too long to sample, or the position was stored without a sample
	}

	// A corrected single row looks like a new one. A log is routinely replaced, but a table or document is not.
	isLog := !l.files.Options.Rows && l.files.Options.HeaderLines == 0 && !l.store.isRemote() && e.Line > 0
	if e.Rows.len() < 2 && !isLog {
		return true
	}

	// Inserted rows shift the others, so the replacement has a larger sample.
	rows := l.sampleRows(s, 8*sampledRows)
	shared := e.Rows.countShared(rows)
	return shared > 0 && 2*shared >= min(e.Rows.len(), rows.len())
}

// holdIfEdited reports whether s must not be read, because it is or may become an edited version of a tracked file. In
// the first case, the scan fails once Follow.Settle has passed.
func (l *directoryScan) holdIfEdited(s *scannedFile, lost []*trackedFile, seen untrackedFile) bool {
	if l.options.Reread {
		return false
	}
	for _, e := range l.previousVersionsOf(s, lost) {
		if l.isEditedVersion(e, s) {
			l.deferClassification(e, s)
			l.rejectEditedFile(e, s, seen)
			return true
		}

		// A file that is being saved may have only its header so far.
		lacksRows := len(s.writtenPrefix()) < checksumSampleBytes && l.sampleRows(s, 1).len() == 0
		if lacksRows && !l.hasStoppedChanging(&seen.unchanged, s.Modified) {
			l.deferClassification(e, s)
			return true
		}
	}
	return false
}

// rejectEditedFile fails the scan. On a local disk it first waits for Follow.Settle, because the rotated copy of e may
// still appear, which would make s a new file.
func (l *directoryScan) rejectEditedFile(e *trackedFile, s *scannedFile, seen untrackedFile) {
	restore := "restore its previous content"
	if string(e.Path) != s.Path {
		restore = fmt.Sprintf("rename %s back", e.Path)
	}
	option := l.files.language().Pick("Follow.Reread", "reread")
	err := changedErrorf("%s was rewritten after rows were read from it, and reading it again would repeat them; "+
		"%s or remove it, and write further rows to a file with a new name; to read all its rows again, set %s", s.Path, restore, option)
	if l.store.isRemote() || l.now.Sub(seen.firstSeen) >= l.options.Settle {
		l.err = err
		return
	}
	l.warn(warncode.FileSuspended, e.describeProgress(), "a rewritten file is not read, and will fail the job", "within", l.options.Settle, "error", err)
}
