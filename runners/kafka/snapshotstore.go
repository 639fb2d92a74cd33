package kafka

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/internal/util/backoff"
	"github.com/millrace/millrace/internal/util/ctxtime"
	"github.com/millrace/millrace/objectstore"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/localstate"
)

// This file stores snapshots in an object store. The changelog has two records for such a snapshot: an announcement,
// which follows the state changes of the captured transaction, and the object's name, which is written after the
// upload. Older changelog records are retained until the name is written. An object counts only if a committed record
// names it, so workers need no lock on the object store.

// minUploadedSnapshotBytes is the smallest snapshot that goes to the object store.
const minUploadedSnapshotBytes = 1 << 20

const storageOptionHint = "-checkpoint-storage, or kafka.Runner.CheckpointStorage"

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
		return fmt.Errorf("checking access to the object store for snapshots (%s): %w", storageOptionHint, err)
	}
	return nil
}

// snapshotObjectPrefix returns the name prefix of a key group's snapshots. The transaction number follows it.
func (a *application) snapshotObjectPrefix(group int) string {
	return fmt.Sprintf("%ssnapshots/%d/", a.namePrefix(), group)
}

// uploadSnapshot uploads a snapshot to the object store, and then queues the changelog record with the object's name
// for the next transaction.
func (u *groupWorker) uploadSnapshot(x *pendingSnapshot, write func(io.Writer) error) error {
	s := u.s
	name := fmt.Sprintf("%s%d-%s", s.snapshotObjectPrefix(u.index), x.Step, randomHex(8))
	for attempt := 1; ; attempt++ {
		pause := backoff.Exponential{First: s.TransactionEvery, Max: time.Minute}.After(attempt)
		stored, written := changelog.SnapshotRef{Name: name}, make(chan error, 1)
		r, w := io.Pipe()
		go func() {
			err := write(io.MultiWriter(&stored, w))
			w.CloseWithError(err)
			written <- err
		}()
		err := s.bucket.Put(u.ctx, name, r)
		r.Close()
		if readErr := <-written; errors.Is(readErr, localstate.ErrUnavailable) {
			return readErr
		} else if err = cmp.Or(err, readErr); err == nil {
			return u.queueSnapshotRecords(x, []changelog.Record{stored.Record(x.Step)}, true)
		}
		if u.ctx.Err() == nil {
			s.Logger.Warn("a snapshot could not be stored, so the changelog of its key group grows; retrying", "group", u.index, "error", err, "in", pause)
		}
		if !ctxtime.Sleep(u.ctx, pause) {
			return errSnapshotAbandoned
		}
	}
}

// openStoredSnapshot opens a snapshot in the object store and passes it to the read callback, which must consume all of it.
// It then verifies the snapshot.
func (a *application) openStoredSnapshot(ctx context.Context, stored changelog.SnapshotRef, read func(io.Reader) error) error {
	if a.bucket == nil {
		return keygroup.MarkPermanent(fmt.Errorf("the application has snapshots in an object store; configure the same store as the other workers (%s)", storageOptionHint))
	}
	found := changelog.SnapshotRef{Name: stored.Name}
	r, err := a.bucket.Open(ctx, stored.Name)
	if err == nil {
		err = errors.Join(read(io.TeeReader(r, &found)), r.Close())
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return keygroup.MarkPermanent(fmt.Errorf("the object store has no snapshot %s; all workers must use the same store (%s). If it was deleted, put it back, or start from scratch: %s", stored.Name, storageOptionHint, a.resetAdvice()))
	case errors.Is(err, changelog.ErrCorrupt) || err == nil && found != stored:
		return keygroup.MarkPermanent(fmt.Errorf("the snapshot %s in the object store is corrupt; restore the original object, or start from scratch: %s", stored.Name, a.resetAdvice()))
	case err != nil:
		return fmt.Errorf("reading the snapshot %s from the object store: %w", stored.Name, err)
	}
	return nil
}

// readStoredSnapshot returns a stored snapshot, and adds the bytes that it reads to count.
func (a *application) readStoredSnapshot(ctx context.Context, stored changelog.SnapshotRef, count *atomic.Int64) (changelog.Entry, error) {
	e := bytes.NewBuffer(make([]byte, 0, stored.Size+bytes.MinRead))
	err := a.openStoredSnapshot(ctx, stored, func(r io.Reader) error {
		_, err := e.ReadFrom(countingReader{r, count})
		return err
	})
	return e.Bytes(), err
}

// snapshotOpener returns the function with which a local store opens stored snapshots. That function adds the bytes that
// it reads to count.
func (a *application) snapshotOpener(ctx context.Context, count *atomic.Int64) localstate.SnapshotOpener {
	return func(stored changelog.SnapshotRef, read func(io.Reader) error) error {
		return a.openStoredSnapshot(ctx, stored, func(r io.Reader) error { return read(countingReader{r, count}) })
	}
}

type countingReader struct {
	io.Reader
	count *atomic.Int64
}

func (r countingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p[:min(len(p), changelog.MaxRecordBytes)])
	r.count.Add(int64(n))
	return n, err
}

// deleteObsoleteSnapshots deletes the objects that are older than their key group's latest snapshot. The collected map
// holds, for each key group, the transaction number up to which earlier calls have deleted objects.
func (s *session) deleteObsoleteSnapshots(collected map[int]uint64) error {
	if s.bucket == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.ctx, kafkautil.RequestTimeout)
	defer cancel()
	for _, u := range s.ownedGroupWorkers() {
		s.mu.Lock()
		needed := u.snapshotTransaction
		s.mu.Unlock()
		if needed <= collected[u.index] {
			continue
		}
		for o, err := range s.bucket.List(ctx, s.snapshotObjectPrefix(u.index)) {
			number, _, _ := strings.Cut(path.Base(o.Name), "-")
			if step, parseErr := strconv.ParseUint(number, 10, 64); err == nil && parseErr == nil && step < needed {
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
