package localstate

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/localdb"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
)

// A changelogPosition records how far a local store has applied its changelog. The zero value is the beginning.
type changelogPosition struct {
	// Next is the offset after the last record.
	Next int64
	changelog.Progress
	// Pending is the value that Progress takes once the changelog contains all records of the snapshot that is in
	// progress.
	Pending changelog.Progress
	// Pieces counts the appended chunks of each value that has any.
	Pieces map[string]uint64
}

func (p changelogPosition) changelogBytes() int64 { return int64(p.SnapshotBytes + p.Since) }

// A SnapshotOpener opens a snapshot in the object store, and passes its contents to the read callback.
type SnapshotOpener func(ref changelog.SnapshotRef, read func(io.Reader) error) error

// A KeyGroupStore is an exclusive lease on the local store of a key group. The lease ends when another caller acquires it or the
// database fails; its methods then return [ErrUnavailable]. One goroutine at a time may use it.
type KeyGroupStore struct {
	db           *localdb.Database
	lease        *keyGroupLease
	group        int
	openSnapshot SnapshotOpener
	revoked      atomic.Bool

	position             changelogPosition
	transactionAssembler changelog.EntryAssembler
	err                  error // the error with which Append failed
	// incompleteErr is the error that left the local store incomplete, or nil. An incomplete store has no saved changelog position,
	// and waits for a snapshot.
	incompleteErr error
	snapshotLoad  *snapshotLoadProgress // nil unless the store is incomplete and is loading a snapshot
}

// A snapshotLoadProgress tracks the loading of a snapshot into a local store that has missed changelog records.
type snapshotLoadProgress struct {
	nextPart                uint64
	partialEntry            changelog.Entry // the bytes of a state change that continues in the snapshot's next record
	lastBufferedTransaction uint64          // the last transaction buffered in the database until the snapshot is complete
}

// Acquire acquires the lease on a key group's local store, and revokes any previous one.
func (d *Dir) Acquire(group int, open SnapshotOpener) (*KeyGroupStore, error) {
	slot := &d.leases[group]
	slot.mu.Lock()
	defer slot.mu.Unlock()
	return d.acquireLocked(group, open)
}

func (d *Dir) acquireLocked(group int, open SnapshotOpener) (*KeyGroupStore, error) {
	slot := &d.leases[group]
	if slot.holder != nil {
		slot.holder.revoked.Store(true)
	}
	db, err := d.acquireDatabase()
	if err != nil {
		return nil, err
	}
	defer db.Release()
	c := &KeyGroupStore{db: db, lease: slot, group: group, openSnapshot: open}
	if c.position, err = readPosition(db, group); err == nil && c.position.Next == 0 && c.hasKeys() {
		err = c.clear() // the previous lease holder left a partly loaded snapshot
	}
	if err != nil {
		return nil, err
	}
	slot.holder, slot.lastUsed = c, time.Now()
	return c, nil
}

func (c *KeyGroupStore) hasKeys() bool {
	all := c.db.Iterate(c.db.DB, databaseKey(c.group, positionKind, ""), databaseKey(c.group, kindUpperBound, ""), 0)
	defer all.Close()
	return all.Next()
}

// withDatabase calls f while the database is open, if the lease is held.
func (c *KeyGroupStore) withDatabase(f func() error) error {
	if c.revoked.Load() || !c.db.Acquire() {
		return ErrUnavailable
	}
	defer c.db.Release()
	return f()
}

// IsHeld reports whether c still holds the lease.
func (c *KeyGroupStore) IsHeld() bool { return c.withDatabase(func() error { return nil }) == nil }

// write applies the changes that f makes, atomically.
func (c *KeyGroupStore) write(f func(b *pebble.Batch) error) error {
	return c.withDatabase(func() error {
		c.db.WriteSlots <- struct{}{}
		defer func() { <-c.db.WriteSlots }()
		b := c.db.NewBatch()
		if err := f(b); err != nil {
			b.Close()
			return err
		}
		c.lease.mu.Lock()
		defer c.lease.mu.Unlock()
		if c.revoked.Load() {
			b.Close()
			return ErrUnavailable
		}
		return c.db.Commit(b)
	})
}

// Clear removes all values, and ends the lease.
func (c *KeyGroupStore) Clear() {
	_ = c.write(c.deleteAll) // on error, the values belong to another lease holder or are discarded anyway
	c.revoked.Store(true)
}

// clear removes all values. The caller holds the lock of the keyGroupLease.
func (c *KeyGroupStore) clear() error {
	b := c.db.NewBatch()
	if err := b.DeleteRange(databaseKey(c.group, positionKind, ""), databaseKey(c.group, kindUpperBound, ""), nil); err != nil {
		b.Close()
		return err
	}
	return c.db.Commit(b)
}

func (c *KeyGroupStore) deleteAll(b *pebble.Batch) error {
	c.position.Pieces = nil
	return b.DeleteRange(databaseKey(c.group, positionKind, ""), databaseKey(c.group, kindUpperBound, ""), nil)
}

// DiskBytes estimates the disk space of the local store, which is compressed and includes some overwritten values. It returns 0
// after an error.
func (c *KeyGroupStore) DiskBytes() int64 {
	var n uint64
	_ = c.withDatabase(func() (err error) {
		n, err = c.db.EstimateDiskUsage(databaseKey(c.group, positionKind, ""), databaseKey(c.group, kindUpperBound, ""))
		return err
	})
	return int64(n)
}

// Next returns the offset of the next record that the local store needs.
func (c *KeyGroupStore) Next() int64 { return c.position.Next }

// Progress returns the local store's position in the changelog. It also returns an error if the records applied so far
// are not enough to rebuild the key group's state.
func (c *KeyGroupStore) Progress() (changelog.Progress, error) {
	return c.position.Progress, c.incompleteErr
}

// Append applies a committed changelog record. Records must be appended in order and without gaps, except for records
// that the cluster has deleted. After an error, the local store accepts no more records.
func (c *KeyGroupStore) Append(offset int64, r changelog.Record) error {
	if c.err != nil || offset < c.position.Next {
		return c.err
	}
	h, err := r.Header()
	switch {
	case err != nil:
	case h.Snapshot:
		err = c.appendSnapshotRecord(offset, h, r)
	default:
		err = c.appendTransactionRecord(offset, h, r.Value)
	}
	if err != nil {
		c.err = fmt.Errorf("at offset %d: %w", offset, err)
	}
	return c.err
}

func (c *KeyGroupStore) appendTransactionRecord(offset int64, h changelog.Header, value []byte) error {
	e, complete := changelog.Entry(value), true
	if h.Of > 1 { // the assembler copies the value
		e, complete = c.transactionAssembler.Add(h, value)
	}
	if !complete {
		return nil // if the entry's first records were deleted, the next transaction or the caller detects the gap
	}
	p := &c.position
	p.Next, p.Pending.Since = offset+1, p.Pending.Since+len(e)
	switch l := c.snapshotLoad; {
	case h.Step <= p.Step:
		return changelog.DuplicateTransactionError(h.Step)
	case c.incompleteErr == nil && h.Step == p.Step+1:
		p.Step, p.Since = h.Step, p.Since+len(e)
		return c.write(func(b *pebble.Batch) error {
			if _, err := c.apply(b, e, true); err != nil {
				return err
			}
			return c.savePosition(b)
		})
	case l != nil && h.Step == l.lastBufferedTransaction+1:
		l.lastBufferedTransaction = h.Step
		return c.write(func(b *pebble.Batch) error { return b.Set(c.pendingTransactionKey(h.Step), e, nil) })
	}
	c.recordChangelogGap()
	return nil
}

func (c *KeyGroupStore) recordChangelogGap() {
	if c.snapshotLoad = nil; c.incompleteErr == nil {
		c.incompleteErr = changelog.MissingTransactionError(c.position.Step + 1)
	}
}

func (c *KeyGroupStore) pendingTransactionKey(step uint64) []byte {
	return binary.BigEndian.AppendUint64(databaseKey(c.group, pendingTransactionKind, ""), step)
}

func (c *KeyGroupStore) savePosition(b *pebble.Batch) error {
	encoded, _ := json.Marshal(c.position) // cannot fail
	return b.Set(databaseKey(c.group, positionKind, ""), encoded, nil)
}

// appendSnapshotRecord applies a snapshot record. It reads the contents only if the local store has missed changelog records.
func (c *KeyGroupStore) appendSnapshotRecord(offset int64, h changelog.Header, r changelog.Record) error {
	p := &c.position
	if p.Next = offset + 1; h.Part == 0 { // an earlier snapshot may have been abandoned
		p.Pending = changelog.Progress{SnapshotStep: h.Step, Begin: offset}
		if h.Step > p.Step || h.Step == p.SnapshotStep || c.incompleteErr != nil { // an interrupted import repeats its snapshots
			c.recordChangelogGap()
			c.snapshotLoad = &snapshotLoadProgress{lastBufferedTransaction: h.Step}
			if err := c.write(c.deleteAll); err != nil {
				return err
			}
		}
	}
	ref, stored := r.SnapshotRef()
	if p.Pending.SnapshotBytes += len(r.Value); stored {
		p.Pending.SnapshotBytes = ref.Size
	}
	last := h.Part+1 == h.Of && h.Step == p.Pending.SnapshotStep
	if c.incompleteErr != nil {
		if err := c.loadSnapshotRecord(h, r.Value, ref, last); err != nil || c.incompleteErr != nil {
			return err
		}
	}
	if last {
		p.Pending.Step = p.Step
		p.Progress = p.Pending
	}
	if err := c.write(c.savePosition); err != nil || !last {
		return err
	}
	// Earlier records will be deleted, so a crash must not roll the local store back to before this record.
	return c.withDatabase(func() error { _, err := c.db.StartFlush(); return err })
}

// loadSnapshotRecord applies a record of the snapshot that is being loaded. After the last record, the local store is
// complete again.
func (c *KeyGroupStore) loadSnapshotRecord(h changelog.Header, value []byte, ref *changelog.SnapshotRef, last bool) error {
	l := c.snapshotLoad
	if l == nil || h.Step != c.position.Pending.SnapshotStep || h.Part != l.nextPart {
		c.snapshotLoad = nil
		return nil
	}
	if l.nextPart++; ref == nil {
		if _, err := (snapshotWriter{c}).Write(value); err != nil || !last {
			return err
		}
	} else if err := c.openSnapshot(*ref, func(r io.Reader) error { _, err := io.Copy(snapshotWriter{c}, r); return err }); err != nil {
		if c.incompleteErr, c.snapshotLoad = err, nil; c.IsHeld() {
			return nil // not fatal, because a later snapshot may have replaced this one in the object store
		}
		return ErrUnavailable
	}
	if len(l.partialEntry) > 0 {
		return fmt.Errorf("%w: a snapshot is truncated", changelog.ErrCorrupt)
	}
	for step := h.Step + 1; step <= l.lastBufferedTransaction; step++ {
		if err := c.write(func(b *pebble.Batch) error {
			e, _, err := c.db.Read(c.db.DB, c.pendingTransactionKey(step), nil)
			if err == nil {
				_, err = c.apply(b, e, true)
			}
			if err == nil {
				err = b.Delete(c.pendingTransactionKey(step), nil)
			}
			return err
		}); err != nil {
			return err
		}
	}
	c.position.Step, c.incompleteErr, c.snapshotLoad = l.lastBufferedTransaction, nil, nil
	return nil
}

// A snapshotWriter applies the changes of the snapshot that is being loaded, as soon as each is complete.
type snapshotWriter struct{ *KeyGroupStore }

func (w snapshotWriter) Write(p []byte) (int, error) {
	l := w.snapshotLoad
	l.partialEntry = append(l.partialEntry, p...)
	return len(p), w.write(func(b *pebble.Batch) error {
		rest, err := w.apply(b, l.partialEntry, false)
		if len(rest) < len(l.partialEntry) {
			l.partialEntry = slices.Clone(rest)
		}
		return err
	})
}

// apply adds the changes in e to b. If complete is false, e may end with an incomplete change, which apply returns.
func (c *KeyGroupStore) apply(b *pebble.Batch, e changelog.Entry, complete bool) (rest changelog.Entry, err error) {
	return e.VisitChanges(complete, func(name string, value []byte, appends bool) error {
		key, numChunks := databaseKey(c.group, valueKind, name), c.position.Pieces[name]
		if changelog.IsTaskStateLog(name) {
			start, end := keyRangeOfName(c.group, tableKind, name)
			if !appends {
				_ = b.DeleteRange(start, end, nil) // a batch without an index returns no errors
			}
			if len(value) == 0 {
				return b.Delete(key, nil)
			}
			if err := blocks.ApplyLog(value, localdb.NewTableWriter(b, start)); err != nil {
				return fmt.Errorf("%w: %s: %w", changelog.ErrCorrupt, name, err)
			}
			return b.Set(key, nil, nil)
		}
		if appends {
			if c.position.Pieces == nil {
				c.position.Pieces = map[string]uint64{}
			}
			start, _ := keyRangeOfName(c.group, appendedChunkKind, name)
			c.position.Pieces[name]++
			return b.Set(binary.BigEndian.AppendUint64(start, numChunks), value, nil)
		}
		if delete(c.position.Pieces, name); numChunks > 0 {
			start, end := keyRangeOfName(c.group, appendedChunkKind, name)
			_ = b.DeleteRange(start, end, nil)
		}
		if len(value) == 0 {
			return b.Delete(key, nil)
		}
		return b.Set(key, value, nil)
	})
}

// RecoverValues returns the local store's values. A task's state is not loaded: its name maps to an empty value, and
// the state is read through [KeyGroupStore.Table].
func (c *KeyGroupStore) RecoverValues() (changelog.RecoveredState, error) {
	s := changelog.RecoveredState{Progress: c.position.Progress, Values: changelog.Values{}}
	if c.incompleteErr != nil {
		return s, c.incompleteErr
	}
	return s, c.withDatabase(func() error {
		prefix := databaseKey(c.group, valueKind, "")
		values := c.db.Iterate(c.db.DB, prefix, databaseKey(c.group, valueKind+1, ""), len(prefix))
		for values.Next() {
			if name := string(values.Key()); changelog.IsTaskStateLog(name) {
				s.Values[name] = nil
			} else {
				s.Values[name] = [][]byte{slices.Clone(values.Value())}
			}
		}
		if err := values.Close(); err != nil {
			return err
		}
		for name := range c.position.Pieces {
			start, end := keyRangeOfName(c.group, appendedChunkKind, name)
			chunks := c.db.Iterate(c.db.DB, start, end, 0)
			for chunks.Next() {
				s.Values[name] = append(s.Values[name], slices.Clone(chunks.Value()))
			}
			if err := chunks.Close(); err != nil {
				return err
			}
		}
		return nil
	})
}
