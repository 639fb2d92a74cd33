package checkpoint

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// Commit writes a checkpoint consisting of m and all applied changes. When it returns, the checkpoint is durable and
// checkpoints beyond the retention limit have been removed.
//
// If it fails, the previous checkpoint remains the newest, and a later Commit includes the applied changes. The
// exception is [ErrInDoubt], after which a crash may leave either one as the newest.
func (s *Store) Commit(m *Manifest) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return s.errClosed()
	}
	created, err := s.commit(m)
	if created != nil {
		s.setBaseCheckpoint(created)
	}
	return s.wrapError(fmt.Sprintf("checkpoint %d", m.ID), err)
}

// Postpone ends a checkpoint without making it durable. Its changes stay part of the next checkpoint, and Get and Scan see
// them from now on, as they would after a Commit.
func (s *Store) Postpone() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return s.errClosed()
	}
	return s.wrapError("postponing a checkpoint", s.ingestPending())
}

func (s *Store) commit(m *Manifest) (*storedCheckpoint, error) {
	switch {
	case m.ID <= s.lastID:
		return nil, fmt.Errorf("checkpoint ID %d is or may already be in use; use NextID", s.lastID)
	case m.KeyGroups != 0 && m.KeyGroups != s.opts.KeyGroups:
		return nil, fmt.Errorf("%w: the manifest has %d, but the directory has %d", ErrKeyGroupCountChanged, m.KeyGroups, s.opts.KeyGroups)
	}
	if err := s.checkSavepoint(m.Savepoint); err != nil {
		return nil, err
	}
	if s.mayCompact = true; s.workingDB != nil && !s.workingDB.failed.Load() {
		s.workingDB.compactions.resume()
	}
	if err := s.ingestPending(); err != nil {
		return nil, err
	}
	if s.opts.Synchronous {
		s.workingDB.compactions.wait()
	}
	dir := checkpointDir(m.ID, m.Savepoint)
	manifest, sum, err := s.writeTempCheckpoint(m, dir+tmpSuffix)
	if err != nil {
		_ = s.fs.RemoveAll(s.join(checkpointsDirName, dir+tmpSuffix)) // on failure, the next Open removes it
		return nil, err
	}
	created := &storedCheckpoint{id: m.ID, savepoint: m.Savepoint, dir: dir, manifest: manifest, manifestChecksum: sum, writtenOrRestored: true, tableIDs: assignTableIDs(s.workingDB.tableIDs, manifest)}
	s.workingDB.tableIDs = created.tableIDs
	err = s.setLastID(m.ID)
	if err == nil {
		err = s.fs.Rename(s.join(checkpointsDirName, dir+tmpSuffix), s.join(checkpointsDirName, dir))
	}
	if err != nil && s.confirmAbsent(checkpointsDirName, dir) == nil {
		_ = s.fs.RemoveAll(s.join(checkpointsDirName, dir+tmpSuffix))
		return nil, err
	}
	s.lastID = m.ID
	if err == nil {
		err = s.sync(checkpointsDirName)
	}
	if err != nil {
		s.checkpoints = slices.Insert(s.checkpoints, 0, created)
		return nil, fmt.Errorf("%w: %w", ErrInDoubt, err)
	}
	s.checkpoints = slices.Insert(s.checkpoints, 0, created)
	return created, nil
}

// writeTempCheckpoint writes a complete checkpoint under a temporary name. It returns the manifest and its checksum.
func (s *Store) writeTempCheckpoint(m *Manifest, dir string) (*Manifest, string, error) {
	path := s.join(checkpointsDirName, dir)
	if err := s.fs.RemoveAll(path); err != nil { // left by a Commit that failed
		return nil, "", err
	}
	if err := s.snapshot(dir); err != nil {
		return nil, "", err
	}
	if err := s.writePreparedFile(m, dir); err != nil {
		return nil, "", err
	}
	c := *m
	c.Format, c.KeyGroups = Format, s.opts.KeyGroups
	var err error
	if c.Files, err = s.listFiles(dir); err != nil {
		return nil, "", err
	}
	b, err := c.encode()
	if err != nil {
		return nil, "", err
	}
	if err := s.write(s.fs.PathJoin(checkpointsDirName, dir, manifestFileName), b, true); err != nil {
		return nil, "", err
	}
	return &c, storedChecksum(b), s.sync(checkpointsDirName, dir)
}

// snapshot creates a checkpoint's files from the current database.
func (s *Store) snapshot(dir string) error {
	path := s.join(checkpointsDirName, dir)
	if s.workingDB.unchangedSinceOpen {
		if err := s.fs.MkdirAll(path, 0o755); err != nil {
			return err
		}
		return s.linkOrCopyFiles(s.baseCheckpoint, directory{s.fs, path}, true)
	}
	if err := s.workingDB.db.Checkpoint(path); err != nil {
		return s.workingDB.wrapCorruptionError(err)
	}
	if s.workingDB.failed.Load() {
		return errors.New("the state database failed")
	}
	return s.removeWriteAheadLogs(path)
}

// removeWriteAheadLogs removes a checkpoint's write-ahead logs, which are empty. If they were kept, Pebble would write
// an empty table when it opens the database.
func (s *Store) removeWriteAheadLogs(path string) error {
	names, err := s.fs.List(path)
	for _, n := range names {
		if err == nil && strings.HasSuffix(n, ".log") {
			err = s.fs.Remove(s.fs.PathJoin(path, n))
		}
	}
	return err
}

// setBaseCheckpoint makes c the checkpoint from which the working database is rebuilt. It removes the staged tables,
// because c now contains their data.
func (s *Store) setBaseCheckpoint(c *storedCheckpoint) {
	s.baseCheckpoint = c
	s.baseCheckpointBytes.Store(c.size())
	for _, path := range s.stagedTablePaths {
		if err := s.fs.Remove(path); err != nil {
			s.log.Warn("cannot remove an obsolete table; it will be removed at the next start", "error", err)
		}
	}
	s.stagedTablePaths, s.ingestedTableCount = nil, 0
	s.pruneCheckpoints()
}

// pruneCheckpoints removes old checkpoints and logs any failure.
func (s *Store) pruneCheckpoints() {
	if err := s.removeOldCheckpoints(); err != nil {
		s.log.Warn("cannot remove old checkpoints; retrying after the next checkpoint", "error", err)
	}
}

// removeOldCheckpoints removes old checkpoints. It retains savepoints, pinned checkpoints and the newest Options.Retain
// intact ones. It also retains the newest checkpoint whose sinks have committed, which is the fallback if a sink cannot
// commit later output.
func (s *Store) removeOldCheckpoints() error {
	var old []*storedCheckpoint
	intact, committed := 0, false
	for _, c := range s.checkpoints {
		last := c.savepoint == "" && c.corruption == nil && c.committed && !committed
		committed = committed || last
		switch {
		case c.savepoint != "" || c.pinCount > 0 && intact >= s.opts.Retain:
		case c.corruption == nil && intact < s.opts.Retain:
			intact++
		case last:
		default:
			old = append(old, c)
		}
	}
	for _, c := range old {
		err := s.fs.Rename(s.join(checkpointsDirName, c.dir), s.join(checkpointsDirName, c.dir+deletedSuffix))
		if err != nil && !errors.Is(err, os.ErrNotExist) { // it may have been removed externally
			return err
		}
		s.checkpoints = slices.DeleteFunc(s.checkpoints, func(o *storedCheckpoint) bool { return o == c })
		if err == nil {
			s.awaitingDeletion = append(s.awaitingDeletion, c.dir+deletedSuffix)
		}
	}
	if len(s.awaitingDeletion) == 0 {
		return nil
	}
	// Make the renames durable first. Otherwise a crash could bring back a checkpoint's old name after some of its files
	// were deleted.
	if err := s.sync(checkpointsDirName); err != nil {
		return err
	}
	for len(s.awaitingDeletion) > 0 {
		if err := s.fs.RemoveAll(s.join(checkpointsDirName, s.awaitingDeletion[0])); err != nil {
			return err
		}
		s.awaitingDeletion = s.awaitingDeletion[1:]
	}
	return nil
}
