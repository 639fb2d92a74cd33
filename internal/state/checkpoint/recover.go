package checkpoint

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// A SkippedCheckpoint is a corrupt checkpoint that is newer than the restored one.
type SkippedCheckpoint struct {
	ID   uint64
	Path string
	Err  error
}

// A storedCheckpoint is a checkpoint in the state directory.
type storedCheckpoint struct {
	id                uint64
	savepoint         string
	dir               string // name of the checkpoint's subdirectory in the checkpoints directory
	manifest          *Manifest
	manifestChecksum  string // checksum of the manifest
	corruption        error
	writtenOrRestored bool              // this Store wrote or restored the checkpoint
	committed         bool              // the checkpoint's sink output is recorded as committed
	tableIDs          map[string]uint64 // table identities; nil if unknown
	pinCount          int               // number of unreleased Pin calls, which prevent deletion
}

// size returns the total size of the checkpoint's files, or 0 if s is nil or has no readable manifest.
func (s *storedCheckpoint) size() (bytes int64) {
	if s == nil || s.manifest == nil {
		return 0
	}
	for _, f := range s.manifest.Files {
		bytes += f.Size
	}
	return bytes
}

var savepointName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,99}$`)

func checkpointDir(id uint64, savepoint string) string {
	if savepoint != "" {
		return fmt.Sprintf("%012d-%s", id, savepoint)
	}
	return fmt.Sprintf("%012d", id)
}

// listCheckpoints lists the checkpoints, newest first. Leftovers are checkpoints that were only partly written or removed.
func (d directory) listCheckpoints() (found []*storedCheckpoint, leftovers []string, err error) {
	names, err := d.fs.List(d.join(checkpointsDirName))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil, d.confirmAbsent(checkpointsDirName)
	}
	for _, n := range names {
		if isLeftoverName(n) {
			leftovers = append(leftovers, n)
			continue
		}
		if strings.HasPrefix(n, lastIDPrefix) {
			continue
		}
		number, savepoint, _ := strings.Cut(n, "-")
		id, parseErr := strconv.ParseUint(number, 10, 64)
		if parseErr != nil || checkpointDir(id, savepoint) != n {
			continue // not a checkpoint directory
		}
		found = append(found, &storedCheckpoint{id: id, savepoint: savepoint, dir: n})
	}
	slices.SortFunc(found, func(a, b *storedCheckpoint) int { return -compareCheckpoints(a, b) })
	slices.Sort(leftovers)
	return found, leftovers, err
}

func isLeftoverName(name string) bool {
	return strings.HasSuffix(name, tmpSuffix) || strings.HasSuffix(name, deletedSuffix)
}

func compareCheckpoints(a, b *storedCheckpoint) int {
	switch {
	case a.id < b.id:
		return -1
	case a.id > b.id:
		return 1
	}
	return strings.Compare(a.dir, b.dir)
}

// newestIntactCheckpoint returns the newest intact checkpoint, or nil if there are no checkpoints. It skips a
// checkpoint only if it is certainly corrupt, and not after an I/O error. The error may be transient, whereas restoring
// an older checkpoint would duplicate results permanently.
func (d directory) newestIntactCheckpoint(found []*storedCheckpoint, keyGroups int, log *slog.Logger) (*storedCheckpoint, []SkippedCheckpoint, error) {
	var skipped []SkippedCheckpoint
	for _, s := range found {
		err := d.verifyCheckpoint(s)
		if err == nil && s.manifest.KeyGroups != keyGroups {
			err := fmt.Errorf("%w: the state has %d key groups, but the job requests %d; use %[2]d for as long as the job has this state",
				ErrKeyGroupCountChanged, s.manifest.KeyGroups, keyGroups)
			return nil, skipped, err
		}
		if err == nil {
			return s, skipped, nil
		}
		var corruption corruptionError
		if !errors.As(err, &corruption) {
			return nil, skipped, fmt.Errorf("checkpoint %d: %w", s.id, err)
		}
		s.corruption = err
		skipped = append(skipped, SkippedCheckpoint{s.id, d.join(checkpointsDirName, s.dir), err})
		log.Warn("a checkpoint is corrupt or incomplete; trying the previous one", "checkpoint", s.id,
			"path", d.join(checkpointsDirName, s.dir), "reason", err)
	}
	if len(skipped) == 0 {
		return nil, nil, nil
	}
	var all []error
	for _, s := range skipped {
		all = append(all, fmt.Errorf("checkpoint %d: %w", s.ID, s.Err))
	}
	return nil, skipped, fmt.Errorf("%w; restore the directory from a backup, or specify another one to start from scratch:\n%w", ErrNoIntactCheckpoint, errors.Join(all...))
}

// FindFallbackCheckpoint finds the intact checkpoint to fall back to if the sink output of the checkpoint with the given ID is
// lost. It returns the fallback's ID and the paths of all newer checkpoints, or no paths if there is no fallback. It
// prefers the newest checkpoint whose sinks have committed, because later checkpoints may refer to the same lost
// output.
func (s *Store) FindFallbackCheckpoint(id uint64) (before uint64, newer []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, committed := range []bool{true, false} {
		newer = nil
		for _, c := range s.checkpoints {
			candidate := *c
			if c.id < id && c.committed == committed && c.corruption == nil && s.verifyCheckpoint(&candidate) == nil {
				return c.id, newer
			}
			if c.corruption == nil {
				newer = append(newer, s.join(checkpointsDirName, c.dir))
			}
		}
	}
	return 0, nil
}

// A corruptionError is a permanent fault of a checkpoint, as opposed to a transient I/O error.
type corruptionError struct{ error }

func (e corruptionError) Unwrap() error { return e.error }

func (d directory) verifyCheckpoint(s *storedCheckpoint) error {
	b, err := readFile(d.fs, d.join(checkpointsDirName, s.dir, manifestFileName))
	if errors.Is(err, os.ErrNotExist) {
		if err := d.confirmAbsent(checkpointsDirName, s.dir, manifestFileName); err != nil {
			return err
		}
		return corruptionError{fmt.Errorf("%s is missing", manifestFileName)}
	}
	if err != nil {
		return err
	}
	m, err := decodeManifest(b)
	if errors.Is(err, ErrUnsupportedOldVersion) {
		return err
	}
	if errors.Is(err, ErrNewerVersion) {
		return fmt.Errorf("%w; run the newer version", err)
	}
	if err != nil {
		return corruptionError{err}
	}
	if m.ID != s.id || m.Savepoint != s.savepoint {
		return corruptionError{fmt.Errorf("the manifest belongs to checkpoint %s", checkpointDir(m.ID, m.Savepoint))}
	}
	for _, f := range m.Files {
		if err := d.checkFile(f, checkpointsDirName, s.dir, f.Name); err != nil {
			return err
		}
	}
	if err := d.locatePreparedOutput(m, s.dir); err != nil {
		return err
	}
	s.manifest, s.manifestChecksum = m, storedChecksum(b)
	return nil
}

// checkFile verifies the file f. The names are the elements of the file's path, relative to d.
func (d directory) checkFile(f File, names ...string) error {
	path := d.join(names...)
	info, err := d.fs.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		if err := d.confirmAbsent(names...); err != nil {
			return err
		}
		return corruptionError{fmt.Errorf("file %s is missing", f.Name)}
	}
	if err != nil {
		return err
	}
	if info.Size() != f.Size {
		return corruptionError{fmt.Errorf("file %s has %d bytes instead of %d", f.Name, info.Size(), f.Size)}
	}
	if f.Sum == "" {
		return nil
	}
	sum, err := d.checksumOfFile(path)
	if err != nil {
		return err
	}
	if sum != f.Sum {
		return corruptionError{fmt.Errorf("file %s is corrupt: checksum mismatch", f.Name)}
	}
	return nil
}

// checksumOfFile is checksumOf for a file that may not fit in memory.
func (d directory) checksumOfFile(path string) (string, error) {
	f, err := d.fs.Open(path)
	if err != nil {
		return "", err
	}
	hash := sha256.New()
	_, err = io.Copy(hash, f)
	return hex.EncodeToString(hash.Sum(nil)), errors.Join(err, f.Close())
}

// listFiles lists the files of a checkpoint that is being written.
func (d directory) listFiles(dir string) ([]File, error) {
	names, err := d.fs.List(d.join(checkpointsDirName, dir))
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	var files []File
	for _, n := range names {
		path := d.join(checkpointsDirName, dir, n)
		info, err := d.fs.Stat(path)
		if err != nil {
			return nil, err
		}
		f := File{Name: n, Size: info.Size()}
		if !isImmutableFile(n) {
			sum, err := d.checksumOfFile(path)
			if err != nil {
				return nil, err
			}
			f.Sum = sum
		}
		files = append(files, f)
	}
	return files, nil
}

// isImmutableFile reports whether Pebble never modifies the named file, so that it may be hard-linked.
func isImmutableFile(name string) bool {
	return strings.HasSuffix(name, ".sst") || strings.HasSuffix(name, ".blob")
}
