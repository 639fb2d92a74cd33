package filesource

import (
	"bytes"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/internal/stored"
)

// Log rotation writes a copy or an archive before it deletes or truncates the original. While both files exist, the
// copy must not be read as a new file, because reading will later resume in the copy at the original's offset
// (rotation.go).

const (
	// maxCopyCandidates limits the files that a new file is compared with to determine whether it is a copy. The limit applies
	// to each map lookup in a copySourceIndex.
	maxCopyCandidates = 32
	// maxComparedBytes bounds how much of an archive each scan decompresses to compare it.
	maxComparedBytes = 1 << 20
)

// A copySourceIndex indexes the files that a new file may be a copy of, oldest first.
type copySourceIndex struct {
	byHeadChecksum        map[uint32][]*scannedFile // by the checksum of the first bytes
	byName                map[string][]*scannedFile // by base name
	byStem                map[string][]*scannedFile
	newByHeadChecksum     map[uint32][]*scannedFile // new uncompressed files, by head checksum
	missingByHeadChecksum map[uint32][]*trackedFile // tracked files that the scan did not find, by head checksum
	movedDuringScan       []*trackedFile            // tracked files that moved or vanished between the listing and the opening
}

func (l *directoryScan) indexCopySources() {
	isNew := func(s *scannedFile) bool { return s.tracked == nil && s.Size > 0 && l.shouldRead(s) }
	if l.store.isRemote() || !slices.ContainsFunc(l.scannedFiles, isNew) {
		return
	}
	o := copySourceIndex{
		byHeadChecksum: map[uint32][]*scannedFile{}, byName: map[string][]*scannedFile{}, byStem: map[string][]*scannedFile{},
		newByHeadChecksum: map[uint32][]*scannedFile{}, missingByHeadChecksum: map[uint32][]*trackedFile{},
	}
	for _, s := range l.scannedFiles {
		if e := s.tracked; e != nil {
			name, stem := filepath.Base(s.Path), pathStem(s.Path)
			o.byHeadChecksum[e.Mark.Head] = append(o.byHeadChecksum[e.Mark.Head], s)
			o.byName[name], o.byStem[stem] = append(o.byName[name], s), append(o.byStem[stem], s)
		} else if isNew(s) && l.ensureFormatDetected(s) && s.format == compression.None {
			sum := checksum(s.head)
			o.newByHeadChecksum[sum] = append(o.newByHeadChecksum[sum], s)
		}
	}
	for _, e := range l.Files {
		if l.foundTrackedFile(e) || l.accessDenied[e] {
			continue
		}
		o.missingByHeadChecksum[e.Mark.Head] = append(o.missingByHeadChecksum[e.Mark.Head], e)
		if _, unclassified := l.newUnclassifiedFiles[string(e.ID)]; unclassified && e.Mark.Bytes > 0 {
			o.movedDuringScan = append(o.movedDuringScan, e)
		}
	}
	l.copySources = o
}

// candidateCopySources returns the files that s may be a copy of. Small files can have equal content by chance, so a
// small file is a candidate only if log rotation could derive the name of s from its name.
func (l *directoryScan) candidateCopySources(s *scannedFile) (found []*scannedFile) {
	for _, path := range possibleOriginalPaths(s.Path) {
		if o := l.byPath[path]; o != nil && o != s && (o.tracked != nil || o.matchesPattern) {
			found = append(found, o)
		}
	}
	newest := func(files []*scannedFile) []*scannedFile { return files[max(0, len(files)-maxCopyCandidates):] }
	index, sum := l.copySources, checksum(s.head)
	candidates := slices.Concat(newest(index.byHeadChecksum[sum]), newest(index.byStem[pathStem(s.Path)]))
	for _, name := range rotationBasePaths(filepath.Base(s.Path)) {
		candidates = append(candidates, newest(index.byName[name])...)
	}
	if s.format != compression.None {
		candidates = append(candidates, newest(index.newByHeadChecksum[sum])...)
	}
	prefixChecksums := prefixChecksumsOf(s.writtenPrefix())
	for _, o := range candidates {
		e := o.tracked
		if e == nil {
			e = &trackedFile{Path: stored.Path(o.Path), Mark: fingerprint{Bytes: o.Size, Head: sum}}
		}
		large := len(s.writtenPrefix()) == checksumSampleBytes && e.Mark.Head == sum
		if (large || (bytes.HasPrefix(e.Start, prefixChecksums) || e.Mark.matchesHead(s.head)) && l.haveRelatedNames(e, s)) && !slices.Contains(found, o) {
			found = append(found, o)
		}
	}
	return found
}

// mayBeUnfinishedArchive reports whether s is an unfinished archive that begins like a known file, but is too short to compare.
func (l *directoryScan) mayBeUnfinishedArchive(s *scannedFile) bool {
	return s.headTruncated && slices.ContainsFunc(l.Files, func(e *trackedFile) bool { return !e.isCompressed() && e.Start.mayMatch(s.head) })
}

// findCopySource returns the file that s appears to be a copy of, or nil. The copy may be shorter than the original if
// copying is unfinished, or longer if the original is itself an outdated mirror of a log.
func (l *directoryScan) findCopySource(s *scannedFile) (original *scannedFile, conclusive bool) {
	if slices.ContainsFunc(l.copySources.movedDuringScan, func(e *trackedFile) bool { return e.Start.mayMatch(s.writtenPrefix()) }) {
		return nil, false
	}
	for _, o := range l.candidateCopySources(s) {
		if !l.ensureFormatDetected(o) && !l.hasUnclassifiedFiles() { // permission to open the candidate was denied
			continue
		}
		n := min(len(o.writtenPrefix()), len(s.writtenPrefix()))
		copied := n > 0 && bytes.Equal(o.head[:n], s.head[:n])
		var shared fingerprint
		if copied && n == checksumSampleBytes {
			if !l.withContent(s, func(c fileContent) (err error) { shared, err = c.fingerprintPrefix(comparedLength(o, s)); return err }) {
				return nil, false
			}
		}
		if !l.withContent(o, func(c fileContent) (err error) {
			if shared.Bytes > 0 {
				if copied, err = c.matchesFingerprint(shared); err != nil {
					return err
				}
			}
			return o.checkNotTruncated(c)
		}) {
			return nil, false
		}
		if copied {
			return o, true
		}
	}
	return nil, true
}

// acceptsCopy reports whether s may be read although it begins like another file that still exists. Otherwise it fails the scan.
func (l *directoryScan) acceptsCopy(s, original *scannedFile) bool {
	if l.options.Reread {
		l.log.Info("a file begins like another existing file; reading both", "file", s.Path, "like", original.Path)
		return true
	}
	l.markUnclassified(s.ID)
	l.err = changedErrorf("%s begins like %s, so reading it could repeat rows; if it is a copy, move it out of the pattern; "+
		"if its rows are new, or repeated rows are harmless, set %s", s.Path, original.Path, l.files.language().Pick("Follow.Reread", "reread"))
	return false
}

// comparedLength returns the offset up to which a possible copy, s, is compared with its possible original, o.
func comparedLength(o, s *scannedFile) int64 {
	n := o.sizeWithoutTrailingNULs
	if o.format != compression.None {
		if n = checksumSampleBytes; o.tracked != nil {
			n = max(n, o.tracked.Mark.Bytes)
		}
	}
	if s.format == compression.None {
		n = min(n, s.sizeWithoutTrailingNULs)
	}
	// maxComparedBytes does not apply if the file starts with NULs. All rotated files of such a log start with NULs, so
	// comparing only a prefix would not distinguish them, and NULs decompress quickly.
	if (o.format != compression.None || s.format != compression.None) && !hasLeadingNULs(s.head) {
		n = min(n, maxComparedBytes)
	}
	return n
}

// checkNotTruncated returns errChangedSinceScan if the file was truncated after the scan examined it.
func (s *scannedFile) checkNotTruncated(c fileContent) error {
	head, err := c.readHead()
	unchanged := bytes.HasPrefix(head, s.head)
	if unchanged && err == nil && s.tracked != nil && s.format == compression.None {
		unchanged, err = c.matchesFingerprint(s.tracked.Mark)
	}
	if err == nil && !unchanged {
		return errChangedSinceScan
	}
	return err
}
