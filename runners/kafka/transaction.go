package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
)

// This file commits each key group's writes (its commit batch) in Kafka transactions. A transaction begins only when its
// commit batches are ready, so user code never holds one open.

const (
	transactionTimeout = time.Minute
	// commitBatchWaitTimeout is how long a transaction waits for a key group's commit batch. A batch that arrives later goes
	// into the next transaction.
	commitBatchWaitTimeout = 100 * time.Millisecond
)

// commitLoop commits transactions until the session ends.
func (s *session) commitLoop() error {
	timer := time.NewTimer(s.TransactionEvery)
	defer timer.Stop()
	for {
		select {
		case <-s.ctx.Done():
			return nil
		case <-timer.C:
		case <-s.commitNow:
		}
		timer.Reset(s.TransactionEvery)
		s.requestCommitBatches()
		if err := s.commit(); err != nil {
			return err
		}
	}
}

// requestCommitBatches asks each key group to hand over its pending writes for the next transaction, and waits up to
// commitBatchWaitTimeout for them.
func (s *session) requestCommitBatches() {
	var units []*groupWorker
	s.mu.Lock()
	s.collectingBatches = true
	for _, u := range s.workers {
		if u.isOpen && u.commitBatch == nil && !u.batchRequested.Swap(true) { // do not wait again for a key group that has not answered the last request
			units = append(units, u)
			u.wake.send()
		}
	}
	s.mu.Unlock()
	limit := time.NewTimer(commitBatchWaitTimeout)
	defer limit.Stop()
	for slices.ContainsFunc(units, func(u *groupWorker) bool { return u.batchRequested.Load() }) {
		select {
		case <-s.commitBatchReady:
		case <-limit.C:
			return
		case <-s.ctx.Done():
			return
		}
	}
}

// A transaction holds the writes of one Kafka transaction.
type transaction struct {
	*session
	commitBatches   []*keyGroupCommitBatch
	newKeyGroups    []int // newly opened key groups that have not been announced yet
	snapshots       map[*groupWorker][]changelog.Record
	offsets         map[int32]keyGroupPosition // by key group
	lastBlock       []*kgo.Record              // the last block for each key group
	blockBytes      []int                      // block bytes, by key group
	lastRecord      []*kgo.Record              // the last record of any kind, by key group
	changelogWrites []changelogWrite
	otherRecords    []*kgo.Record // for any topic

	failureMu          sync.Mutex
	firstErr           error
	unauthorizedTopics []string // topics
}

// A changelogWrite is a changelog record with its groupWorker.
type changelogWrite struct {
	*kgo.Record
	worker *groupWorker
}

// commit commits, in one Kafka transaction, the writes that the key groups have handed over so far.
func (s *session) commit() error {
	s.transactionMu.Lock()
	defer s.transactionMu.Unlock()
	t := s.buildTransaction()
	if len(t.offsets) == 0 {
		return nil
	}
	start := time.Now()
	if err := t.run(); err != nil {
		return err
	}
	for _, p := range t.commitBatches {
		s.logQuarantined(p.Quarantined)
		s.logRejected(p.Rejected)
	}
	s.flow.recordSent(t.lastBlock, t.blockBytes, time.Now())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.transactionCount.Add(1)
	s.stats.lastTransactionDuration, s.stats.lastTransactionAt = time.Since(start), time.Now()
	for g, r := range t.lastRecord {
		if r != nil && s.script != nil {
			s.script.sentEndOffsets[g] = r.Offset + 1
		}
	}
	for _, r := range t.changelogWrites {
		if r.worker.committedPosition = t.offsets[r.Partition]; r.worker.localStore != nil {
			r.worker.unappliedRecords = append(r.worker.unappliedRecords, r.Record)
			r.worker.hasUnappliedRecords.Store(true)
			r.worker.wake.send()
		}
	}
	for _, p := range t.commitBatches {
		if p.committed != nil {
			close(p.committed)
			continue
		}
		p.worker.batchCommitted.Store(true)
		p.worker.wake.send()
	}
	for u, written := range t.snapshots {
		x := u.snapshot
		if x.records = x.records[len(written):]; len(x.records) > 0 {
			s.commitNow.send()
			continue
		}
		x.records = nil
		if x.recordsDrained.send(); !x.hasMore {
			u.snapshot, u.changelogStartOffset, u.snapshotTransaction = nil, x.firstRecord.Offset, x.Step
		}
	}
	return nil
}

func (s *session) newTransaction() *transaction {
	return &transaction{
		session: s, snapshots: map[*groupWorker][]changelog.Record{}, offsets: map[int32]keyGroupPosition{},
		lastBlock: make([]*kgo.Record, s.KeyGroups), blockBytes: make([]int, s.KeyGroups), lastRecord: make([]*kgo.Record, s.KeyGroups),
	}
}

// run commits t, or ends the session. The caller holds the transaction lock.
func (t *transaction) run() error {
	ctx, cancel := context.WithTimeout(t.ctx, transactionTimeout)
	defer cancel()
	err := t.commit(ctx)
	if err != nil {
		t.cancel(err) // before another transaction can begin
		t.abortTransaction()
	}
	return err
}

// buildTransaction builds a transaction from the pending writes of the key groups that this worker owns.
func (s *session) buildTransaction() *transaction {
	t := s.newTransaction()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.collectingBatches = false
	for g := range s.KeyGroups {
		u := s.workers[g]
		if u != nil && u.isBeingReleased() && u.snapshot != nil && (len(u.snapshot.records) > maxSnapshotRecordsPerTransaction || u.snapshot.hasMore && !u.snapshot.usesObjectStore) {
			u.snapshot = nil // the snapshot would only delay the final transactions of the handover
		}
		if u == nil || u.commitBatch == nil && (u.snapshot == nil || u.snapshot.records == nil) {
			continue
		}
		t.offsets[int32(g)] = u.committedPosition
		if p := u.commitBatch; p != nil {
			t.commitBatches, t.offsets[int32(g)], u.commitBatch = append(t.commitBatches, p), keyGroupPosition{nextOffset: p.Next, transactionNumber: p.Step}, nil
			if p.Snapshot != nil {
				u.snapshot = s.newSnapshot(p.Snapshot)
			}
		}
		if x := u.snapshot; x != nil && x.records != nil {
			t.snapshots[u] = x.nextRecords()
		}
	}
	for g, u := range s.workers {
		if len(t.offsets) > 0 && !u.ownerAnnounced {
			t.newKeyGroups, u.ownerAnnounced = append(t.newKeyGroups, g), true
		}
	}
	return t
}

func (t *transaction) commit(ctx context.Context) error {
	if err := t.initProducerEpoch(ctx); err != nil {
		return err
	}
	if err := t.producer.BeginTransaction(); err != nil {
		return err
	}
	t.produceRecords(ctx)
	if err := t.producer.Flush(ctx); err != nil { // rule 3
		return fmt.Errorf("writing a transaction: %w", err)
	}
	t.failureMu.Lock()
	err := t.firstErr
	t.failureMu.Unlock()
	if err != nil {
		return err
	}
	t.recordChangelogEnds()
	if err := t.commitOffsets(ctx); err != nil {
		return fmt.Errorf("committing the offsets of a transaction: %w", t.addRequiredACLToError(err, "READ"))
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("committing a transaction: %w", err)
	}
	for _, p := range t.commitBatches {
		if p.claimed.Swap(true) {
			return fmt.Errorf("key group %d has ended in the middle of a transaction", p.worker.index)
		}
	}
	return t.requestCommit()
}

// requestCommit asks the cluster to commit the transaction. It waits briefly for the response even if the pipeline
// fails in the meantime. Otherwise the transaction could commit without the worker logging the elements that it
// quarantined.
func (t *transaction) requestCommit() error {
	ctx, cancel := context.WithTimeout(t.jobCtx, transactionTimeout)
	defer cancel()
	defer context.AfterFunc(t.ctx, func() {
		if errors.As(context.Cause(t.ctx), new(pipelineError)) {
			time.AfterFunc(handoverTimeout, cancel)
		} else {
			cancel()
		}
	})()
	if err := t.producer.EndTransaction(ctx, kgo.TryCommit); err != nil {
		for _, p := range t.commitBatches {
			t.logQuarantineInDoubt(len(p.Quarantined) + len(p.Rejected.Rows))
		}
		return fmt.Errorf("committing a transaction: %w", err)
	}
	return nil
}

// produceRecords hands all records to the client.
func (t *transaction) produceRecords(ctx context.Context) {
	written, blocks, state := t.onProduced, t.blocksTopic(), t.stateTopic()
	var timestamp time.Time // the record timestamp; the client replaces zero with the current time
	var buffered int64
	put := func(topic string, group int, key, value []byte) *kgo.Record {
		r := &kgo.Record{Topic: topic, Partition: int32(group), Key: key, Value: value, Timestamp: timestamp}
		if t.producer.Produce(ctx, r, written); topic == blocks {
			t.lastRecord[group] = r
		}
		// Flush early to stay within the memory budget: the Kafka client copies all buffered records into one request
		// buffer, and retains several such buffers.
		if buffered += int64(len(value)); t.memory != nil && buffered > max(t.StateMemory/64, 1<<20) {
			_, buffered = t.producer.Flush(ctx), 0 // fails only if ctx has ended, which the last Flush reports
		}
		return r
	}
	putBlocks := func(records [][][]byte, elements []int64) {
		for to, values := range records {
			keys := elementCountKeys(values, elements[to])
			for i, v := range values {
				t.lastBlock[to] = put(blocks, to, keys[i], v)
				t.blockBytes[to] += len(v)
			}
		}
	}
	var parts []*keygroup.CommitBatch
	for _, p := range t.commitBatches {
		parts = append(parts, p.CommitBatch)
		for _, r := range p.Log {
			t.changelogWrites = append(t.changelogWrites, changelogWrite{put(state, p.worker.index, r.Key, r.Value), p.worker})
		}
		timestamp = p.firstBlockAt // include the wait for the transaction in lag metrics
		err := p.Overflow.Consume(func(records [][][]byte, elements []int64) {
			putBlocks(records, elements)
			_ = t.producer.Flush(ctx) // as above
		})
		if err != nil {
			t.fail(err)
		}
		putBlocks(p.Sent, p.SentElements)
		timestamp = time.Time{}
		topic := ""
		for _, r := range p.records {
			if r.Topic != topic && !t.batchLimits.IsCached(r.Topic) {
				t.batchLimits.Fetch(ctx, t.client, r.Topic)
			}
			topic = r.Topic
			t.producer.Produce(ctx, r, written)
		}
	}
	for _, v := range t.plan.BroadcastRecords(t.newKeyGroups, parts, t.flow.wouldPauseSources(t.blockBytes)) { // rule 1
		for to := range t.KeyGroups {
			put(blocks, to, nil, v)
		}
	}
	for u, records := range t.snapshots {
		for _, r := range records {
			t.changelogWrites = append(t.changelogWrites, changelogWrite{put(state, u.index, r.Key, r.Value), u})
			u.snapshot.firstRecord = cmp.Or(u.snapshot.firstRecord, t.changelogWrites[len(t.changelogWrites)-1].Record)
		}
	}
	for _, r := range t.otherRecords {
		t.producer.Produce(ctx, r, written)
	}
}

// recordChangelogEnds stores the new end offsets of the changelog and of APP-plans in the key group positions that the
// transaction commits. It must be called after the brokers have assigned offsets to the records.
func (t *transaction) recordChangelogEnds() {
	note := func(r *kgo.Record) {
		p := t.offsets[r.Partition]
		if r.Topic == t.plansTopic() {
			p.versionsTopicEnd = r.Offset + 1
		} else {
			p.changelogEnd = r.Offset + 1
		}
		t.offsets[r.Partition] = p
	}
	for _, r := range t.changelogWrites {
		note(r.Record)
	}
	for _, r := range t.otherRecords {
		note(r)
	}
}

// onProduced is the produce callback. It may run on any goroutine.
func (t *transaction) onProduced(r *kgo.Record, err error) {
	if err == nil {
		return
	}
	err = fmt.Errorf("writing to topic %s: %w", r.Topic, err)
	switch route, isOutput := r.Context.(*kafkautil.Route); {
	case !isOutput:
		err = t.addRequiredACLToError(err, "WRITE")
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		t.recordUnauthorizedTopic(r.Topic)
		return
	case isAnyError(err, kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.MessageTooLarge, kerr.InvalidRecord, kerr.InvalidTimestamp, kerr.InvalidTopicException):
		err = pipelineError{error: route.Explain(fmt.Errorf("writing the record with the key %.40q, with the runner's credentials: %w", r.Key, err))}
	}
	t.fail(err)
}

// fail prevents the commit. It may be called from any goroutine.
func (t *transaction) fail(err error) {
	t.failureMu.Lock()
	defer t.failureMu.Unlock()
	if t.firstErr == nil {
		t.firstErr = err
	}
}

// recordUnauthorizedTopic records that writing to an output topic was denied. This error replaces any earlier one because,
// on clusters without transaction.version 2, one denied topic fails the records of all topics. The output topic must be
// the cause, since the runner wrote to its internal topics successfully at startup.
func (t *transaction) recordUnauthorizedTopic(topic string) {
	t.failureMu.Lock()
	defer t.failureMu.Unlock()
	if slices.Contains(t.unauthorizedTopics, topic) {
		return
	}
	t.unauthorizedTopics = append(t.unauthorizedTopics, topic)
	topics := "topic " + strings.Join(t.unauthorizedTopics, " and the topic ")
	t.firstErr = kafkautil.WrapPermissionError(fmt.Errorf("writing to %s: %w", topics, kerr.TopicAuthorizationFailed), kerr.TopicAuthorizationFailed,
		"WRITE and DESCRIBE", "the "+topics+", because the runner writes it with its own credentials")
}

// commitOffsets adds the key groups' offsets to the transaction. Kafka rejects them if the worker has lost its key
// groups without noticing, which fences the worker (rule 2 in doc.go).
func (t *transaction) commitOffsets(ctx context.Context) error {
	producer, epoch, err := t.producer.ProducerID(ctx)
	if err != nil {
		return err
	}
	add := kmsg.NewPtrAddOffsetsToTxnRequest()
	add.TransactionalID, add.ProducerID, add.ProducerEpoch, add.Group = t.name, producer, epoch, t.App
	if err := kafkautil.Retry(ctx, func() error {
		resp, err := add.RequestWith(ctx, t.producer)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	}); err != nil {
		return err
	}
	topic := kmsg.NewTxnOffsetCommitRequestTopic()
	topic.Topic = t.blocksTopic()
	for g, at := range t.offsets {
		at.versionsTopicEnd = max(at.versionsTopicEnd, t.versionsTopicEnd.Load())
		p := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset, p.Metadata = g, at.nextOffset, new(t.encodePosition(at))
		topic.Partitions = append(topic.Partitions, p)
	}
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group, req.Topics = t.name, producer, epoch, t.App, append(req.Topics, topic)
	return kafkautil.Retry(ctx, func() (err error) {
		if req.MemberID, req.Generation, err = t.groupGeneration(); err != nil {
			return err
		}
		resp, err := req.RequestWith(ctx, t.producer)
		if err != nil {
			return err
		}
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				if e := kerr.ErrorForCode(p.ErrorCode); e != nil {
					err = e
				}
			}
		}
		switch {
		case errors.Is(err, kerr.UnknownMemberID):
			return errFenced
		case isAnyError(err, kerr.IllegalGeneration, kerr.RebalanceInProgress): // rule 5
			return fmt.Errorf("%v: %w", err, kerr.CoordinatorLoadInProgress)
		}
		return markUnknownTopicRetriable(err)
	})
}

// abortTransaction aborts a failed transaction, so that readers need not wait for another worker to do so.
func (s *session) abortTransaction() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if s.producer.AbortBufferedRecords(ctx) == nil && s.producer.EndTransaction(ctx, kgo.TryAbort) != nil {
		_ = s.fenceMember(ctx, s.name) // fence the producer, because the client cannot abort a commit whose outcome is unknown
	}
}
