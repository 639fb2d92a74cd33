package checkpointer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/remote"
	"github.com/millrace/millrace/internal/util/backoff"
	"github.com/millrace/millrace/internal/util/ctxtime"
	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/objectstore"
	"github.com/millrace/millrace/runners"
)

// Backoff limits and timeouts for uploads.
const (
	minUploadBackoff = time.Second
	maxUploadBackoff = time.Minute
	// claimTimeout is how long a starting job waits to claim the storage location.
	claimTimeout = 30 * time.Second
	// finalUploadTimeout is how long an ended job waits for its last upload.
	finalUploadTimeout = time.Minute
)

// An uploader copies checkpoints to an object store sequentially, in its own goroutine. It lasts for one call of
// Run, and is active during each attempt.
//
// Checkpoints queue while an upload is in progress. The newest one supersedes the other queued ones, except
// savepoints.
type uploader struct {
	url            string
	bucket         objectstore.Bucket
	remoteUploader *remote.Uploader
	log            *slog.Logger
	minBackoff     time.Duration // minimum backoff after a failure

	stop           context.CancelFunc // stops the attempt's uploads
	uploadLoopDone chan struct{}      // closed when the upload goroutine has exited

	mu            sync.Mutex
	queue         []queuedUpload // oldest first
	uploading     bool           // an upload is in progress
	stateChanged  chan struct{}  // closed when any field guarded by mu changes
	lastQueued    *checkpoint.Manifest
	firstQueued   *checkpoint.Manifest // the first checkpoint queued in this call of Run
	lastUploaded  *checkpoint.Manifest
	report        runners.ShippingReport
	lastUploadErr error // the last upload error
}

type queuedUpload struct {
	*checkpoint.PinnedCheckpoint
	committed bool
}

// openUploader opens the checkpoint storage, or returns nil if none is configured.
func openUploader(ctx context.Context, c Config) (*uploader, error) {
	switch {
	case c.Storage == "":
		return nil, nil
	case c.Dir == "":
		return nil, errors.New("direct: uploading checkpoints needs a state directory (-state-dir, or millrace.Options.StateDir)")
	case c.Host.Driver != nil:
		return nil, errors.New("direct: a simulated job cannot upload checkpoints")
	}
	bucket, err := objectstore.Open(ctx, c.Storage)
	if err != nil {
		return nil, err
	}
	host, err := os.Hostname()
	if err != nil {
		host = "an unknown host"
	}
	s := &uploader{url: c.Storage, bucket: bucket, log: c.Log.With("to", c.Storage), minBackoff: cmp.Or(c.UploadBackoff, minUploadBackoff), stateChanged: make(chan struct{})}
	s.report.To = c.Storage
	s.remoteUploader = remote.NewUploader(bucket, c.Storage, remote.Options{
		Retain: c.Retain, By: fmt.Sprintf("process %d on %s", os.Getpid(), host), Now: time.Now,
	})
	return s, nil
}

// start begins to upload checkpoints from store in the background, until stopUploads is called. It rejects a URL owned by
// another state directory. If the object store is unavailable, the job continues and uploads are retried.
func (s *uploader) start(ctx context.Context, store *checkpoint.Store) error {
	claiming, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	err := s.remoteUploader.Claim(claiming, store)
	switch {
	case remote.IsPermanent(err):
		return permanentError{err}
	case err != nil:
		s.recordFailure(err)
	}
	ctx, s.stop = context.WithCancel(context.WithoutCancel(ctx))
	s.uploadLoopDone = make(chan struct{})
	s.mu.Lock()
	s.lastUploaded = nil
	s.mu.Unlock()
	go func() {
		defer close(s.uploadLoopDone)
		s.runUploadLoop(ctx, store)
	}()
	return nil
}

// stopUploads stops the attempt's uploads. If wait is set, it first finishes the queued ones.
func (s *uploader) stopUploads(ctx context.Context, wait bool) {
	if wait {
		timeout := time.NewTimer(finalUploadTimeout)
		defer timeout.Stop()
		err := s.awaitCondition(ctx, timeout.C, func() bool { return !s.uploading && len(s.queue) == 0 })
		if err != nil {
			s.log.Error("the last checkpoint was not uploaded", "failure", err)
		}
	}
	s.stop()
	<-s.uploadLoopDone
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.queue {
		w.Release()
	}
	s.queue = nil
}

// enqueue queues a checkpoint for upload.
func (s *uploader) enqueue(k *checkpoint.PinnedCheckpoint, committed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastQueued = k.Manifest
	if s.firstQueued == nil {
		s.firstQueued = k.Manifest
	}
	s.queue = append(s.queue, queuedUpload{k, committed})
	s.dropSuperseded()
	s.wakeWaiters()
}

// dropSuperseded removes all queued checkpoints except the newest one and savepoints.
func (s *uploader) dropSuperseded() {
	last := len(s.queue) - 1
	kept := s.queue[:0]
	for i, w := range s.queue {
		if i < last && w.Manifest.Savepoint == "" {
			w.Release()
			continue
		}
		kept = append(kept, w)
	}
	s.queue = kept
}

// wakeWaiters wakes all goroutines blocked in awaitCondition or awaitNextUpload.
func (s *uploader) wakeWaiters() {
	close(s.stateChanged)
	s.stateChanged = make(chan struct{})
}

// awaitCondition waits until the condition holds, or returns the reason for giving up. It evaluates the condition with mu
// held.
func (s *uploader) awaitCondition(ctx context.Context, timeout <-chan time.Time, is func() bool) error {
	for {
		s.mu.Lock()
		done, ended, last, changed := is(), s.report.Ended, s.lastUploadErr, s.stateChanged
		inARow := s.report.InARow
		s.mu.Unlock()
		switch {
		case done:
			return nil
		case ended:
			return last
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-timeout:
			if inARow > 0 {
				return fmt.Errorf("the upload timed out after failing %s; the last failure: %w", plural.Format(inARow, "time"), last)
			}
			return errors.New("the upload timed out")
		}
	}
}

// awaitUpload waits until checkpoint id, or a newer one, is uploaded.
func (s *uploader) awaitUpload(ctx context.Context, id uint64, timeout time.Duration) error {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	return s.awaitCondition(ctx, timer.C, func() bool { return s.lastUploaded != nil && s.lastUploaded.ID >= id })
}

func (s *uploader) runUploadLoop(ctx context.Context, store *checkpoint.Store) {
	delays := backoff.Exponential{First: s.minBackoff, Max: maxUploadBackoff}
	failures := 0
	for {
		w, ok := s.awaitNextUpload(ctx)
		if !ok {
			return
		}
		err := s.upload(ctx, store, w)
		if !s.recordResult(w, err, ctx.Err() != nil) {
			return
		}
		if err == nil {
			failures = 0
			continue
		}
		failures++
		ctxtime.Sleep(ctx, delays.After(failures))
	}
}

// awaitNextUpload waits for a checkpoint to upload.
func (s *uploader) awaitNextUpload(ctx context.Context) (queuedUpload, bool) {
	for ctx.Err() == nil {
		s.mu.Lock()
		if len(s.queue) > 0 {
			w := s.queue[0]
			s.queue = slices.Delete(s.queue, 0, 1)
			s.uploading = true
			s.mu.Unlock()
			return w, true
		}
		changed := s.stateChanged
		s.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return queuedUpload{}, false
}

func (s *uploader) upload(ctx context.Context, store *checkpoint.Store, w queuedUpload) error {
	if err := s.remoteUploader.Claim(ctx, store); err != nil {
		return err
	}
	removing, err := s.remoteUploader.Upload(ctx, w.PinnedCheckpoint, w.committed)
	if removing != nil && ctx.Err() == nil {
		s.log.Warn("old uploaded checkpoints could not be removed; retrying after the next upload", "failure", removing)
	}
	return err
}

// recordResult records the result of uploading w, and reports whether the uploader should keep running.
func (s *uploader) recordResult(w queuedUpload, err error, stopped bool) bool {
	if err != nil && !stopped {
		s.recordFailure(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.wakeWaiters()
	s.uploading = false
	switch {
	case err == nil:
		w.Release()
		if n := s.report.InARow; n > 0 || s.lastUploaded == nil {
			s.log.Info("checkpoints are being uploaded", "checkpoint", w.Manifest.ID, "failed before", n)
		}
		s.lastUploaded, s.report.InARow = w.Manifest, 0
		return true
	case stopped || remote.IsPermanent(err):
		w.Release()
		return false
	case remote.IsLocalCheckpointLost(err):
		w.Release()
		return true
	}
	s.queue = slices.Insert(s.queue, 0, w)
	s.dropSuperseded()
	return true
}

// recordFailure records a failed upload.
func (s *uploader) recordFailure(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.report.Failed++
	s.report.InARow++
	s.lastUploadErr, s.report.LastFailure = err, err.Error()
	switch {
	case remote.IsPermanent(err):
		s.report.Ended = true
		s.log.Error("checkpoint uploads have stopped permanently", "failure", err)
	case remote.IsLocalCheckpointLost(err):
		s.log.Error("a checkpoint is corrupt or was removed before its upload; skipping it and uploading newer ones", "failure", err)
	default:
		s.log.Warn("a checkpoint could not be uploaded; retrying", "failure", err, "in a row", s.report.InARow)
	}
}

func (s *uploader) status() runners.ShippingReport {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.report
	switch {
	case s.lastUploaded != nil:
		r.Checkpoint = s.lastUploaded.ID
		r.Lag = max(0, s.lastQueued.Created.Sub(s.lastUploaded.Created))
	case s.firstQueued != nil:
		r.Lag = max(0, s.lastQueued.Created.Sub(s.firstQueued.Created))
	}
	return r
}

// startUploads starts the uploader, and queues the restored checkpoint first.
func (d *directorySaver) startUploads() error {
	if d.jobState.uploads == nil {
		return nil
	}
	if err := d.jobState.uploads.start(d.Context, d.store); err != nil {
		return err
	}
	if from := d.restorePlan.From; from != nil {
		d.queueUpload(from, d.store.SinksCommitted())
	}
	return nil
}

// queueUpload queues m for upload, if uploads are enabled.
func (d *directorySaver) queueUpload(m *checkpoint.Manifest, committed bool) {
	if d.jobState.uploads == nil {
		return
	}
	k, err := d.store.Pin(m.ID)
	if err != nil {
		d.Log.Error("a checkpoint cannot be opened for upload; skipping it", "failure", err)
		return
	}
	d.jobState.uploads.enqueue(k, committed)
}

// awaitUpload waits until m is uploaded if CommitAfterUpload is set, and otherwise returns immediately. The checkpoint
// must already be queued for upload.
func (d *directorySaver) awaitUpload(m *checkpoint.Manifest) error {
	if !d.CommitAfterUpload {
		return nil
	}
	if err := d.jobState.uploads.awaitUpload(d.Context, m.ID, d.Timeout); err != nil {
		return fmt.Errorf("checkpoint %d is saved but not uploaded yet, and sinks commit only after the upload (to accept duplicates after a failover instead, pass -commit-after-upload=false, or set millrace.Options.CommitBeforeUpload): %w", m.ID, err)
	}
	return nil
}
