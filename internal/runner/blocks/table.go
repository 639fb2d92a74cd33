package blocks

import (
	"bytes"
	"context"
	"errors"

	"github.com/millrace/millrace/internal/state/backend"
)

// This file keeps a log in replayed form, as an ordered table of its live keys. A task opens a table without reading
// the log, and a spilling task (spill.go) reads only the keys that it needs.

// These table keys hold the latest TaskTimes and logIdentity of the state log. They cannot collide with state keys,
// which begin with a byte below 0x80.
var timesKey, identityKey = []byte{0xff, 't'}, []byte{0xff, 'i'}

// runnerValueKey holds the value of [Task.SaveRunnerValue].
var runnerValueKey = []byte{0xff, 'r'}

// A TableWriter modifies a state table, the replayed form of a state log. It must not retain its arguments.
type TableWriter interface {
	Set(key, value []byte) error
	Delete(key []byte) error
	DeleteRange(start, end []byte) error
}

// A TableReader reads a state table, the replayed form of a state log.
type TableReader interface {
	// Get appends the value of key to dst.
	Get(key, dst []byte) (value []byte, found bool, err error)
	// Iterate returns the key-value pairs with keys in [start, end).
	Iterate(start, end []byte) backend.Entries
}

// ApplyLog applies whole log entries to a table.
func ApplyLog(log []byte, to TableWriter) error {
	for len(log) > 0 {
		entry, rest, err := cutLengthPrefixed(log)
		if err != nil {
			return err
		}
		times, err := visitLogEntry(entry, func(m logMutation) error {
			switch m.kind {
			case opDeleteRange:
				if bytes.Compare(m.key, m.value) >= 0 {
					return nil
				}
				return to.DeleteRange(m.key, m.value)
			case opDelete:
				return to.Delete(m.key)
			case opIdentity:
				return to.Set(identityKey, m.key)
			case opRunnerValue:
				return to.Set(runnerValueKey, m.key)
			}
			return to.Set(m.key, m.value)
		})
		if err != nil {
			return err
		}
		if err := to.Set(timesKey, appendTimes(nil, times)); err != nil {
			return err
		}
		log = rest
	}
	return nil
}

// ReplaceTable clears a state table and replays the given log into it.
func ReplaceTable(table TableWriter, log [][]byte) error {
	err := table.DeleteRange(nil, []byte{0xff, 0xff})
	for _, chunk := range log {
		err = errors.Join(err, ApplyLog(chunk, table))
	}
	return err
}

// snapshotEntryBytes is the approximate size of the log entries that SnapshotTable writes.
const snapshotEntryBytes = 256 << 10

// SnapshotTable converts a table to an equivalent log, and calls write with each log entry. The entry is valid only
// during the call.
func SnapshotTable(from TableReader, write func(entry []byte) error) (err error) {
	times, found, err := from.Get(timesKey, nil)
	if err != nil || !found {
		return err
	}
	body, entry := bytes.Clone(times), []byte(nil)
	encodedIdentity, found, err := from.Get(identityKey, nil)
	if err != nil {
		return err
	} else if found {
		body = appendIdentity(body, encodedIdentity, nil)
	}
	runnerValue, _, err := from.Get(runnerValueKey, nil)
	if err != nil {
		return err
	} else if len(runnerValue) > 0 {
		body = appendLengthPrefixed(append(body, opRunnerValue), runnerValue)
	}
	flush := func() error {
		entry, body = appendLengthPrefixed(entry[:0], body), body[:len(times)]
		return write(entry)
	}
	entries := from.Iterate([]byte{0}, timesKey[:1])
	defer func() { err = errors.Join(err, entries.Close()) }()
	for entries.Next() {
		if len(body) >= snapshotEntryBytes {
			if err := flush(); err != nil {
				return err
			}
		}
		body = appendLengthPrefixed(appendLengthPrefixed(append(body, opPut), entries.Key()), entries.Value())
	}
	return flush()
}

// savedState is the state that a task opens: a replayed log or a table.
type savedState struct {
	identity *logIdentity // nil if there is none
	times    TaskTimes
	exists   bool // the task has been opened before
	iterate  func(start, end []byte) backend.Entries

	runnerValue []byte
}

func readTableHeader(from TableReader) (s savedState, err error) {
	s = savedState{times: initialTaskTimes, iterate: from.Iterate}
	var b []byte
	if b, s.exists, err = from.Get(timesKey, nil); err != nil || !s.exists {
		return s, err
	}
	if s.times, err = visitLogEntry(b, func(logMutation) error { return errCorruptLog }); err != nil {
		return s, err
	}
	s.runnerValue, _, err = from.Get(runnerValueKey, nil)
	if err != nil {
		return s, err
	}
	b, found, err := from.Get(identityKey, nil)
	if found {
		s.identity, err = decodeIdentity(b)
	}
	return s, err
}

// OpenTable is [Job.Open] for a table. It loads all state into memory.
func (j *Job) OpenTable(ctx context.Context, stage, group int, from TableReader) (*Task, error) {
	saved, err := readTableHeader(from)
	if err != nil {
		return nil, stateReadError(j.Plan.Stages[stage], err)
	}
	return j.open(ctx, stage, group, saved, nil)
}
