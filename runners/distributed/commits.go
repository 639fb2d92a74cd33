package distributed

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/runner/commit"
	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// A sinkCommitter commits a sink's prepared output. The committables of all the sink's key groups are sent to a single
// key.
//
// With bounded input, it commits everything at the end. Otherwise it stores the committables in the portable runner's
// state and commits them after two bundle finalization callbacks. One callback is not enough: when a checkpoint
// completes, Flink finalizes all finished bundles, including bundles that finished after the checkpoint was taken.
// After the commit, a later bundle removes the committables from the state. If the worker dies before the removal, its
// successor repeats the commit, which is idempotent.
//
// Committables can be large, because some sinks put rows in them instead of file names. If commits keep failing, the
// job fails before the state grows too large for the runner to return. After Flink has restored a checkpoint, the
// committer first reduces the backlog of committables.
type sinkCommitter struct {
	w           *worker
	payload     transformPayload
	quarantine  *sinkQuarantine
	node        *model.Node // the sink
	transformID string      // transform ID

	finalizeMu sync.Mutex // serializes commits, because finalization callbacks may run concurrently

	mu sync.Mutex // guards the fields below
	// committed holds the committables that were committed but may still be in the state. They are identified by their
	// encoded bytes, because the committer's key may have moved to another worker and back in the meantime.
	committed map[string]bool
	// cacheToken is the cache token of the last bundle. Flink issues a new one only when it starts or restores a job, so
	// the state seen by the first bundle with a token is durable.
	cacheToken string
	// finalized holds the committables that were in the state when the last completed bundle finalization was
	// requested. finalizationCount counts the completed bundle finalizations.
	finalized         map[string]bool
	finalizationCount int
	// commitNotAttempted holds the committables that this committer received and has not tried to commit. If their prepared
	// output is missing, data was lost. If the output of any other committable is missing, it may have been committed and
	// then consumed by a reader.
	commitNotAttempted map[string]bool
	// outputMissing holds the committables whose prepared output was missing on the first commit attempt. The next bundle
	// marks them in the state, so that they do not count as committed after a restart.
	outputMissing map[string]bool
	// progressedAt is when the running commit started or last delivered output, or 0 if none is running.
	progressedAt model.Timestamp
	// failingSince is when commits began to fail, or 0. pendingErr is the error for the next bundle to return.
	failingSince            model.Timestamp
	pendingErr              error
	finalizationRequestedAt model.Timestamp // when finalization was last requested
	finalizationRetryDelay  time.Duration   // how long to wait before requesting finalization again
}

func newSinkCommitter(w *worker, p transformPayload, id string) *sinkCommitter {
	n := w.job.Plan.Stages[p.Stage].Body[0]
	return &sinkCommitter{
		w: w, payload: p, node: n, transformID: id, commitNotAttempted: map[string]bool{}, outputMissing: map[string]bool{},
		quarantine: &sinkQuarantine{sink: n, location: p.QuarantineDir, now: w.now, ids: map[string]bool{}, readFiles: map[string]bool{}},
	}
}

func (s *sinkCommitter) processElement(r *bundleContext, at int64, value []byte) error {
	return r.stepBundles[s.transformID].processElement(at, value)
}

func (s *sinkCommitter) begin(r *bundleContext) stepBundle {
	return &committerBundle{sinkCommitter: s, bundle: r}
}

// A committerBundle is the per-bundle state of a committer.
type committerBundle struct {
	*sinkCommitter
	bundle                           *bundleContext
	encodedNewCommittables           []byte
	newCommittables                  [][]byte           // the bundle's new committables; encodedNewCommittables has their combined encoding
	listed                           []sink.Committable // see abandoned.go
	isFirstBundle                    bool
	isInitialized                    bool // the bundle has the block of the keyGroupInitStep
	processingTimerFired, inputEnded bool
}

func (b *committerBundle) processElement(_ int64, value []byte) error {
	_, data, err := decodeKeyedBlock(value)
	if err != nil {
		return err
	}
	if len(data) == 0 || bytes.Equal(data, resumeBlock) {
		b.isFirstBundle = true
		b.isInitialized = b.isInitialized || len(data) == 0
		return nil
	}
	if listed, ok := bytes.CutPrefix(data, listedPrefix); ok {
		return b.receiveListed(listed)
	}
	b.encodedNewCommittables = fnapi.AppendBytes(b.encodedNewCommittables, data)
	b.newCommittables = append(b.newCommittables, bytes.Clone(data)) // data is valid only during the call
	return nil
}

func (b *committerBundle) onTimer(_ *fnapi.Timer, family string) error {
	b.processingTimerFired = b.processingTimerFired || family == processingTimeFamily
	b.inputEnded = b.inputEnded || family == eventTimeFamily
	return nil
}

const (
	// commitCheckInterval is the interval at which a committer checks for pending commits.
	commitCheckInterval = time.Second
	// finalizeTimeout is how long to wait for a finalization callback before requesting another, because the
	// requesting bundle may have been discarded silently. The timeout doubles with each retry.
	finalizeTimeout = time.Minute
	// maxFinalizeTimeout caps the doubling of finalizeTimeout.
	maxFinalizeTimeout = 10 * time.Minute
	// maxCommitFailureDuration is how long commits may keep failing before the job fails. It is also the timeout of one
	// commit.
	maxCommitFailureDuration = 10 * time.Minute
	// maxPendingBytes limits the total size of the committables whose commit has failed. Above it, the job fails.
	maxPendingBytes = 512 << 20
	// finalizationCallbackTTL is how long a finalization callback stays valid. Checkpoints may be far apart.
	finalizationCallbackTTL = 24 * time.Hour
)

func (b *committerBundle) finish() error {
	if err := b.advanceCommits(); err != nil {
		return err
	}
	return b.bundle.syncLosses(&b.payload, b.transformID, 0)
}

// advanceCommits stores the bundle's committables, and commits or schedules those that are due.
func (b *committerBundle) advanceCommits() error {
	defer b.reportQuarantinedRows()
	if b.isFirstBundle && b.w.unbounded {
		if err := b.checkOwner(); err != nil {
			return err
		}
	}
	b.reportCommitStatus()
	if err := b.recordNewCommittables(); err != nil {
		return err
	}
	key := b.bundle.encodedKey(0)
	bag := fnapi.Bag{Transform: b.transformID, Cell: logStateID, Key: key}
	if err := b.commitOversizedBacklog(bag); err != nil {
		return err
	}
	if len(b.encodedNewCommittables) > 0 {
		b.bundle.AppendToBag(bag, b.encodedNewCommittables)
	}
	if err := b.abortAbandoned(bag); err != nil {
		return err
	}
	if b.isFirstBundle || len(b.encodedNewCommittables) > 0 && !b.inputEnded {
		b.bundle.Set(b.transformID, eventTimeFamily, b.w.endOfInputTimer(key, beforeEndOfInput))
	}
	if b.w.unbounded && (b.isFirstBundle || b.processingTimerFired) {
		b.bundle.Set(b.transformID, processingTimeFamily, b.w.processingTimeTimer(key, commitCheckInterval))
	}
	switch {
	case b.inputEnded:
		return b.commitAll(bag)
	case b.processingTimerFired:
		return b.scheduleCommitWhenDurable(bag)
	}
	return nil
}

// appendCommittables appends encoded committables to the committer's bag state.
func (b *committerBundle) appendCommittables(bag fnapi.Bag, entries [][]byte) {
	var data []byte
	for _, e := range entries {
		data = fnapi.AppendBytes(data, b.encodeStoredCommittable(e))
	}
	if len(data) > 0 {
		b.bundle.AppendToBag(bag, data)
	}
}

// selectByIndex returns the elements of list at the given indexes.
func selectByIndex[T any](list []T, numbers []int) (selected []T) {
	for _, i := range numbers {
		selected = append(selected, list[i])
	}
	return selected
}

// recordNewCommittables records that no commit has been attempted for the bundle's new committables. If an earlier
// commit failed in a way that must fail the job, it returns that error.
func (b *committerBundle) recordNewCommittables() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, e := range b.newCommittables {
		if b.w.unbounded { // otherwise everything is committed once, at the end
			b.commitNotAttempted[string(e)] = true
		}
	}
	err := b.pendingErr
	b.pendingErr = nil
	return err
}

// missingOutputPrefix marks a stored committable whose prepared output was missing on the first commit attempt. The
// prefix is longer than any varint, so no unmarked committable starts with it.
var missingOutputPrefix = bytes.Repeat([]byte{0xff}, 10)

func hasMissingOutputPrefix(entry []byte) bool { return bytes.HasPrefix(entry, missingOutputPrefix) }

// readCommittables returns the committables in the bag state, both encoded and decoded.
func (b *committerBundle) readCommittables(bag fnapi.Bag) (entries [][]byte, list []sink.Committable, err error) {
	data, err := b.bundle.Get(bag).Bytes()
	for err == nil && len(data) > 0 {
		var entry []byte
		if entry, data, err = fnapi.CutBytes(data); err != nil {
			break
		}
		c, _, e := decodeCommittable(bytes.TrimPrefix(entry, missingOutputPrefix))
		entries, list, err = append(entries, entry), append(list, c), e
	}
	return entries, list, err
}

func (b *committerBundle) commitAll(bag fnapi.Bag) error {
	_, list, err := b.readCommittables(bag)
	if err != nil {
		return err
	}
	b.bundle.Clear(bag)
	if err := b.commit(list, !b.w.unbounded); err != nil { // with unbounded input, some committables may already be committed
		return err
	}
	b.sweepFailedAttempts()
	return nil
}

// commit commits the given committables in shard order. If first is true, this is the first commit attempt for all of
// them.
func (b *committerBundle) commit(list []sink.Committable, first bool) error {
	if len(list) == 0 {
		return nil
	}
	slices.SortStableFunc(list, func(a, b sink.Committable) int { return cmp.Compare(a.Shard.Index, b.Shard.Index) })
	ctx := b.bundle.Context()
	if b.w.unbounded { // limit the commit's duration, because it blocks later commits
		limited, cancel := context.WithTimeout(ctx, maxCommitFailureDuration)
		defer cancel()
		ctx = limited
	}
	ctx, endCommit := b.trackCommit(ctx)
	defer endCommit()
	err := b.quarantine.commit(ctx, list)
	b.w.recordCommit(ctx, b.node, err)
	switch outcome, missing := commit.Classify(err, commit.Attempt{First: first, AllowLoss: b.w.job.AllowDropped}); outcome {
	case commit.Failed:
		return commitError(b.node, err)
	case commit.OutputLost:
		return lostOutputError{fmt.Errorf("%w; the output was removed before it was committed, and is lost: allow the loss (-allow-dropped-state, or distributed.Runner.AllowDropped), or restore an earlier savepoint", commitError(b.node, err))}
	case commit.OutputLossAccepted:
		log := warncode.OutputLost.Report(ctxlog.WithLogger(ctx, b.bundle.Logger(b.transformID)), b.node.Name)
		log.Warn("prepared output is missing; continuing because data loss is allowed", "sink", b.node.Name, "what", missing)
	case commit.AssumedCommitted:
		log := warncode.OutputUnconfirmed.Report(ctxlog.WithLogger(ctx, b.bundle.Logger(b.transformID)), b.node.Name)
		log.Warn("prepared output is missing; assuming that it was committed and then consumed", "sink", b.node.Name, "what", missing)
	}
	return nil
}

// lostOutputError reports missing prepared output. Retrying does not help.
type lostOutputError struct{ error }

func (e lostOutputError) Unwrap() error { return e.error }

// scheduleCommitWhenDurable removes already committed committables from the state, and schedules the remaining ones to
// be committed once the state is in a completed checkpoint.
func (b *committerBundle) scheduleCommitWhenDurable(bag fnapi.Bag) error {
	entries, list, err := b.readCommittables(bag)
	if err != nil {
		return err
	}
	if b.forgetRemovedCommittables(entries) {
		b.bundle.Clear(bag)
		b.appendCommittables(bag, selectByIndex(entries, b.uncommittedIndexes(entries)))
		return nil
	}
	if len(list) == 0 {
		return nil
	}
	finalizations, ok := b.shouldRequestFinalization()
	if !ok {
		return nil
	}
	b.bundle.OnFinalize(time.Now().Add(finalizationCallbackTTL), func() error {
		b.commitCheckpointedCommittables(finalizations, entries, list)
		return nil // some runners ignore an error here, and others fail the job
	})
	return nil
}

// encodeStoredCommittable returns the stored form of a committable, with missingOutputPrefix if its output was missing.
func (s *sinkCommitter) encodeStoredCommittable(entry []byte) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.outputMissing[string(entry)] {
		return append(slices.Clone(missingOutputPrefix), entry...)
	}
	return entry
}

// forgetRemovedCommittables drops the bookkeeping for committables that are no longer in the state. It reports whether the
// state must be rewritten, to remove committed ones or to mark those with missing output.
func (s *sinkCommitter) forgetRemovedCommittables(entries [][]byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	prune := func(set map[string]bool) map[string]bool {
		remaining := map[string]bool{}
		for _, e := range entries {
			if set[string(e)] {
				remaining[string(e)] = true
			}
		}
		return remaining
	}
	s.committed, s.commitNotAttempted, s.outputMissing = prune(s.committed), prune(s.commitNotAttempted), prune(s.outputMissing)
	return len(s.committed)+len(s.outputMissing) > 0
}

// uncommittedIndexes returns the indexes of the committables in entries that are not committed yet.
func (s *sinkCommitter) uncommittedIndexes(entries [][]byte) (numbers []int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, e := range entries {
		if !s.committed[string(e)] {
			numbers = append(numbers, i)
		}
	}
	return numbers
}

// shouldRequestFinalization reports whether to request a bundle finalization callback now. It also returns the number
// of finalizations so far, with which the callback detects that another callback has run since the request.
func (s *sinkCommitter) shouldRequestFinalization() (finalizations int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.w.now()
	if s.finalizationRequestedAt != 0 && now < s.finalizationRequestedAt.Add(s.finalizationRetryDelay) {
		return 0, false
	}
	s.finalizationRequestedAt, s.finalizationRetryDelay = now, min(max(finalizeTimeout, 2*s.finalizationRetryDelay), maxFinalizeTimeout)
	return s.finalizationCount, true
}

// commitCheckpointedCommittables is the bundle finalization callback. It commits the committables that were in the
// state at two consecutive finalizations, and are therefore in a completed checkpoint. It records the finalization even
// if the commit fails, so that later committables are not delayed. The finalizations argument is the count that
// shouldRequestFinalization returned.
func (b *committerBundle) commitCheckpointedCommittables(finalizations int, entries [][]byte, list []sink.Committable) {
	b.finalizeMu.Lock()
	defer b.finalizeMu.Unlock()
	start := b.w.now()
	due, ok := b.indexesSafeToCommit(finalizations, entries)
	if !ok {
		return
	}
	var committed []int
	try := func(due []int, first bool) error {
		err := b.commit(selectByIndex(list, due), first)
		if err == nil {
			committed = append(committed, due...)
		}
		return err
	}
	untried, missed, others := b.classifyByCommitAttempt(entries, due)
	errs := []error{try(others, false), try(missed, true)} // retry earlier attempts first, because their committables are older
	if errors.Join(errs...) != nil {
		// A shard's newer committables must not be committed before its older ones.
		blockedShards := map[int]bool{}
		for _, i := range slices.Concat(others, missed) {
			blockedShards[list[i].Shard.Index] = blockedShards[list[i].Shard.Index] || !slices.Contains(committed, i)
		}
		untried = slices.DeleteFunc(untried, func(i int) bool { return blockedShards[list[i].Shard.Index] })
	}
	err := try(untried, true)
	b.recordFirstCommitAttempt(entries, untried, err)
	b.recordFinalization(entries, committed)
	tried := selectByIndex(entries, slices.DeleteFunc(due, func(i int) bool { return slices.Contains(committed, i) }))
	b.recordCommitResult(start, totalBytes(tried), errors.Join(append(errs, err)...))
}

// classifyByCommitAttempt divides the given indexes of entries into three lists: committables that this committer
// received and never tried to commit, committables whose output was missing on the first attempt, and all others.
func (s *sinkCommitter) classifyByCommitAttempt(entries [][]byte, due []int) (untried, missed, others []int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, i := range due {
		switch e := entries[i]; {
		case hasMissingOutputPrefix(e):
			missed = append(missed, i)
		case s.commitNotAttempted[string(e)]:
			untried = append(untried, i)
		default:
			others = append(others, i)
		}
	}
	return untried, missed, others
}

// recordFirstCommitAttempt records the result of the first commit attempt for the entries with the given indexes.
func (s *sinkCommitter) recordFirstCommitAttempt(entries [][]byte, untried []int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var lost lostOutputError
	for _, i := range untried {
		delete(s.commitNotAttempted, string(entries[i]))
		if errors.As(err, &lost) {
			s.outputMissing[string(entries[i])] = true
		}
	}
}

// recordCommitResult records the result of commits that started at the given time. If output is lost, a row is invalid,
// commits have failed for too long, or too many bytes are pending, it saves the error for a later bundle to return, because only a
// bundle can fail the job.
func (b *committerBundle) recordCommitResult(start model.Timestamp, waiting int, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err == nil {
		b.failingSince = 0
		return
	}
	b.bundle.Logger(b.transformID).Error("commit failed; it will be retried", "error", err)
	if b.failingSince == 0 {
		b.failingSince = start
		if b.w.localLogger != nil {
			b.w.localLogger.Error("commit failed; the portable runner's log has the retries", "error", err)
		}
	}
	var lost lostOutputError
	if errors.As(err, &lost) && len(b.outputMissing) == 0 || isInvalidRow(err) || waiting > b.w.maxPendingBytes || b.w.now() >= b.failingSince.Add(maxCommitFailureDuration) {
		b.pendingErr = err
	}
}

// indexesSafeToCommit returns the indexes of the uncommitted entries that were already in the state at the previous
// bundle finalization, and are therefore safe to commit. It returns false if another finalization callback has run
// since the current one was requested, because both callbacks may belong to the same checkpoint. The caller holds
// finalizeMu, as for recordFinalization.
func (s *sinkCommitter) indexesSafeToCommit(finalizations int, entries [][]byte) (numbers []int, ok bool) {
	if finalizations != s.finalizationCount {
		return nil, false
	}
	for _, i := range s.uncommittedIndexes(entries) {
		if s.finalized[string(entries[i])] {
			numbers = append(numbers, i)
		}
	}
	return numbers, true
}

// recordFinalization records that the given entries were in the state at a bundle finalization. The committed argument
// lists the indexes of the entries that were committed.
func (s *sinkCommitter) recordFinalization(entries [][]byte, committed []int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, i := range committed {
		s.committed[string(entries[i])] = true
	}
	s.finalized = map[string]bool{}
	for _, e := range entries {
		s.finalized[string(e)] = true
	}
	s.finalizationCount++
	s.finalizationRequestedAt, s.finalizationRetryDelay = 0, 0
}
