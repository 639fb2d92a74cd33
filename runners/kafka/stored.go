package kafka

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/objectstore"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/logcache"
)

// This file stores snapshots in an object store. The changelog announces a snapshot after its transaction's entry,
// and records its name once it is uploaded. Until then, earlier records are retained. An object is valid only
// through a committed record, so workers need no lock on the store.

// minStoredBytes is the smallest snapshot that goes to the object store.
const minStoredBytes = 1 << 20

const storageOption = "-checkpoint-storage, or kafka.Runner.CheckpointStorage"

// openBucket opens the object store, and probes write and delete permissions.
func (a *application) openBucket(ctx context.Context) (err error) {
	if a.CheckpointStorage == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
	defer cancel()
	if a.bucket, err = objectstore.Open(ctx, a.CheckpointStorage); err == nil {
		probe := a.namePrefix() + "probe/" + randomHex(8)
		if err = a.bucket.Put(ctx, probe, strings.NewReader("")); err == nil {
			err = a.bucket.Delete(ctx, probe)
		}
	}
	if err != nil {
		return fmt.Errorf("the object store for snapshots (%s): %w", storageOption, err)
	}
	return nil
}

// snapshotObjectPrefix returns the name prefix of a key group's snapshots. The transaction number follows it.
func (a *application) snapshotObjectPrefix(group int) string {
	return fmt.Sprintf("%ssnapshots/%d/", a.namePrefix(), group)
}

// uploadSnapshot stores an announced snapshot, and queues its final record for the next transaction.
func (u *groupWorker) uploadSnapshot(snapshot *keygroup.Snapshot) {
	s := u.s
	stored := changelog.NewSnapshotRef(fmt.Sprintf("%s%d-%s", s.snapshotObjectPrefix(u.index), snapshot.Step, randomHex(8)), snapshot.Values)
	for pause := s.TransactionEvery; ; pause = min(2*pause, time.Minute) {
		err := s.bucket.Put(u.ctx, stored.Name, bytes.NewReader(snapshot.Values))
		if err == nil {
			break
		}
		if u.ctx.Err() == nil {
			s.Logger.Warn("a snapshot could not be stored, so the changelog of its key group grows; retrying", "group", u.index, "error", err, "in", pause)
		}
		select {
		case <-u.ctx.Done():
			return
		case <-time.After(pause):
		}
	}
	_ = u.copy.StoreSnapshot(stored, bytes.NewReader(snapshot.Values)) // best effort; the object store has it
	s.mu.Lock()
	defer s.mu.Unlock()
	u.snapshot.records, u.snapshot.toUpload = []changelog.Record{stored.Record(snapshot.Step)}, nil
	s.commitNow.send()
}

// openStoredSnapshot opens a snapshot that a changelog refers to.
func (a *application) openStoredSnapshot(ctx context.Context, stored changelog.SnapshotRef, read func(io.Reader) error) error {
	if a.bucket == nil {
		return keygroup.Permanent(fmt.Errorf("the application has snapshots in an object store; configure the same store as the other workers (%s)", storageOption))
	}
	r, err := a.bucket.Open(ctx, stored.Name)
	if err == nil {
		err = errors.Join(read(r), r.Close())
	}
	if errors.Is(err, fs.ErrNotExist) {
		return keygroup.Permanent(fmt.Errorf("the object store has no snapshot %s; all workers must use the same store (%s). If it was deleted, put it back, or start from scratch: %s", stored.Name, storageOption, a.resetAdvice()))
	} else if err != nil {
		return fmt.Errorf("reading the snapshot %s from the object store: %w", stored.Name, err)
	}
	return nil
}

// downloadSnapshot adds a stored snapshot to a copy.
func (a *application) downloadSnapshot(ctx context.Context, stored changelog.SnapshotRef, to *logcache.Copy) error {
	if to.HasSnapshot(stored) {
		return nil
	}
	return a.openStoredSnapshot(ctx, stored, func(r io.Reader) error { return to.StoreSnapshot(stored, r) })
}

// loadStoredSnapshot returns a stored snapshot.
func (u *groupWorker) loadStoredSnapshot(stored changelog.SnapshotRef) (changelog.Entry, error) {
	if e, ok := u.copy.CachedSnapshot(stored); ok {
		u.localBytes.Add(int64(len(e)))
		return e, nil
	}
	e := make(changelog.Entry, stored.Size)
	if err := u.s.openStoredSnapshot(u.ctx, stored, func(r io.Reader) error {
		for part := range slices.Chunk(e, 8<<20) {
			n, err := io.ReadFull(r, part)
			if u.restoredBytes.Add(int64(n)); err != nil {
				return err
			}
		}
		return nil
	}); err != nil {
		return nil, err
	}
	if !stored.Matches(e) {
		return nil, keygroup.Permanent(fmt.Errorf("the snapshot %s in the object store is corrupt; restore the original object, or start from scratch: %s", stored.Name, u.s.resetAdvice()))
	}
	_ = u.copy.StoreSnapshot(stored, bytes.NewReader(e))
	return e, nil
}

// deleteObsoleteSnapshots deletes the objects that are older than their key group's last snapshot. The collected argument has the
// transaction numbers handled by earlier calls.
func (s *session) deleteObsoleteSnapshots(collected map[int]uint64) error {
	if s.bucket == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.ctx, kafkautil.RequestTimeout)
	defer cancel()
	for _, u := range s.ownedGroupWorkers() {
		s.mu.Lock()
		needed := u.snapshotStep
		s.mu.Unlock()
		if needed <= collected[u.index] {
			continue
		}
		for o, err := range s.bucket.List(ctx, s.snapshotObjectPrefix(u.index)) {
			number, _, _ := strings.Cut(path.Base(o.Name), "-")
			if step, odd := strconv.ParseUint(number, 10, 64); err == nil && odd == nil && step < needed {
				err = s.bucket.Delete(ctx, o.Name)
			}
			if err != nil {
				return fmt.Errorf("deleting old snapshots from the object store: %w", err)
			}
		}
		collected[u.index] = needed
	}
	return nil
}
