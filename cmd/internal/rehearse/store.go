package rehearse

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/millrace/millrace/internal/rehearsal/protocol"
	"github.com/millrace/millrace/internal/runner/localdb"
	"github.com/millrace/millrace/model"
)

// A recordStore sorts the records of all runs on disk, so that they are compared in bounded memory.
//
// A record's database key consists of recordKeyPrefix, the record's sink, key, window and value, and a sequence number,
// separated by zero bytes. The database value is a [recordMetadata]. For accumulating panes, the store also keeps one
// index entry per run, sink, key and window. The index entry's key starts with panePrefix, and its value points to the
// record of the latest pane.
type recordStore struct {
	dir     string
	db      *localdb.Database
	failure atomic.Pointer[error] // why db has failed
	nextSeq uint64                // sequence number
}

const recordKeyPrefix, panePrefix, separator = "e", "p", "\x00"

// A recordMetadata is the stored value of a record: the run that wrote it, and its flags.
type recordMetadata byte

const (
	runMask     recordMetadata = 3
	retraction  recordMetadata = 4
	speculative recordMetadata = 8
)

// recordStoreBytes is the memory for the database's cache and write buffers.
const recordStoreBytes = 64 << 20

func openRecordStore(dir string) (*recordStore, error) {
	s := &recordStore{dir: dir}
	db, err := localdb.Open(dir, localdb.Options{MemoryBytes: recordStoreBytes, OnFailure: func(err error) { s.failure.Store(&err) }})
	if err != nil {
		return nil, err
	}
	if !db.Acquire() {
		return nil, s.explain(localdb.ErrUnavailable)
	}
	s.db = db
	return s, nil
}

func (s *recordStore) close() {
	closed := make(chan struct{})
	s.db.Release()
	s.db.Shutdown(func() { close(closed) })
	<-closed
}

// explain replaces err with the cause of the database's failure, if it has failed.
func (s *recordStore) explain(err error) error {
	if cause := s.failure.Load(); err != nil && cause != nil {
		return fmt.Errorf("sorting the output in %s: %w; make room on that disk, or set TMPDIR to another one", s.dir, *cause)
	}
	return err
}

// loadRecordFile adds the records in a file.
func (s *recordStore) loadRecordFile(ctx context.Context, run int, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	for decoder := json.NewDecoder(file); ctx.Err() == nil; {
		var r protocol.Record
		if err := decoder.Decode(&r); err == io.EOF {
			return nil
		} else if err != nil {
			return fmt.Errorf("reading %s: %w", path, err)
		}
		if err := s.add(run, r); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (s *recordStore) add(run int, r protocol.Record) error {
	group := strings.Join([]string{strconv.Quote(r.Sink), r.Key, windowText(r.Window)}, separator)
	s.nextSeq++
	batch := s.db.NewBatch()
	key := fmt.Appendf(nil, "%s%s%s%s%s%x", recordKeyPrefix, group, separator, r.Value, separator, s.nextSeq)
	if r.Replaces {
		if latest, err := s.replacePane(batch, fmt.Appendf(nil, "%s%d%s", panePrefix, run, group), r.Pane, key); !latest || err != nil {
			return errors.Join(s.explain(err), batch.Close())
		}
	}
	e := recordMetadata(run)
	if r.Retraction {
		e |= retraction
	}
	if r.Speculative {
		e |= speculative
	}
	if err := batch.Set(key, []byte{byte(e)}, nil); err != nil {
		return errors.Join(err, batch.Close())
	}
	return s.explain(s.db.Commit(batch))
}

func windowText(w model.Window) string {
	if w == model.GlobalWindow {
		return ""
	}
	return w.String()
}

// replacePane updates an index entry to point to the record with the given database key. The slot argument is the
// database key of the index entry. If the entry pointed to the record of an earlier pane, that record is deleted. If it
// points to a later pane, replacePane changes nothing and returns false.
func (s *recordStore) replacePane(batch *pebble.Batch, slot []byte, pane int64, key []byte) (latest bool, err error) {
	if previous, closer, err := s.db.Get(slot); err == nil {
		defer closer.Close()
		switch stored := int64(binary.BigEndian.Uint64(previous)); {
		case stored > pane:
			return false, nil
		case stored < pane:
			if err := batch.Delete(previous[8:], nil); err != nil {
				return false, err
			}
		}
	} else if !errors.Is(err, pebble.ErrNotFound) {
		return false, err
	}
	return true, batch.Set(slot, append(binary.BigEndian.AppendUint64(nil, uint64(pane)), key...), nil)
}

// compareRuns returns the differences by sink name, with up to maxExamples examples of each kind.
func (s *recordStore) compareRuns(ctx context.Context, hasControl bool, maxExamples int) (map[string]*sinkDiff, error) {
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: []byte(recordKeyPrefix), UpperBound: []byte(panePrefix)})
	if err != nil {
		return nil, err
	}
	c := outputComparer{sinks: map[string]*sinkDiff{}, hasControl: hasControl, maxExamples: maxExamples}
	for it.First(); it.Valid() && ctx.Err() == nil; it.Next() {
		parts := strings.Split(string(it.Key()[len(recordKeyPrefix):]), separator)
		sink, _ := strconv.Unquote(parts[0]) // quoted by add
		c.addRecord(keyWindowID{sink, parts[1], parts[2]}, parts[3], recordMetadata(it.Value()[0]))
	}
	c.finishKeyWindow()
	return c.sinks, errors.Join(ctx.Err(), it.Close())
}
