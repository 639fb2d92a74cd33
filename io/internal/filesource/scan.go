package filesource

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/internal/stored"
	"github.com/millrace/millrace/model"
)

// A directoryScan reconciles the ledger, which is the list of tracked files and their offsets, with the file system. It
// matches each tracked file to a listed file by trying, in order:
//
//  1. Same path, ID, size and modification time: the file is unchanged, and is not opened.
//  2. Same ID and fingerprint: the file has grown or was renamed.
//  3. Same fingerprint but another ID: the tracked file was compressed or copied (rotation.go).
//
// The remaining files are new, unless they are copies in progress (copies.go).
//
// Invariant: if a file changes between being listed and being opened, the scan does not decide whether the file is new,
// renamed or copied, and leaves that decision to the next scan.
type directoryScan struct {
	*fileFollower
	ctx                  context.Context
	byID                 map[string]*scannedFile
	byPath               map[string]*scannedFile
	scannedFiles         []*scannedFile
	symlinksByTarget     map[string]string       // the symbolic links that match the pattern, by their targets
	accessDenied         map[*trackedFile]bool   // tracked files that cannot be accessed, and so might still exist
	rotationSchemes      map[rotationScheme]bool // rotation naming schemes observed so far
	copySources          copySourceIndex
	newUnclassifiedFiles map[string]scanProgress // files that this scan could not classify
	err                  error                   // error from the file store
}

// A scannedFile is a file found by a scan.
type scannedFile struct {
	Info
	matchesPattern bool         // matches the pattern
	symlinkPath    string       // the symbolic link through which the file matches, if any
	tracked        *trackedFile // the tracked file that corresponds to this file, if any
	// Set once the file has been opened.
	opened, failed          bool
	format                  compression.Format
	head                    []byte // prefix of the decompressed content
	sizeWithoutTrailingNULs int64  // size without trailing NULs, if uncompressed
	headTruncated           bool   // the compressed data is truncated within the first checksumSampleBytes of content
	formatErr               error  // why the format is unreadable
}

// An untrackedFile is a file that the last scan found but did not add to the tracked files.
type untrackedFile struct {
	Info
	unchanged unchangedPeriod
	firstSeen model.Timestamp // time of the scan that first saw the file
}

func (f *fileFollower) scanFiles(ctx context.Context) error {
	l := &directoryScan{fileFollower: f, ctx: ctx, byID: map[string]*scannedFile{}, byPath: map[string]*scannedFile{}, newUnclassifiedFiles: map[string]scanProgress{}}
	l.symlinksByTarget, l.accessDenied, l.rotationSchemes = map[string]string{}, map[*trackedFile]bool{}, map[rotationScheme]bool{}
	f.lastScan, f.lastScanWallTime = f.now, f.now.Add(-f.processingTimeOffset)
	f.hasInaccessiblePath = false
	f.discardTimesAhead()
	if err := l.listFiles(); err != nil {
		return err
	}
	var lost []*trackedFile
	// Start with the tracked files that the previous scan found. Otherwise a tracked file that is already missing could
	// be matched to an existing file that belongs to another tracked file.
	for _, e := range slices.SortedStableFunc(slices.Values(f.Files), func(a, b *trackedFile) int { return min(a.missedScans, 1) - min(b.missedScans, 1) }) {
		if l.accessDenied[e] {
			e.missedScans = 0
		} else if s := l.byID[string(e.ID)]; s == nil || s.tracked != nil || !l.linkIfSameContent(e, s) {
			lost = append(lost, e)
		}
	}
	l.addNewFiles(l.findRotatedCopies(lost))
	if err := cmp.Or(l.err, ctx.Err()); err != nil {
		return err
	}
	l.warnOfRemovalDuringPause(lost)
	l.dropMissingFiles(lost)
	l.findSuccessors()
	f.Began, f.Looked = cmp.Or(f.Began, unixNanos(f.lastScanWallTime)), unixNanos(f.lastScanWallTime)
	f.nextScan = f.now.Add(max(f.options.Every, scanIntervalPerFile*time.Duration(len(l.scannedFiles))))
	f.unclassifiedFiles, f.earliestUnclassifiedProgress, f.lastScanProgress.wallTime = l.newUnclassifiedFiles, minScanProgress(l.newUnclassifiedFiles), f.lastScanWallTime
	f.rebuildQueue()
	return nil
}

// listFiles finds the files that match the pattern, and siblings that rotation may have created.
func (l *directoryScan) listFiles() error {
	found, err := l.listMatchingFiles()
	if err != nil {
		return err
	}
	if len(found) == 0 && l.Began == 0 && !l.files.Options.AllowNoFiles {
		l.log.Warn("no file matches the pattern yet; waiting for one")
	}
	names, paths := map[string]bool{}, map[string]bool{}
	dirs := map[string]bool{} // true if a tracked file in the directory is missing or changed
	for _, file := range found {
		l.addFile(file, true)
		l.byID[file.ID].symlinkPath = l.symlinksByTarget[file.Path]
		dir, _ := filepath.Split(file.Path)
		names[file.Path], dirs[dir] = true, false
	}
	for _, e := range l.Files {
		l.upgradePathID(e)
		dir, _ := filepath.Split(string(e.Path))
		s := l.byID[string(e.ID)]
		l.recordRotationScheme(e)
		names[e.originalPath()], paths[string(e.Path)] = true, true
		dirs[dir] = dirs[dir] || s == nil || !e.isUnchanged(s.Info)
	}
	l.activeLogPaths = names
	deniedDirs := map[string]bool{}
	for _, dir := range slices.Sorted(maps.Keys(dirs)) {
		siblings, err := l.store.listDir(l.ctx, dir, func(path string) bool {
			return l.byPath[path] == nil && (dirs[dir] || paths[path] || l.activeLogOf(path) != "")
		})
		if deniedDirs[dir] = errors.Is(err, fs.ErrPermission); err != nil && !deniedDirs[dir] { // a file may be readable in an unlistable directory
			return err
		}
		for _, file := range siblings {
			l.addFile(file, false)
		}
	}
	l.markAccessDenied(deniedDirs)
	slices.SortStableFunc(l.scannedFiles, func(a, b *scannedFile) int { return cmp.Compare(a.Modified, b.Modified) })
	return nil
}

// upgradePathID updates a tracked file restored from an older Windows checkpoint. Such checkpoints use the path as the
// file ID, and the path may have forward slashes. If the file is unchanged, upgradePathID assigns its real ID. A
// changed file is matched later by content, like a rotated copy.
func (l *directoryScan) upgradePathID(e *trackedFile) {
	if e.ID != e.Path || l.store.isRemote() || l.byID[string(e.ID)] != nil {
		return
	}
	for _, path := range []*stored.Path{&e.Path, &e.Origin, &e.Link} {
		*path = stored.Path(normalizeSeparators(string(*path)))
	}
	if file, err := l.store.stat(string(e.Path)); err == nil && file.Size == e.Size && file.Modified == e.Modified {
		e.ID = stored.Path(file.ID)
	}
}

// listMatchingFiles returns the files that match the pattern, with symbolic links replaced by their targets.
func (l *directoryScan) listMatchingFiles() ([]Info, error) {
	if l.store.isRemote() {
		return l.store.list(l.ctx, l.files.pattern(), true)
	}
	g := globber{toleratesRemovals: true}
	found, err := g.expand(l.files.pattern())
	for _, err := range g.accessErrors {
		l.hasInaccessiblePath = true
		l.warn(warncode.FileInaccessible, err.Error(), "an inaccessible path holds the watermark; its files are read when it becomes accessible", "error", err)
	}
	if guard, ok := l.store.(*tableRejectingStore); ok && err == nil {
		found, err = guard.rejectTableFiles(l.ctx, found, true)
	}
	return l.resolveLinks(found, g.symlinkTargets), err
}

// markAccessDenied finds the tracked files that are hidden by permissions. Dropping such a file from the ledger would
// duplicate its lines when access returns.
func (l *directoryScan) markAccessDenied(deniedDirs map[string]bool) {
	for _, e := range l.Files {
		if l.store.isRemote() || l.byID[string(e.ID)] != nil {
			continue
		}
		dir, _ := filepath.Split(string(e.Path))
		if file, err := l.store.stat(string(e.Path)); err == nil && file.ID == string(e.ID) {
			l.addFile(file, false)
		} else if errors.Is(err, fs.ErrPermission) || deniedDirs[dir] && l.byPath[string(e.Path)] == nil {
			l.accessDenied[e] = true
			l.hasInaccessiblePath = true
		}
	}
}

// addFile records a file, unless it is already known under another name.
func (l *directoryScan) addFile(file Info, matches bool) {
	s := l.byID[file.ID]
	if s == nil {
		s = &scannedFile{Info: file, matchesPattern: matches}
		l.byID[file.ID], l.scannedFiles = s, append(l.scannedFiles, s)
	}
	l.byPath[file.Path] = s
}

// withContent opens s and passes its content to the callback. It reports whether both the opening and the callback
// succeeded.
func (l *directoryScan) withContent(s *scannedFile, use func(fileContent) error) bool {
	if s.failed || l.err != nil || l.ctx.Err() != nil {
		return false
	}
	h, err := l.openWithID(s.Path, s.ID)
	if err == nil {
		defer h.Close()
		if err = s.readFormatAndFirstBytes(h, l.files.Options.Compression, l.store.isRemote()); err == nil {
			err = use(fileContent{h, s.Size, s.format})
		}
	}
	switch s.failed = err != nil; {
	case err == nil:
	case errors.Is(err, errChangedSinceScan):
		l.markUnclassified(s.ID)
	case errors.Is(err, fs.ErrPermission):
		if s.matchesPattern || l.isRotatedSinceStart(s) {
			l.hasInaccessiblePath = true
		}
		l.warn(warncode.FileInaccessible, s.ID, "cannot open a file; it will be read when it becomes accessible", "file", s.Path, "error", err)
	default:
		l.err = err
	}
	return !s.failed
}

// readFormatAndFirstBytes determines the compression format of s and reads its first bytes.
func (s *scannedFile) readFormatAndFirstBytes(h Handle, as compression.Format, complete bool) (err error) {
	if s.opened {
		return nil
	}
	s.format, s.sizeWithoutTrailingNULs = compression.None, s.Size
	if !complete { // measure before reading the head, so that the head is at least as recent as s.sizeWithoutTrailingNULs
		if s.sizeWithoutTrailingNULs, err = (fileContent{h, s.Size, s.format}).trailingNULsOffset(); err != nil {
			return err
		}
	}
	if s.head, err = (fileContent{h, s.Size, s.format}).readHead(); err != nil {
		return err
	}
	if int64(len(s.head)) < min(s.Size, checksumSampleBytes) {
		return errChangedSinceScan
	}
	s.opened = true
	if s.format, s.formatErr = detectCompression(s.Path, s.head, as); s.formatErr != nil {
		s.format, s.head = compression.None, nil
	} else if s.format != compression.None {
		var stop error
		s.head, _, stop, err = fileContent{h, s.Size, s.format}.decompress(checksumSampleBytes, checksumSampleBytes)
		s.headTruncated = len(s.head) < checksumSampleBytes && stop != io.EOF
	}
	return err
}

// writtenPrefix returns the file's first bytes, without trailing NULs that may not have been written yet.
func (s *scannedFile) writtenPrefix() []byte {
	if s.format != compression.None {
		return s.head
	}
	return s.head[:min(int64(len(s.head)), s.sizeWithoutTrailingNULs)]
}

func (l *directoryScan) ensureFormatDetected(s *scannedFile) bool {
	return s.opened && !s.failed || l.withContent(s, func(fileContent) error { return nil })
}

// linkIfSameContent matches the scanned file s to the tracked file e if s has e's content.
func (l *directoryScan) linkIfSameContent(e *trackedFile, s *scannedFile) bool {
	if e.isUnchanged(s.Info) && s.Path == string(e.Path) {
		s.tracked, e.missedScans = e, 0
		return true
	}
	l.withContent(s, func(c fileContent) (err error) {
		matches := e.Mark.matchesHead(s.head) && !l.isSuperseded(e, s)
		if matches && (s.format == compression.None || !e.isUnchanged(s.Info)) {
			matches, err = c.matchesFingerprint(e.Mark)
		}
		if matches && err == nil {
			matches, err = l.keepsReadContent(e, s, c)
		}
		if matches && err == nil {
			matches, err = l.keepsLastLine(e, s, c)
		}
		if matches && err == nil {
			return l.linkToTrackedFile(e, s, c)
		}
		return err
	})
	return s.tracked == e
}

// linkToTrackedFile records that the scanned file s is the tracked file e, and updates e's path, size and fingerprint.
func (l *directoryScan) linkToTrackedFile(e *trackedFile, s *scannedFile, c fileContent) error {
	if !e.isUnchanged(s.Info) {
		// The file may be truncated concurrently, so verify after computing the new fingerprint that the old fingerprint
		// still matches.
		m, nuls := e.Mark, int64(0)
		if s.format == compression.None && s.formatErr == nil {
			var err error
			end := max(s.sizeWithoutTrailingNULs, e.Mark.Bytes)
			if m, err = c.fingerprintPrefix(end); err != nil {
				return err
			}
			if matches, err := c.matchesFingerprint(e.Mark); err != nil || !matches || m.Bytes != end {
				return cmp.Or(err, errChangedSinceScan)
			}
			nuls = s.Size - end
		} else if n := int64(len(s.head)); m.Bytes < n {
			m = fingerprint{n, checksum(s.head), checksum(s.head)}
		}
		if e.quiet.started {
			e.quiet = unchangedPeriod{started: true, sawChange: s.ID == string(e.ID), since: l.now}
		}
		e.Start, e.NULs = prefixChecksumsOf(s.writtenPrefix()), nuls
		e.Mark, e.Format, e.Done, e.sampled = m, s.format, false, false
		// Compressed data is always read from the start, so wait until the file stops changing.
		e.waiting = e.waiting && s.format != compression.None
		e.drained = false
		e.stalled = false
	}
	if origin := e.originalPath(); origin != s.Path && e.Path != "" {
		e.Origin = stored.Path(origin)
	}
	e.Path, e.ID, e.Size, e.Modified = stored.Path(s.Path), stored.Path(s.ID), s.Size, s.Modified
	if s.matchesPattern {
		e.Link = stored.Path(s.symlinkPath)
	}
	s.tracked, e.missedScans = e, 0
	l.recordRotationScheme(e)
	return nil
}

// addNewFiles adds new files to the ledger. The argument lost holds the tracked files that were not found, by path stem.
func (l *directoryScan) addNewFiles(lost map[string][]*trackedFile) {
	before := l.untracked
	l.untracked = map[string]untrackedFile{}
	l.followRetargetedLinks()
	l.indexCopySources()
	for _, s := range l.scannedFiles {
		if s.tracked != nil || s.Size == 0 || !l.shouldRead(s) {
			continue
		}
		untracked, known := before[s.ID]
		if !known {
			untracked.firstSeen = l.now
		}
		if !known || untracked.Size != s.Size || untracked.Modified != s.Modified {
			untracked = untrackedFile{s.Info, unchangedPeriod{started: true, sawChange: known, since: l.now}, untracked.firstSeen}
		}
		if !l.ensureFormatDetected(s) {
			continue
		}
		if !l.isNewFile(s, lost, untracked) {
			l.untracked[s.ID] = untracked
			continue
		}
		progress := l.progressBeforeUnclassified(s.ID)
		e := &trackedFile{Latest: model.MinTimestamp, before: &progress}
		if !s.matchesPattern {
			log := l.activeLogOf(s.Path)
			e.Origin, e.Link = stored.Path(log), stored.Path(l.symlinksByTarget[log])
		}
		if !l.withContent(s, func(c fileContent) error { return l.linkToTrackedFile(e, s, c) }) {
			continue
		}
		e.quiet, l.Files = untracked.unchanged, append(l.Files, e)
		if !s.matchesPattern {
			l.log.Info("a file was rotated before it was discovered; reading it under its new name", "file", s.Path)
		}
		if s.Born != 0 && s.Born < l.Forgotten {
			l.warn(warncode.FileRewritten, s.ID, "an old file was modified; if it was read and then forgotten, its lines will be duplicated; raise Follow.Forget", "file", s.Path)
		}
	}
}

// shouldRead reports whether a file that is not yet tracked should be read.
func (l *directoryScan) shouldRead(s *scannedFile) bool {
	if l.Forgotten != 0 && s.Modified < l.Forgotten {
		if s.matchesPattern && s.Placed >= l.Looked {
			l.warn(warncode.FileTooOld, s.ID, "skipping a new or renamed file that is older than Follow.Forget", "file", s.Path)
		}
		return false
	}
	return s.matchesPattern || l.isRotatedSinceStart(s)
}

// isRotatedSinceStart reports whether s is named like a rotated log, and was written after the first scan.
func (l *directoryScan) isRotatedSinceStart(s *scannedFile) bool {
	return l.Began != 0 && s.Modified > l.Began && l.activeLogOf(s.Path) != ""
}

// isNewFile reports whether s should now be read from the beginning.
func (l *directoryScan) isNewFile(s *scannedFile, lostByStem map[string][]*trackedFile, seen untrackedFile) bool {
	unchanged := seen.unchanged
	settled, lost := l.hasStoppedChanging(&unchanged, s.Modified), lostByStem[pathStem(s.Path)]
	// Frequent log rotation may delete an archive before Follow.Settle has elapsed. An archive whose name fits a known
	// rotation scheme is therefore read as soon as a scan finds it unchanged.
	expected := s.matchesPattern || unchanged.since < l.now && l.matchesKnownRotationScheme(s.Path)
	if !settled && (len(s.writtenPrefix()) == 0 || !expected || l.mayBeUnfinishedArchive(s)) {
		// A changing file that does not match the pattern may be an unrelated log, which must not hold back the watermark.
		if s.matchesPattern || !unchanged.sawChange {
			l.markUnclassified(s.ID)
		}
		return false
	}
	watched := l.now.Sub(unchanged.since) >= l.options.Settle // ignore the modification time, which a copy may inherit
	if len(s.head) == 0 {
		return s.matchesPattern // reading the file will report the error
	}
	if s.format != compression.None { // an archive may have any name and directory
		lost = slices.Concat(lost, l.copySources.missingByHeadChecksum[checksum(s.head)])
	}
	if e := l.truncatedCopyOf(s, lost); e != nil && (!watched || s.Path != string(e.Path)) {
		if l.deferClassification(e, s); watched {
			l.resumeInTruncatedCopy(e, s)
		}
		return false
	}
	if e := l.trackedFileBeingRewritten(s, lost); e != nil && !watched && !l.store.isRemote() {
		l.deferClassification(e, s)
		return false
	}
	if l.holdIfRewritten(s, lost, seen) {
		return false
	}
	original, conclusive := l.findCopySource(s)
	switch {
	case !conclusive, original != nil && !watched:
		l.markUnclassified(s.ID)
		return false
	case original != nil && s.matchesPattern:
		return l.acceptsCopy(s, original)
	}
	return original == nil
}

func (l *directoryScan) foundTrackedFile(e *trackedFile) bool {
	s := l.byID[string(e.ID)]
	return s != nil && s.tracked == e
}

// dropMissingFiles removes missing and expired files from the ledger. A missing file is kept for a while, because a
// listing may miss a file that is being renamed.
func (l *directoryScan) dropMissingFiles(lost []*trackedFile) {
	for _, e := range lost {
		if l.foundTrackedFile(e) {
			continue
		}
		switch e.missedScans++; e.missedScans {
		case 2:
			e.secondMissedAt = l.now
		case 1:
			e.firstMissedAt = l.now
			if !e.Done || !l.hasStoppedChanging(&e.quiet, e.Modified) {
				l.markUnclassified(string(e.ID)) // the file may have grown before it disappeared
			}
		}
	}
	// The files in an inaccessible directory must not become too old before they are listed.
	safeTime := min(l.lastScanWallTime, minScanProgress(l.newUnclassifiedFiles).wallTime)
	if l.options.Forget > 0 && safeTime > model.MinTimestamp && !l.hasInaccessiblePath {
		l.Forgotten = max(l.Forgotten, unixNanos(safeTime.Add(-l.options.Forget)))
	}
	l.Files = slices.DeleteFunc(l.Files, func(e *trackedFile) bool {
		if e.missedScans < 3 || l.now.Sub(e.firstMissedAt) < l.options.Settle {
			isForgotten := e.Done && l.Forgotten != 0 && e.Modified < l.Forgotten
			if isForgotten && e.Aside {
				l.warnOfUnrepairedFile(e, "is older than Follow.Forget")
			}
			return isForgotten
		}
		s := l.byID[string(e.ID)]
		if s != nil && s.failed || e.awaited == l.now {
			return false
		}
		switch path := string(e.Path); {
		case e.Aside && l.byPath[path] == nil:
			l.warnOfUnrepairedFile(e, "was removed")
		case !e.Done && e.Offset < max(e.Size, e.Mark.Bytes), !e.Done && e.Format != compression.None:
			l.warn(warncode.FileRemoved, e.describeProgress(), "a file was removed or truncated before it was read to its end; the rest is lost", "file", path, "lines read", e.Line, "bytes read", e.Offset, "size", e.Size)
		case l.byPath[path] != nil && e.originalPath() == path && e.Mark.Bytes > 0:
			l.warn(warncode.FileRewritten, e.describeProgress(), "a file was truncated or replaced, and no copy of it was found; any lines written since the last scan are lost, and its new content is read from the beginning", "file", path, "lines read", e.Line)
		}
		return true
	})
}
