package filesource

import (
	"cmp"
	"hash/crc32"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/io/compression"
)

// A tracked file counts as lost if a directory scan does not find it. A rotated copy is another file with the lost
// file's content: a compressed archive, or a copy that log rotation made before truncating the original. Reading
// resumes in the rotated copy at the same offset.

// findRotatedCopies finds the files that now hold the content of tracked files that the scan did not find. It returns
// the tracked files for which there is no copy, grouped by pathStem.
func (l *directoryScan) findRotatedCopies(lost []*trackedFile) map[string][]*trackedFile {
	byHead := map[int]map[uint32][]*trackedFile{} // by head length, then checksum
	stems := map[string][]*trackedFile{}
	for _, e := range lost {
		n := e.Mark.headLength()
		if s := l.byID[string(e.ID)]; n == 0 || s != nil && s.failed {
			continue
		}
		if byHead[n] == nil {
			byHead[n] = map[uint32][]*trackedFile{}
		}
		byHead[n][e.Mark.Head] = append(byHead[n][e.Mark.Head], e)
		stems[pathStem(string(e.Path))] = append(stems[pathStem(string(e.Path))], e)
	}
	lengths := slices.Sorted(maps.Keys(byHead))
	found := map[*trackedFile]bool{}
	// Prefer a copy over the new file at the old path, which may start with the same header.
	for _, samePath := range []bool{false, true} {
		for _, s := range l.scannedFiles {
			if len(lengths) == 0 || s.tracked != nil || s.Modified < l.Forgotten || !s.matchesPattern && stems[pathStem(s.Path)] == nil || !l.ensureFormatDetected(s) {
				continue
			}
			for _, e := range trackedFilesWithPrefix(s.head, lengths, byHead) {
				if !found[e] && samePath == (s.Path == string(e.Path)) && l.canBeRotatedCopy(e, s) && l.resumeInRotatedCopy(e, s) {
					found[e] = true
					break
				}
			}
		}
	}
	for key, entries := range stems {
		stems[key] = slices.DeleteFunc(entries, func(e *trackedFile) bool { return found[e] })
	}
	return stems
}

// trackedFilesWithPrefix returns the tracked files whose content starts like head, longest matching prefix first.
func trackedFilesWithPrefix(head []byte, lengths []int, byHead map[int]map[uint32][]*trackedFile) (entries []*trackedFile) {
	sum, from := uint32(0), 0
	for _, n := range lengths {
		if n > len(head) {
			break
		}
		sum, from = crc32.Update(sum, castagnoli, head[from:n]), n
		entries = append(entries, byHead[n][sum]...)
	}
	slices.Reverse(entries)
	return entries
}

// canBeRotatedCopy reports whether the name and modification time of s allow it to be a rotated copy of tracked file e.
// Small files can have equal content by chance, so if e is small, the two names must also be related.
func (l *directoryScan) canBeRotatedCopy(e *trackedFile, s *scannedFile) bool {
	if s.Path == string(e.Path) {
		return true
	}
	created := s.Modified
	if s.format != compression.None && !e.isCompressed() { // logrotate gives an archive the log's modification time, which may predate the copy
		created = max(created, cmp.Or(s.Born, s.Placed))
	}
	if created/1e9 < e.Modified/1e9 { // some compressors keep whole seconds only
		return false
	}
	return e.Mark.Bytes >= checksumSampleBytes || l.haveRelatedNames(e, s) && (s.format != compression.None || l.wasRotated(e, s) || !l.appearedAfterFileWentMissing(e, s))
}

// wasRotated reports whether file names indicate that tracked file e was rotated rather than deleted. That is the case
// if a new file exists at e's path, or if the name of s is e's name plus a number or date. Either sign is enough,
// because a mirroring tool such as rsync delivers rotated files in any order.
func (l *directoryScan) wasRotated(e *trackedFile, s *scannedFile) bool {
	return l.byPath[string(e.Path)] != nil || slices.Contains(rotationBasePaths(s.Path), e.originalPath())
}

// appearedAfterFileWentMissing reports whether s first appeared after two scans had failed to find tracked file e. Log
// rotation creates the copy before it removes the original, so such a file is unlikely to be a copy of e. One scan is
// not enough, because it may have listed the directory just before the copy was created.
func (l *directoryScan) appearedAfterFileWentMissing(e *trackedFile, s *scannedFile) bool {
	untracked, known := l.untracked[s.ID]
	return e.missedScans >= 2 && (!known || untracked.firstSeen > e.secondMissedAt)
}

// haveRelatedNames reports whether log rotation could derive the name of s from the name of tracked file e.
func (l *directoryScan) haveRelatedNames(e *trackedFile, s *scannedFile) bool {
	path := string(e.Path)
	if trimCompressionSuffix(s.Path) == trimCompressionSuffix(path) {
		return true
	}
	from := possibleOriginalPaths(s.Path)
	if slices.Contains(from, path) || slices.Contains(from, e.originalPath()) {
		return true
	}
	// The names are related if s is an archive of e in any directory, as with app.log and old/app-7.log.gz, or a copy of
	// e in another directory, as with app.log and old/app.log.1.
	if s.format != compression.None && !e.isCompressed() && filepath.Base(pathStem(s.Path)) == filepath.Base(pathStem(path)) ||
		slices.Contains(rotationBasePaths(filepath.Base(s.Path)), filepath.Base(path)) {
		return true
	}
	// Two generations of one log: app.1.log and app.2.log, or app.log.1 and app.log.2.gz.
	for _, a := range rotationSchemesOf(s.Path) {
		if l.activeLogPaths[a.activeLogPath] && slices.Contains(rotationSchemesOf(path), a) {
			return true
		}
	}
	a, b := rotationBasePaths(s.Path), rotationBasePaths(path)
	return len(a) > 0 && len(b) > 0 && a[0] == b[0] && (l.activeLogPaths[a[0]] || s.format != e.Format)
}

func (l *directoryScan) resumeInRotatedCopy(e *trackedFile, s *scannedFile) bool {
	oldPath, level := string(e.Path), slog.LevelInfo
	// Warn about a small file if the file names show no sign of rotation, because log rotation does not make an identical
	// copy of a file and then delete the original.
	suspicious := e.Mark.Bytes < checksumSampleBytes && !l.wasRotated(e, s) && (e.missedScans >= 2 || s.format == compression.None && l.byPath[oldPath] == nil)
	if !l.haveRelatedNames(e, s) || suspicious { // s may be an unrelated file with the same lines
		level = slog.LevelWarn
	}
	replacedInPlace := s.Path == oldPath && s.Size == e.Size && e.Offset > 0 && !e.Aside
	original := l.byID[string(e.ID)]
	if !l.linkIfSameContent(e, s) {
		return false
	}
	if original != nil && original != s && original.Path == oldPath {
		l.warn(warncode.FileRewritten, "", "a file was rotated by copying and truncating, which loses any line that is written between the two steps",
			"file", oldPath, "to do", "rotate by renaming")
	}
	if replacedInPlace {
		l.log.Info("a file was replaced by one with the same content; it is not read again", "file", oldPath)
	} else if s.Path != oldPath {
		l.log.Log(l.ctx, level, "a file has the content of a missing file; resuming at that file's offset", "file", s.Path, "was", oldPath)
	}
	return true
}

// truncatedCopyOf searches the tracked files that the scan did not find. It returns the file of which s appears to be
// an incomplete copy, or nil.
func (l *directoryScan) truncatedCopyOf(s *scannedFile, lost []*trackedFile) *trackedFile {
	for _, e := range lost {
		switch {
		case l.foundTrackedFile(e):
		case l.isSmallTruncatedCopy(e, s):
			return e
		case len(s.writtenPrefix()) < checksumSampleBytes || e.Mark.Bytes <= checksumSampleBytes || !e.Mark.matchesHead(s.head):
		case s.format != compression.None:
			// If a log begins with NULs, all its rotated files have the same first bytes, so compare the full fingerprint.
			var m fingerprint
			if !l.withContent(s, func(c fileContent) (err error) { m, err = c.fingerprintPrefix(e.Mark.Bytes); return err }) || m.Bytes < e.Mark.Bytes || m == e.Mark {
				return e
			}
		case s.sizeWithoutTrailingNULs < e.Mark.Bytes:
			return e
		}
	}
	return nil
}

// isSmallTruncatedCopy reports whether s is an incomplete copy of e that is too short to compare with e's fingerprint.
// Another generation of the log may begin alike, so s must also be dated like the last write to e.
func (l *directoryScan) isSmallTruncatedCopy(e *trackedFile, s *scannedFile) bool {
	head := s.writtenPrefix()
	if len(head) == 0 || len(head) >= e.Mark.headLength() || len(e.Start) == 0 || !e.Start.mayMatch(head) {
		return false
	}
	return l.activeLogOf(s.Path) == string(e.Path) && time.Duration(s.Modified-e.Modified).Abs() <= time.Second
}

// trackedFileBeingRewritten searches the tracked files that the scan did not find. It returns the file that s may be in
// the middle of rewriting at the same path, or nil. It applies only while s is too short to compare with that file's
// fingerprint.
func (l *directoryScan) trackedFileBeingRewritten(s *scannedFile, lost []*trackedFile) *trackedFile {
	for _, e := range lost {
		if !l.foundTrackedFile(e) && s.Path == string(e.Path) && len(s.writtenPrefix()) < e.Mark.headLength() && e.Start.mayMatch(s.writtenPrefix()) {
			return e
		}
	}
	return nil
}

// deferClassification postpones until a later scan the decision whether s is new, renamed or copied. If s has the same
// path as tracked file e, then e remains tracked until s is completely written.
func (l *directoryScan) deferClassification(e *trackedFile, s *scannedFile) {
	if l.markUnclassified(s.ID); s.Path == string(e.Path) {
		e.awaited = l.now
	}
}

// resumeInTruncatedCopy resumes reading tracked file e from s, a copy that lacks e's last lines. Such a copy results if
// lines are appended after log rotation copies the file but before it truncates the original.
func (l *directoryScan) resumeInTruncatedCopy(e *trackedFile, s *scannedFile) {
	l.withContent(s, func(c fileContent) error {
		m, err := c.fingerprintPrefix(e.Mark.Bytes)
		if err != nil {
			return err
		}
		l.warn(warncode.FileRewritten, s.ID, "a file is a truncated copy of a missing file; treating them as the same file, so unread lines absent from the copy are lost", "file", s.Path, "was", string(e.Path), "lines read", e.Line)
		e.Mark, e.Offset = m, min(e.Offset, m.Bytes)
		if e.Digest.Bytes > m.Bytes {
			e.Digest = digest{} // reading computes it again
		}
		return l.linkToTrackedFile(e, s, c)
	})
}
