package locallog

import (
	"errors"
	"io/fs"
	"iter"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/msglog"
)

// This file copies a log into checkpoints, and restores it from them. The copy stores the log's keys under a prefix
// that no state uses. It is updated incrementally and omits the entries that were read before the checkpoint, so it
// usually holds very few entries.

// snapshotState is the state of a log's copy in the checkpoint store. It is guarded by pebbleLog.mu.
type snapshotState struct {
	// neededFrom is at or before the reader's position in the checkpoint in progress.
	neededFrom msglog.Position
	// awaitingPosition is set from the start of a checkpoint until the reader next reports its position.
	awaitingPosition bool
	// The checkpoint store has no keys before the position droppedBefore. It has all the needed keys before the offset
	// copiedBefore.
	droppedBefore msglog.Position
	copiedBefore  int64
	idCopied      bool // the checkpoint store has the log's ID
}

func snapshotKeyPrefix(name string) []byte {
	return slices.Concat([]byte("\xff\xff\xff\xffinbox/"), []byte(name), []byte("/"))
}

func (l *pebbleLog) BeginCheckpoint() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.awaitingPosition = true
}

// recordReportedPosition records the first position that the reader reports after BeginCheckpoint. Positions only
// grow, so the checkpoint stores this position or a later one.
func (l *pebbleLog) recordReportedPosition(p msglog.Position) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.awaitingPosition {
		l.neededFrom, l.awaitingPosition = p, false
	}
}

func (l *pebbleLog) Snapshot(store *checkpoint.Store, name string) error {
	l.mu.Lock()
	s, end := l.snapshotState, l.syncedOffset
	l.mu.Unlock()
	if s.idCopied && s.neededFrom == s.droppedBefore && end == s.copiedBefore {
		return nil
	}
	c := &snapshotChanges{db: l.db, logID: l.id, prefix: snapshotKeyPrefix(name), endOffset: end, dropBefore: s.neededFrom, copyFrom: msglog.Position{IDs: max(s.copiedBefore, s.neededFrom.IDs), Next: max(s.copiedBefore, s.neededFrom.Next)}}
	if err := errors.Join(store.Apply(c), c.err); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.droppedBefore, l.copiedBefore, l.idCopied = s.neededFrom, end, true
	return nil
}

// snapshotChanges is an incremental update of the log's copy in the checkpoint store. It implements [checkpoint.Changes].
type snapshotChanges struct {
	db                   *pebble.DB
	logID                string
	prefix               []byte
	dropBefore, copyFrom msglog.Position
	endOffset            int64
	err                  error
}

func (c *snapshotChanges) prefixedKey(k []byte) []byte { return slices.Concat(c.prefix, k) }

func (c *snapshotChanges) Drops() iter.Seq2[[]byte, []byte] {
	return func(yield func(start, end []byte) bool) {
		_ = yield(c.prefixedKey(encodeKey(entryKeyPrefix, 0)), c.prefixedKey(encodeKey(entryKeyPrefix, c.dropBefore.Next))) && yield(c.prefixedKey(encodeKey(idKeyPrefix, 0)), c.prefixedKey(encodeKey(idKeyPrefix, c.dropBefore.IDs)))
	}
}

// DeletedKeys yields the individually deleted keys. There are none, because Drops deletes whole key ranges.
func (*snapshotChanges) DeletedKeys() iter.Seq[[]byte] { return func(func([]byte) bool) {} }

func (c *snapshotChanges) Puts() iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		_ = c.yieldRecords(entryKeyPrefix, c.copyFrom.Next, yield) && c.yieldRecords(idKeyPrefix, c.copyFrom.IDs, yield) &&
			yield(c.prefixedKey([]byte(logIDKey)), []byte(c.logID)) && yield(c.prefixedKey([]byte(endOffsetKey)), encodeKey(0, c.endOffset))
	}
}

func (c *snapshotChanges) yieldRecords(kind byte, from int64, yield func(key, value []byte) bool) (more bool) {
	it, err := c.db.NewIter(&pebble.IterOptions{LowerBound: encodeKey(kind, from), UpperBound: encodeKey(kind, c.endOffset)})
	if c.err = err; err != nil {
		return false
	}
	valid := it.First()
	for valid && yield(c.prefixedKey(it.Key()), it.Value()) {
		valid = it.Next()
	}
	c.err = it.Close()
	return !valid && c.err == nil
}

// Resume opens the log that continues the checkpoint in store. If the log does not exist, because the checkpoint was
// restored into a new directory, it is rebuilt from the checkpoint's copy, and rebuilt is set.
func Resume(o Options, store *checkpoint.Store, name string) (_ Log, rebuilt bool, err error) {
	prefix := snapshotKeyPrefix(name)
	end, saved, err := store.Get(slices.Concat(prefix, []byte(endOffsetKey)), nil)
	if err != nil {
		return nil, false, err
	}
	if _, err := o.FS.Stat(o.Dir); errors.Is(err, fs.ErrNotExist) && saved {
		if err := rebuildFromCheckpoint(o, store, prefix); err != nil {
			return nil, false, err
		}
		rebuilt = true
	}
	l, err := open(o)
	if err != nil {
		return nil, false, err
	}
	if saved {
		l.copiedBefore = decodeOffset(end)
	}
	return l, rebuilt, nil
}

func (l *pebbleLog) Rewind(store *checkpoint.Store, name string) error {
	end, saved, err := store.Get(slices.Concat(snapshotKeyPrefix(name), []byte(endOffsetKey)), nil)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()

	// The store has lost the entries that were copied after its checkpoint.
	l.snapshotState = snapshotState{}
	if saved {
		l.copiedBefore = decodeOffset(end)
	}

	// The job may release the checkpoint's position again, which must not count as another retained checkpoint.
	l.releasedPositions = nil
	l.wake = nil
	return nil
}

// rebuildFromCheckpoint creates the log under a temporary name, so that a crash leaves no partial log.
func rebuildFromCheckpoint(o Options, store *checkpoint.Store, prefix []byte) error {
	temporary := o.Dir + ".tmp"
	if err := o.FS.RemoveAll(temporary); err != nil {
		return err
	}
	db, err := openDatabase(o, temporary)
	if err != nil {
		return err
	}
	records := store.Entries(prefix, slices.Concat(prefix, []byte{0xff}))
	for err == nil && records.Next() {
		err = db.Set(records.Key()[len(prefix):], records.Value(), pebble.NoSync)
	}
	if err = errors.Join(err, records.Close(), db.Flush(), db.Close()); err != nil {
		return err
	}
	if err := o.FS.Rename(temporary, o.Dir); err != nil {
		return err
	}
	parent, err := o.FS.OpenDir(o.FS.PathDir(o.Dir))
	if err != nil {
		return err
	}
	return errors.Join(parent.Sync(), parent.Close())
}
