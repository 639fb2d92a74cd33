package checkpoint

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Checkpoint IDs are never reused, even if the newest checkpoint is deleted manually, because sinks use them in file
// names. The highest ID is kept in the name of an empty file in the checkpoints directory. A commit renames that file
// first and the new checkpoint's directory second, and one sync makes both renames durable.

// findLastID determines the highest checkpoint ID that may have been used.
func (s *Store) findLastID(notes []commitRecord) error {
	if len(s.checkpoints) > 0 {
		s.lastID = s.checkpoints[0].id
	}
	for _, n := range notes {
		s.lastID = max(s.lastID, n.id)
	}
	names, err := s.fs.List(s.join(checkpointsDirName))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	slices.Sort(names) // a crash may leave two last-ID files; the one that sorts last has the higher ID
	for _, n := range names {
		number, ok := strings.CutPrefix(n, lastIDPrefix)
		if id, err := strconv.ParseUint(number, 10, 64); ok && err == nil {
			s.lastIDFile, s.lastID = n, max(s.lastID, id)
		}
	}
	return err
}

// hadCommitted reports whether sinks have committed the output of a checkpoint in this directory. The record of a commit
// does not prove that if a crash has interrupted the copying of its checkpoint into the directory.
func hadCommitted(notes []commitRecord, leftovers []string) bool {
	return slices.ContainsFunc(notes, func(note commitRecord) bool {
		return !slices.ContainsFunc(leftovers, func(name string) bool {
			name, isUnfinished := strings.CutSuffix(name, tmpSuffix)
			number, _, _ := strings.Cut(name, "-")
			id, err := strconv.ParseUint(number, 10, 64)
			return isUnfinished && err == nil && id == note.id
		})
	})
}

// setLastID records id as the highest checkpoint ID. The next sync of the checkpoints directory makes this durable.
func (s *Store) setLastID(id uint64) error {
	name := lastIDFileName(id)
	if s.lastIDFile == name {
		return nil
	}
	if s.lastIDFile != "" {
		err := s.fs.Rename(s.join(checkpointsDirName, s.lastIDFile), s.join(checkpointsDirName, name))
		if err == nil {
			s.lastIDFile = name
		}
		if !errors.Is(err, os.ErrNotExist) { // if it was deleted externally, recreate it
			return err
		}
	}
	f, err := s.fs.Create(s.join(checkpointsDirName, name), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	s.lastIDFile = name
	return f.Close()
}

func lastIDFileName(id uint64) string { return fmt.Sprintf("%s%012d", lastIDPrefix, id) }

// copyIDGap separates the checkpoint IDs of a job that starts from a copied checkpoint from those of the original job.
// It far exceeds the number of checkpoints that the original job takes after the copy is made.
const copyIDGap = 1_000_000

// lastIDAfterCopy returns the highest ID that a copy of checkpoint id treats as used: the next multiple of copyIDGap.
func lastIDAfterCopy(id uint64) uint64 { return (id/copyIDGap + 1) * copyIDGap }

// skipCheckpointIDs prepares a directory that receives a copy of the checkpoint with the given ID, so that its new
// checkpoints get IDs above lastIDAfterCopy(id). The original job, possibly on a machine that has since been lost, may
// have used the skipped IDs in sink file names.
func (d directory) skipCheckpointIDs(id uint64) error {
	return d.write(d.fs.PathJoin(checkpointsDirName, lastIDFileName(lastIDAfterCopy(id))), nil, false)
}

// ID returns the directory's unique ID, as 16 hexadecimal digits. A copy made by [Transfer] or [CopySource] gets a new
// ID.
func (s *Store) ID() string { return s.id }

// ensureID reads the directory's ID, creating it if necessary.
func (s *Store) ensureID() error {
	b, err := s.Note(idFileName)
	if err != nil {
		return err
	}
	s.id = strings.TrimSpace(string(b))
	if id, err := hex.DecodeString(s.id); err == nil && len(id) == 8 {
		return nil
	}
	var id [8]byte
	rand.Read(id[:])
	s.id = hex.EncodeToString(id[:])
	return s.writeAtomically(idFileName, fmt.Appendln(nil, s.id))
}
