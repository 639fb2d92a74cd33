package checkpoint

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
)

// The COMMITTED file has one line for each checkpoint whose sink output is committed. The line holds the checkpoint's
// ID and manifest checksum; the checksum distinguishes checkpoints that had the same ID. A job that falls back to an
// older checkpoint uses the file to avoid committing that checkpoint's output again.
//
// If a sink's prepared output went missing before the commit, the line ends in "lost" and the sink's name.

// RecordCommitted durably records that the sinks have committed their output for checkpoint id and for earlier
// checkpoints that this Store wrote or restored. It then prunes old checkpoints, unless the restored state has not
// been read yet and could still prove corrupt.
func (s *Store) RecordCommitted(id uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	committed := func(c *storedCheckpoint) bool { return c.writtenOrRestored && c.id <= id }
	note, err := s.retainedCommitRecords(func(n commitRecord) bool {
		return !slices.ContainsFunc(s.checkpoints, func(c *storedCheckpoint) bool { return c.id == n.id && committed(c) })
	})
	if err != nil {
		return s.wrapError("recording the sink commit", err)
	}
	for _, c := range s.checkpoints {
		if committed(c) {
			note = append(note, commitRecord{id: c.id, checksum: c.manifestChecksum})
		}
	}
	if err := s.writeCommitRecords(note); err != nil {
		return s.wrapError("recording the sink commit", err)
	}
	for _, c := range s.checkpoints {
		c.committed = c.committed || committed(c)
	}
	if s.mayCompact {
		s.pruneCheckpoints()
	}
	return nil
}

// markCommitted applies the COMMITTED records when the directory is opened. Checkpoints whose manifest has not been
// read have no checksum and are matched by ID alone.
func (s *Store) markCommitted(notes []commitRecord) {
	for _, n := range notes {
		for _, c := range s.checkpoints {
			if c.id == n.id && n.sinkWithLostOutput == "" && (n.checksum == "" || c.manifestChecksum == "" || n.checksum == c.manifestChecksum) {
				c.committed = true
			}
		}
	}
}

// RecordLostSinkOutput records that a sink's prepared output for checkpoint id went missing before the commit, so that a job
// restored from the checkpoint does not assume it was committed.
func (s *Store) RecordLostSinkOutput(id uint64, sink string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	note, err := s.retainedCommitRecords(func(commitRecord) bool { return true })
	if err != nil {
		return s.wrapError("recording lost sink output", err)
	}
	for _, c := range s.checkpoints {
		if c.id == id {
			note = append(note, commitRecord{id, c.manifestChecksum, sink})
		}
	}
	return s.wrapError("recording lost sink output", s.writeCommitRecords(note))
}

// retainedCommitRecords returns the records that satisfy keep and whose checkpoints still exist.
func (s *Store) retainedCommitRecords(keep func(commitRecord) bool) ([]commitRecord, error) {
	notes, err := s.readCommitRecords()
	return slices.DeleteFunc(notes, func(n commitRecord) bool {
		return !keep(n) || !slices.ContainsFunc(s.checkpoints, func(c *storedCheckpoint) bool { return c.id == n.id })
	}), err
}

func (d directory) writeCommitRecords(list []commitRecord) error {
	var note []byte
	for _, n := range list {
		note = fmt.Appendf(note, "%d %s", n.id, n.checksum)
		if n.sinkWithLostOutput != "" {
			note = fmt.Appendf(note, "%s%q", lostOutputMarker, n.sinkWithLostOutput)
		}
		note = append(note, '\n')
	}
	return d.writeAtomically(committedFileName, note)
}

// SinksCommitted reports whether the sink output of the [Store.Recovered] checkpoint is recorded as committed.
func (s *Store) SinksCommitted() bool { return s.recoveredManifest != nil && s.recoveredSinksCommitted }

// SinksWithLostOutput returns the names of the sinks whose prepared output for the [Store.Recovered] checkpoint is recorded as
// lost.
func (s *Store) SinksWithLostOutput() []string { return s.sinksWithLostOutput }

// A commitRecord is a line of the COMMITTED file: a checkpoint whose output was committed or partly lost. Older
// versions wrote no checksum.
type commitRecord struct {
	id                 uint64
	checksum           string
	sinkWithLostOutput string // name of the sink that lost output, or ""
}

const lostOutputMarker = " lost "

// readCommitRecords reads the COMMITTED file, skipping corrupt lines. I/O errors are returned, because without the
// records output would be committed twice.
func (d directory) readCommitRecords() (list []commitRecord, err error) {
	b, err := readFile(d.fs, d.join(committedFileName))
	if errors.Is(err, os.ErrNotExist) {
		return nil, d.confirmAbsent(committedFileName)
	}
	if err != nil {
		return nil, err
	}
	for line := range bytes.Lines(b) {
		number, sum, _ := strings.Cut(strings.TrimSuffix(string(line), "\n"), " ")
		sum, quoted, lost := strings.Cut(sum, lostOutputMarker)
		id, err := strconv.ParseUint(number, 10, 64)
		sink := ""
		if err == nil && lost {
			sink, err = strconv.Unquote(quoted)
		}
		if err == nil {
			list = append(list, commitRecord{id, sum, sink})
		}
	}
	return list, nil
}

// commitStatus reads the COMMITTED file, and reports whether c's sink output is committed and which sinks lost output.
func (d directory) commitStatus(c *storedCheckpoint) (committed bool, lost []string, err error) {
	notes, err := d.readCommitRecords()
	committed, lost = findCommitStatus(notes, c)
	return committed, lost, err
}

// findCommitStatus reports whether c's output is recorded as committed, and which sinks lost some of it.
func findCommitStatus(notes []commitRecord, c *storedCheckpoint) (committed bool, lost []string) {
	for _, n := range notes {
		switch {
		case n.id != c.id || n.checksum != "" && n.checksum != c.manifestChecksum:
		case n.sinkWithLostOutput != "":
			lost = append(lost, n.sinkWithLostOutput)
		default:
			committed = true
		}
	}
	return committed, lost
}
