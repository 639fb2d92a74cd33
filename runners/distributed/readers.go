package distributed

import (
	"errors"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/util/ctxtime"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// splitReaderCache reads the splits of a source incrementally. After each read, the remaining splits are returned to the
// portable runner. The reader stays open and is reused if this worker is asked to resume those splits.
type splitReaderCache struct {
	w           *worker
	marks       *markPlan
	job         *blocks.Job // opens the readers
	stage       int
	identity    sourceIdentity
	transformID string // transform ID
	outs        outputCollections
	mu          sync.Mutex
	idleReaders map[string]*multiSplitReader // idle readers, keyed by the encoding of their remaining splits
	readerCount int
	// waitsForInput makes a read wait for a source that pauses, instead of returning a residual.
	waitsForInput bool
	// watermarkOutputs is the result of sourceWatermarkOutputs.
	watermarkOutputs []string
}

func newSplitReaderCache(w *worker, p transformPayload, id string, outs outputCollections) *splitReaderCache {
	marks, job := withMarkPlan(w.job)
	return &splitReaderCache{w: w, marks: marks, job: job, stage: p.Stage, identity: w.sourceIdentityOf(p), transformID: id, outs: outs, idleReaders: map[string]*multiSplitReader{}, watermarkOutputs: sourceWatermarkOutputs(w.job, p.Stage, outs)}
}

// A multiSplitReader reads several splits, interleaved.
type multiSplitReader struct {
	*blocks.Task
	reportedCounts map[*model.Node]engine.Counts
	pollSize       int       // elements read between checks of the clock
	expiresAt      time.Time // when the reader is closed if it stays unused
}

const (
	// maxBundleBytes limits a bundle's output, which the runner holds in memory.
	maxBundleBytes = 16 << 20
	// readerIdleTimeout is how long an unused reader stays open after the time at which reading was due to resume.
	readerIdleTimeout = time.Minute
	// maxPollElements is the number of elements read before they are encoded and sent downstream. Fewer elements are read
	// if a poll takes longer than maxPollTime.
	maxPollElements = 4096
	maxPollTime     = 50 * time.Millisecond
)

// A residual is the unread remainder of some splits.
type residual struct {
	splits      []byte // the concatenated encodings of the splits; empty if all splits have ended
	resumeDelay time.Duration
	watermark   model.Timestamp // lower bound for the remaining elements
	isLoaded    bool            // the initial contents of the splits have been emitted
	ended       []source.Split  // as in [blocks.BundleResult]
	progress    source.Progress
}

// readWithinBudget reads from the given encoded splits and from the newly assigned splits. The sent argument is the
// limit on the bundle's output in bytes. Reading stops when that limit or timeBudget is exceeded.
func (s *splitReaderCache) readWithinBudget(r *bundleContext, splits []byte, newSplits []source.Split, timeBudget time.Duration, sent int64) (residual, error) {
	t, err := s.readerFor(splits, newSplits)
	if err != nil {
		return residual{}, err
	}
	status, err := s.pollWithinBudget(r, t, timeBudget, sent)
	var result blocks.BundleResult
	if err == nil {
		result, err = t.FinishBundle()
	}
	if err == nil {
		err = r.sendBlocks(s.w.job, s.outs, result.Blocks)
	}
	if err == nil {
		err = s.sendSourceWatermark(r, t.EngineTask())
	}
	if err != nil {
		return residual{}, errors.Join(err, t.Close())
	}
	t.VisitCounts(func(n *model.Node, c engine.Counts) {
		addCountMetrics(r, s.transformID, n, t.reportedCounts[n], c)
		t.reportedCounts[n] = c
	})
	left := residual{resumeDelay: status.ResumeAfter, watermark: result.Watermark, isLoaded: t.OutputWatermarkStatus().Loaded, ended: result.Ended}
	left.progress, err = t.Progress()
	if err != nil {
		return residual{}, errors.Join(err, t.Close())
	}
	if status.Done || len(result.Splits) == 0 {
		return left, t.Close()
	}
	for _, split := range result.Splits {
		left.splits = appendSplit(left.splits, split)
	}
	if result.NextNow < model.MaxTimestamp { // read again by NextNow, the time at which a split becomes idle
		left.resumeDelay = min(left.resumeDelay, max(0, result.NextNow.Sub(s.w.now())))
	}
	t.expiresAt = time.Now().Add(left.resumeDelay + readerIdleTimeout)
	r.OnEnd(func(failed error) { s.releaseReader(r, string(left.splits), t, failed) })
	return left, nil
}

func (s *splitReaderCache) pollWithinBudget(r *bundleContext, t *multiSplitReader, timeBudget time.Duration, sent int64) (status source.Status, err error) {
	// The reader outlives the bundle, whose outputs are valid only during this call.
	t.SendEarly = func(list []blocks.Block) error { return r.sendBlocks(s.w.job, s.outs, list) }
	defer func() { t.SendEarly = nil }()

	for start := time.Now(); ; {
		if err := t.AdvanceProcessingTime(s.w.now()); err != nil {
			return status, err
		}
		at := time.Now()
		if status, err = t.Poll(t.pollSize); err != nil {
			return status, err
		}
		if elapsed := time.Since(at); elapsed > maxPollTime {
			t.pollSize = max(1, t.pollSize/4)
		} else if elapsed < maxPollTime/4 {
			t.pollSize = min(maxPollElements, t.pollSize*2)
		}
		if err := r.sendBlocks(s.w.job, s.outs, t.TakeOutputBlocks()); err != nil {
			return status, err
		}
		if s.waitsForInput && !status.Done && status.ResumeAfter > 0 && ctxtime.Sleep(r.Context(), status.ResumeAfter) {
			continue
		}
		if status.Done || status.ResumeAfter > 0 || time.Since(start) > timeBudget || r.SentBytes() > sent || r.Context().Err() != nil {
			return status, r.Context().Err()
		}
	}
}

// readerFor returns a cached or new reader for these splits.
func (s *splitReaderCache) readerFor(encoded []byte, newSplits []source.Split) (t *multiSplitReader, err error) {
	s.mu.Lock()
	t = s.idleReaders[string(encoded)]
	delete(s.idleReaders, string(encoded))
	s.readerCount++
	index := s.readerCount
	s.mu.Unlock()
	if t == nil {
		opened, err := decodeSplits(encoded)
		if err != nil {
			return nil, err
		}
		task, err := s.job.Read(s.w.ctx, s.stage, index)
		if err != nil {
			return nil, err
		}
		t = &multiSplitReader{Task: task, reportedCounts: map[*model.Node]engine.Counts{}, pollSize: maxPollElements}
		newSplits = append(opened, newSplits...)
	}
	for _, split := range newSplits {
		t.EngineTask().RestartInitialLoad() // the split may have been added while the job was stopped
		if err := t.Add(split); err != nil {
			return nil, errors.Join(err, t.Close())
		}
	}
	return t, nil
}

// releaseReader caches a reader for the next read, and closes expired readers.
func (s *splitReaderCache) releaseReader(r *bundleContext, at string, t *multiSplitReader, failed error) {
	var toClose []*multiSplitReader
	now := time.Now()
	s.mu.Lock()
	if failed != nil || s.idleReaders[at] != nil {
		toClose = append(toClose, t)
	} else {
		s.idleReaders[at] = t
	}
	for at, other := range s.idleReaders {
		if now.After(other.expiresAt) {
			delete(s.idleReaders, at)
			toClose = append(toClose, other)
		}
	}
	s.mu.Unlock()
	for _, t := range toClose {
		if err := t.Close(); err != nil {
			r.Logger(s.transformID).Error("failed to close a reader", "error", err)
		}
	}
}

// Close closes the cached readers.
func (s *splitReaderCache) Close() error {
	var errs []error
	for _, t := range s.idleReaders {
		errs = append(errs, t.Close())
	}
	return errors.Join(errs...)
}
