package kafka

import (
	"errors"
	"io"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/runners/kafka/internal/changelog"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/localstate"
)

// This file writes the snapshots of key groups. A snapshot's first record is in the transaction whose state it captures. The
// other records follow in later transactions, while the key group continues.
//
// If a key group spills state to disk, its snapshot is read from the local state store, after the store has applied the
// transaction that the snapshot captures. The snapshot's first record must declare the number of records, which is not
// yet known. It therefore declares an upper bound, and the snapshot is padded with empty records.

// maxSnapshotRecordsPerTransaction is the maximum number of non-empty records per snapshot in one transaction.
const maxSnapshotRecordsPerTransaction = 16

// A pendingSnapshot is a key group's snapshot that is being written. The session's lock guards records and hasMore.
type pendingSnapshot struct {
	*keygroup.Snapshot
	usesObjectStore bool               // the snapshot goes to the object store
	records         []changelog.Record // still to be written
	hasMore         bool               // a goroutine supplies further records
	recordsDrained  wakeSignal         // signaled when the records field becomes empty
	firstRecord     *kgo.Record        // the snapshot's first record; nil until that record is in a transaction
	writerStarted   bool               // the goroutine that supplies the records was started
}

func (s *session) newSnapshot(snapshot *keygroup.Snapshot) *pendingSnapshot {
	x := &pendingSnapshot{Snapshot: snapshot, recordsDrained: newWakeSignal(), hasMore: true}
	switch {
	case s.bucket != nil && len(snapshot.Values)+snapshot.MaxTableBytes >= minUploadedSnapshotBytes && s.maintenance == nil:
		x.usesObjectStore, x.records = true, []changelog.Record{changelog.SnapshotStartRecord(snapshot.Step)}
	case snapshot.Tables != nil:
		x.records = []changelog.Record{changelog.SnapshotRecord(snapshot.Step, 0, x.maxRecords(), nil)}
	default:
		x.records, x.hasMore = changelog.SnapshotRecords(snapshot.Step, snapshot.Values), false
	}
	return x
}

func (x *pendingSnapshot) maxRecords() int {
	return 2 + (len(x.Values)+x.MaxTableBytes)/changelog.MaxRecordBytes
}

// nextRecords returns the records for the next transaction.
func (x *pendingSnapshot) nextRecords() []changelog.Record {
	if n := maxSnapshotRecordsPerTransaction; len(x.records) > n && len(x.records[n].Value) > 0 {
		return x.records[:n]
	}
	return x.records
}

// snapshotWouldShrinkLog reports whether the changelog is more than twice the size of the state on disk. This check
// avoids snapshots of state that only grows, which would rewrite all of the state and free no space. If spilling is
// disabled, the state size is unknown and the result is always true.
func (u *groupWorker) snapshotWouldShrinkLog() bool {
	if u.s.memory == nil {
		return true
	}
	if u.group.ChangelogBytes() > u.snapshotThresholdBytes {
		u.snapshotThresholdBytes = 2 * u.localStore.DiskBytes()
	}
	return u.group.ChangelogBytes() > u.snapshotThresholdBytes
}

// startSnapshotWriter starts the goroutine that produces the records of snapshot x. The local state store must reflect
// exactly the transaction that x captures.
func (u *groupWorker) startSnapshotWriter(x *pendingSnapshot) (err error) {
	var tables *localstate.Snapshot
	if x.Tables != nil {
		if tables, err = u.localStore.Snapshot(); err != nil {
			return err
		}
	}
	write := func(w io.Writer) error {
		if _, err := w.Write(x.Values); err != nil || tables == nil {
			return err
		}
		return tables.WriteTables(w, x.Tables)
	}
	u.s.workerGoroutines.Go(func() {
		if tables != nil {
			defer tables.Close()
			select { // the buffers of all key groups together could exceed the memory budget
			case u.s.snapshotSlots <- struct{}{}:
				defer func() { <-u.s.snapshotSlots }()
			case <-u.ctx.Done():
				return
			}
		}
		send := u.produceSnapshot
		if x.usesObjectStore {
			send = u.uploadSnapshot
		}
		if err := send(x, write); err != nil && err != errSnapshotAbandoned && u.ctx.Err() == nil {
			u.s.cancel(err)
		}
	})
	return nil
}

var errSnapshotAbandoned = errors.New("the snapshot is abandoned")

// queueSnapshotRecords hands records to the next transactions. It waits until they are committed.
func (u *groupWorker) queueSnapshotRecords(x *pendingSnapshot, records []changelog.Record, last bool) error {
	s := u.s
	s.mu.Lock()
	x.records, x.hasMore = records, !last
	s.mu.Unlock()
	s.commitNow.send()
	for done := false; !done; {
		select {
		case <-x.recordsDrained:
		case <-u.ctx.Done():
			return errSnapshotAbandoned
		}
		s.mu.Lock()
		done = len(x.records) == 0
		s.mu.Unlock()
	}
	return nil
}

// produceSnapshot writes a snapshot to the changelog.
func (u *groupWorker) produceSnapshot(x *pendingSnapshot, write func(io.Writer) error) error {
	w := &snapshotProducer{worker: u, snapshot: x, part: 1}
	if err := write(w); err != nil {
		return err
	}
	for w.part < x.maxRecords() {
		w.endRecord()
	}
	return u.queueSnapshotRecords(x, w.records, true)
}

// A snapshotProducer divides a snapshot into records.
type snapshotProducer struct {
	worker   *groupWorker
	snapshot *pendingSnapshot
	records  []changelog.Record
	part     int
	value    []byte
}

func (w *snapshotProducer) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		if len(w.value) == changelog.MaxRecordBytes {
			if w.endRecord(); w.part == w.snapshot.maxRecords() {
				return 0, errors.New("a snapshot is larger than the changelog that it replaces")
			}
		}
		if len(w.records) == maxSnapshotRecordsPerTransaction/2 {
			if err := w.worker.queueSnapshotRecords(w.snapshot, w.records, false); err != nil {
				return 0, err
			}
			w.records = nil
		}
		n := min(len(rest), changelog.MaxRecordBytes-len(w.value))
		w.value, rest = append(slices.Grow(w.value, changelog.MaxRecordBytes-len(w.value)), rest[:n]...), rest[n:]
	}
	return len(p), nil
}

func (w *snapshotProducer) endRecord() {
	w.records = append(w.records, changelog.SnapshotRecord(w.snapshot.Step, w.part, w.snapshot.maxRecords(), w.value))
	w.part, w.value = w.part+1, nil
}
