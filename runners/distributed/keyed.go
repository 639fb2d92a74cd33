package distributed

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/digests"
	"github.com/millrace/millrace/internal/runner/failingrows"
	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/model"
)

// keyedStep executes one stage of the plan, with one task per key group.
//
// It caches a key group's task between bundles only if the portable runner supplies a cache token, which guarantees
// that no other worker has modified the state. If a bundle fails, its tasks are discarded.
type keyedStep struct {
	w *worker
	transformPayload
	transformID string // transform ID
	outs        outputCollections
	marks       *markPlan
	job         *blocks.Job    // opens the tasks
	table       *digests.Table // nil unless the step keeps digests

	keepsSourceWatermark bool // see lastwatermark.go

	mu          sync.Mutex
	cachedTasks map[int]*keyGroupTask        // cached tasks that no bundle is using
	trackers    map[int]*failingrows.Tracker // by key group

	// hasProcessingTimer is set if the stage may ever have set a processing-time timer.
	hasProcessingTimer atomic.Bool
}

func newKeyedStep(w *worker, p transformPayload, id string, outs outputCollections) *keyedStep {
	marks, job := withMarkPlan(w.job)
	k := &keyedStep{w: w, marks: marks, job: job, transformPayload: p, transformID: id, outs: outs, cachedTasks: map[int]*keyGroupTask{}, trackers: map[int]*failingrows.Tracker{}}
	k.keepsSourceWatermark = needsSourceWatermarks(w.job.Plan.Stages[p.Stage])
	k.tapTable()
	return k
}

func (k *keyedStep) processElement(r *bundleContext, at int64, value []byte) error {
	return r.stepBundles[k.transformID].processElement(at, value)
}

func (k *keyedStep) begin(r *bundleContext) stepBundle {
	b := &keyedBundle{keyedStep: k, bundle: r, tasksByKeyGroup: map[int]*keyGroupTask{}}
	r.OnEnd(b.onBundleEnd)
	return b
}

// Close closes the cached tasks.
func (k *keyedStep) Close() error {
	var errs []error
	for _, t := range k.cachedTasks {
		errs = append(errs, t.Close())
	}
	return errors.Join(errs...)
}

// A keyedBundle is the per-bundle state of a keyed step.
type keyedBundle struct {
	*keyedStep
	bundle          *bundleContext
	tasksByKeyGroup map[int]*keyGroupTask
}

// keyGroupTaskOf returns the task of a key group.
func (b *keyedBundle) keyGroupTaskOf(g int) (*keyGroupTask, error) {
	if t := b.tasksByKeyGroup[g]; t != nil {
		return t, nil
	}
	token, _ := b.bundle.CacheToken()
	b.mu.Lock()
	t := b.cachedTasks[g]
	delete(b.cachedTasks, g)
	b.mu.Unlock()
	if t != nil && t.cacheToken != string(token) {
		if err := t.Close(); err != nil {
			return nil, err
		}
		t = nil
	}
	isCached := t != nil
	if !isCached {
		var err error
		t, err = b.openKeyGroup(g, string(token))
		if err != nil {
			return nil, err
		}
	}
	t.log.bundle = b.bundle
	t.SendEarly = func(list []blocks.Block) error { return b.bundle.sendBlocks(b.w.job, b.outs, list) }
	b.tasksByKeyGroup[g] = t
	if err := t.AdvanceProcessingTime(b.w.now()); err != nil || isCached {
		return t, err
	}
	if b.keepsSourceWatermark {
		return t, b.restoreSourceWatermark(g, t)
	}
	return t, b.restoreMarks(g, t)
}

// openKeyGroup restores the task of a key group. If there is a cache token, the task is reused between bundles.
func (b *keyedBundle) openKeyGroup(g int, token string) (*keyGroupTask, error) {
	failing := b.trackerOf(g)
	log := &stateLog{bundle: b.bundle, bag: b.stateBag(g), stage: b.job.Plan.Stages[b.Stage], group: g}
	task, readSaved, err := log.open(withholdingJob(b.job, failing), b.Unsaved && token != "")
	if errors.As(err, new(blocks.RefusedError)) {
		return nil, fmt.Errorf("%w: %w", errRefused, err)
	}
	if err != nil {
		return nil, err
	}
	t := newKeyGroupTask(task, token, log)
	t.failing = failing
	if !t.isNew { // another worker may have set a processing-time timer
		b.hasProcessingTimer.Store(true)
	}

	if err := b.restoreFailingRows(task, failing); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	if err := b.updateDescription(g); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	if err := b.restoreDigests(g, t, readSaved); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}

func (b *keyedBundle) processElement(_ int64, value []byte) error {
	g, data, err := decodeKeyedBlock(value)
	if err != nil {
		return err
	}
	t, err := b.keyGroupTaskOf(g)
	switch {
	case err != nil:
		return err
	case len(data) == 0:
		t.isFirstBundle = true
		return nil
	case data[0] == resumeMarker:
		return b.resume(g, t)
	case data[0] == markMarker:
		return t.receiveMark(data)
	case data[0] == sourceWatermarkMarker:
		return b.receiveSourceWatermark(g, t, data)
	case data[0] == watermarkMarker:
		port, watermark, err := decodeWatermark(data)
		if err != nil {
			return err
		}
		return t.AdvanceWatermark(port, watermark)
	case data[0] == processingTimeMarker:
		now, err := decodeProcessingTime(data)
		if err != nil {
			return err
		}
		for next := t.NextProcessingTime(); next < now; next = t.NextProcessingTime() { // fire the timers in order
			if err := t.AdvanceProcessingTime(next); err != nil {
				return err
			}
		}
		return t.AdvanceProcessingTime(now)
	}
	if err := t.EvictExcess(); err != nil {
		return err
	}
	if err := t.ProcessBlock(data); err != nil {
		return err
	}
	return b.bundle.sendBlocks(b.w.job, b.outs, t.TakeOutputBlocks())
}

// onTimer records a fired timer. The task's watermark advances only at the end of the bundle, so that all elements
// received before the timer are processed first.
func (b *keyedBundle) onTimer(timer *fnapi.Timer, family string) error {
	g, err := keyGroupOfTimer(timer)
	if err != nil {
		return err
	}
	t, err := b.keyGroupTaskOf(g)
	if err != nil {
		return err
	}
	if family == processingTimeFamily {
		b.hasProcessingTimer.Store(true)
		t.nextProcessingTimer = unknownTime
		return t.AdvanceProcessingTime(timestampFromMillis(timer.Fire))
	}
	t.firedTags = append(t.firedTags, string(timer.Tag))
	t.watermark = max(t.watermark, b.transformPayload.watermarkImpliedBy(timer))
	return nil
}

func keyGroupOfTimer(timer *fnapi.Timer) (int, error) {
	key, _, err := fnapi.CutBytes(timer.Key)
	if err != nil {
		return 0, fmt.Errorf("distributed: the portable runner sent a timer for the unknown key %x", timer.Key)
	}
	return keyGroupOf(key)
}

func (b *keyedBundle) finish() error {
	for _, g := range sortedKeys(b.tasksByKeyGroup) {
		if err := b.finishGroup(g, b.tasksByKeyGroup[g]); err != nil {
			return err
		}
	}
	return nil
}

// finishGroup advances a task's watermark and sends its output, state changes and timers to the runner.
func (b *keyedBundle) finishGroup(g int, t *keyGroupTask) error {
	if len(t.firedTags) > 0 {
		to := timestampFromMillis(t.watermark)
		if t.watermark >= fnapi.EndOfGlobalWindow {
			to = model.MaxTimestamp
		} else if b.keepsSourceWatermark {
			// The end fires all timers, perhaps in several bundles, so a timer may imply a time that no source has reached.
			to = min(to, t.EngineTask().LastWatermark())
		}
		if err := t.AdvanceWatermark(0, to); err != nil {
			return err
		}
	}
	result, err := t.log.finishBundle(t.Task)
	if err != nil {
		return err
	}
	if err := b.checkFailingRows(t, &result); err != nil {
		return err
	}
	if err := b.bundle.sendBlocks(b.w.job, b.outs, result.Blocks); err != nil {
		return err
	}
	b.saveDigests(g, t, result.Taps)
	if err := b.sendAndSaveMarks(g, t, result.Watermark); err != nil {
		return err
	}
	if b.keepsSourceWatermark && result.Next < model.EndOfGlobalWindow {
		// The timer that would hold the watermark for this work may have fired without effect.
		result.Hold = min(result.Hold, max(result.Next-1, result.Watermark))
	}
	t.setTimers(b, g, &result)
	if b.Flink {
		b.bundle.setGroupGauge(b.transformID, b.w.job.Plan.Stages[b.Stage].Head, watermarkMetric, g, int64(max(result.Reached, result.Watermark)))
	}
	t.VisitCounts(func(n *model.Node, c engine.Counts) { t.reportCounts(b.bundle, b.transformID, n, c) })
	return b.bundle.syncLosses(&b.transformPayload, b.transformID, g)
}

func (b *keyedBundle) stateBag(g int) fnapi.Bag {
	return fnapi.Bag{Transform: b.transformID, Cell: logStateID, Key: b.bundle.encodedKey(g)}
}

// onBundleEnd caches the bundle's tasks, or closes them if the bundle failed or has no cache token.
func (b *keyedBundle) onBundleEnd(failed error) {
	var toClose []*keyGroupTask
	b.mu.Lock()
	if failed != nil { // the job restarts, and must have time to read a correction
		clear(b.trackers)
	}
	for g, t := range b.tasksByKeyGroup {
		if failed != nil || t.cacheToken == "" {
			toClose = append(toClose, t)
		} else {
			b.cachedTasks[g] = t
		}
	}
	b.mu.Unlock()
	for _, t := range toClose {
		if err := t.Close(); err != nil {
			b.bundle.Logger(b.transformID).Error("failed to close a task", "error", err)
		}
	}
}
