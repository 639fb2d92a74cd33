package checkpoint

import (
	"crypto/rand"
	"errors"
	"os"
)

// This file removes the leftovers of an earlier process. Deleting takes about a second per gigabyte, so Open moves
// them into one directory and removes it in the background.

// minFreeBytes is the free disk space below which Open deletes leftovers synchronously.
const minFreeBytes = 1 << 30

// removeLeftovers removes the paths or moves them aside for background deletion. They need not exist.
func (s *Store) removeLeftovers(paths ...string) error {
	inBackground := false
	if !s.opts.Synchronous {
		disk, err := s.fs.GetDiskUsage(s.path)
		inBackground = err == nil && disk.AvailBytes >= minFreeBytes && s.fs.MkdirAll(s.join(discardedDirName), 0o755) == nil
	}
	if s.hasDiscardedFiles = inBackground; !inBackground {
		paths = append(paths, s.join(discardedDirName))
	}
	for _, path := range paths {
		if inBackground {
			if err := s.fs.Rename(path, s.join(discardedDirName, rand.Text())); err == nil || errors.Is(err, os.ErrNotExist) {
				continue
			}
		}
		if err := s.fs.RemoveAll(path); err != nil {
			return err
		}
	}
	return nil
}

// removeDiscarded deletes the files that removeLeftovers moved aside.
func (s *Store) removeDiscarded() {
	if err := s.fs.RemoveAll(s.join(discardedDirName)); err != nil {
		s.log.Warn("cannot remove obsolete files; retrying at the next start", "error", err)
	}
}
