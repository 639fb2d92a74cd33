package kafka

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/internal/util/quota"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
)

// A session is one period of a worker's membership in the consumer group. It lasts from joining until the first error,
// after which the worker rejoins with a new session and a new name.
type session struct {
	*application
	job         *job
	jobCtx, ctx context.Context
	cancel      context.CancelCauseFunc
	name        string // the client ID and transactional ID
	pipelineVersion
	startedAt            time.Time
	backgroundGoroutines sync.WaitGroup // all goroutines except the groupWorkers
	workerGoroutines     sync.WaitGroup // the groupWorkers

	membership
	producer           *kgo.Client                   // replaced only while transactionMu is held
	unansweredRequests *kafkautil.UnansweredRequests // the producer's requests that got no response
	fetcher            *consumer
	batchLimits        kafkautil.BatchLimits
	flow               flowController
	rateLimitShares    []*quota.Share // by stage
	sideInputLimit     keygroup.SideInputLimit
	queries            pendingQueries
	script             *scriptedInput // nil unless the pipeline has a scripted test source, or the session takes a savepoint
	maintenance        *maintenanceOp // nil in a normal session

	commitNow        wakeSignal // start a transaction now
	commitBatchReady wakeSignal // a groupWorker has responded to the request for its commit batch
	fetchesChanged   wakeSignal // the partitions to fetch have changed
	standbysChanged  wakeSignal // the standbys have changed
	membersLost      wakeSignal // other members of the consumer group may have died
	jobEnded         wakeSignal // the job has finished
	// transactionMu is locked from the time that the key groups' pending writes are collected until they are committed.
	transactionMu    sync.Mutex
	transactionCount atomic.Int64
	// localStoreMu is held while acquiring a local store, so that a standby cannot take a groupWorker's local store.
	localStoreMu sync.Mutex
	// snapshotSlots limits how many snapshots are read from the local stores at once.
	snapshotSlots chan struct{}

	mu                sync.Mutex
	plan              *keygroup.Plan // nil until the first assignment
	workers           map[int]*groupWorker
	standbys          map[int]*standbyReplica
	collectingBatches bool // a transaction is waiting for commit batches
	closing           bool // the session opens no more key groups
	stats             sessionStats
}

// A pipelineVersion identifies the version of a worker's pipeline. Versions that can run side by side share a
// compatKey, so all members of the consumer group have the same compatKey.
type pipelineVersion struct {
	fingerprint uint64
	compatKey   string
	// raisesLevel is set if the application had a lower format level when the worker started.
	raisesLevel bool
}

// newPipelineVersion describes the last of an application's versions.
func newPipelineVersion(all []*versions.Version) pipelineVersion {
	return pipelineVersion{
		fingerprint: all[len(all)-1].Fingerprint,
		compatKey:   versions.CompatibilityKey(all),
		raisesLevel: versions.RaisesLevel(all),
	}
}

// protocol returns the consumer group protocol of the version's ordinary workers.
func (v pipelineVersion) protocol() string { return "millrace-" + v.compatKey }

// A wakeSignal wakes a goroutine. Multiple sends coalesce.
type wakeSignal chan struct{}

func (s wakeSignal) send() {
	select {
	case s <- struct{}{}:
	default:
	}
}

func newWakeSignal() wakeSignal { return make(wakeSignal, 1) }

func randomHex(bytes int) string {
	b := make([]byte, bytes)
	rand.Read(b)
	return hex.EncodeToString(b)
}

// namePrefix returns the prefix that is unique to the names of this application's workers.
func (a *application) namePrefix() string { return a.App + "-" + a.id + "-" }

func newSession(ctx context.Context, j *job, a *application, v pipelineVersion, e *maintenanceOp) *session {
	s := &session{
		application: a, job: j, jobCtx: ctx, maintenance: e, name: a.namePrefix() + randomHex(6), pipelineVersion: v, startedAt: time.Now(), workers: map[int]*groupWorker{},
		commitNow: newWakeSignal(), commitBatchReady: newWakeSignal(), fetchesChanged: newWakeSignal(), standbysChanged: newWakeSignal(), membersLost: newWakeSignal(), jobEnded: newWakeSignal(),
	}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	s.snapshotSlots = make(chan struct{}, 2)
	s.queries.initialize()
	s.rateLimitShares = keygroup.NewRateLimitShares(len(a.blocks.Plan.Stages), a.KeyGroups)
	s.sideInputLimit = make(keygroup.SideInputLimit, runtime.GOMAXPROCS(0))
	s.flow.initWindows(a.KeyGroups, a.TransactionEvery, a.bufferSizePerKeyGroup(maxFlowWindowBytes))
	if s.script = newScriptedInput(a.blocks.Plan); e != nil && e.pausesTimeAndSources {
		s.script = emptyScriptedInput()
	}
	return s
}

// run runs the session. It returns nil if the job has finished.
func (s *session) run() error {
	defer s.close()
	if err := s.open(); err != nil {
		return err
	}
	for _, f := range []func() error{s.commitLoop, s.runFetchLoop, s.runCleanupLoop, s.pollGroupErrors, s.runScriptedSources, s.serveQueries, s.replicateStandbys} {
		s.runInBackground(f)
	}
	result := runners.ErrStopped
	select {
	case <-s.ctx.Done():
		return s.retryIfFenced(context.Cause(s.ctx))
	case <-s.jobEnded:
		result = nil
	case <-s.job.stopping:
	}
	s.mu.Lock()
	s.closing = true
	s.mu.Unlock()
	s.releaseKeyGroups(s.ownedGroupWorkers(), true)
	if result != nil && s.ctx.Err() != nil {
		return s.retryIfFenced(context.Cause(s.ctx))
	}
	return result
}

// runInBackground runs f in a goroutine. An error from f ends the session.
func (s *session) runInBackground(f func() error) {
	s.backgroundGoroutines.Go(func() {
		if err := f(); err != nil {
			s.cancel(err)
		}
	})
}

func (s *session) open() (err error) {
	if err := s.openProducer(); err != nil {
		return err
	}
	partitionBytes := s.bufferSizePerKeyGroup(1 << 20)
	if s.fetcher, err = s.newConsumer(s.blocksTopic(), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(200*time.Millisecond),
		kgo.FetchMaxBytes(int32(min(16<<20, s.KeyGroups*partitionBytes))), kgo.FetchMaxPartitionBytes(int32(partitionBytes)), kgo.ConsumeResetOffset(kgo.NoResetOffset())); err != nil {
		return err
	}
	return s.joinGroup()
}

// close ends the session. It leaves the consumer group only after the session can no longer commit, because key groups
// may be released only between transactions (rule 4 in doc.go).
func (s *session) close() {
	s.cancel(errJobEnded)
	s.mu.Lock()
	s.closing = true
	s.mu.Unlock()
	s.backgroundGoroutines.Wait()
	s.leaveGroup()
	if s.producer != nil {
		s.producer.Close()
	}
	if s.fetcher != nil {
		s.fetcher.close()
	}
	closed := make(chan struct{})
	go func() { s.workerGoroutines.Wait(); close(closed) }()
	select {
	case <-closed:
	case <-time.After(handoverTimeout):
		s.Logger.Warn("user code has not returned although its context is cancelled; none of its further work is committed")
	}
}

// ownedGroupWorkers returns the groupWorkers, ordered by key group.
func (s *session) ownedGroupWorkers() (list []*groupWorker) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range slices.Sorted(maps.Keys(s.workers)) {
		list = append(list, s.workers[g])
	}
	return list
}

// openKeyGroups opens newly assigned key groups in the background, while the others keep running.
func (s *session) openKeyGroups(groups []int32) error {
	if s.plan == nil { // no lock is needed, because only this goroutine sets s.plan
		s.transactionMu.Lock()
		err := s.initProducerEpoch(s.ctx)
		s.transactionMu.Unlock()
		if err = cmp.Or(err, s.refreshVersionsTopicEnd()); err != nil {
			return err
		}
		if s.maintenance != nil && s.maintenance.runsBeforeKeyGroups {
			s.runMaintenance()
			return nil
		}
		plan, err := s.recordCurrentVersion(s.ctx)
		if err != nil {
			return err
		}
		s.mu.Lock()
		s.plan = plan
		s.mu.Unlock()
		s.runMaintenance()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing {
		return nil
	}
	s.Logger.Info("the worker is assigned key groups", "groups", fmt.Sprint(groups), "of", s.KeyGroups)
	var units []*groupWorker
	for _, g := range groups {
		u := newGroupWorker(s, int(g))
		units, s.workers[u.index] = append(units, u), u
		s.workerGoroutines.Go(u.run)
	}
	s.membersLost.send()
	s.standbysChanged.send()
	s.runInBackground(func() error { return s.readChangelogs(units) })
	return nil
}

// handoverTimeout limits two waits when a key group moves to another worker: the wait for its current operation to
// finish, and the wait for its final writes to commit. After a timeout, the next owner repeats the uncommitted work.
const handoverTimeout = 10 * time.Second

// awaitHandoverReady waits until none of the given key groups is in a long operation, such as a snapshot. The key
// groups are released together, so those that are ready keep processing during the wait. It returns the key groups that
// can commit their final writes, which excludes any that are still being restored.
func (s *session) awaitHandoverReady(units []*groupWorker) []*groupWorker {
	s.mu.Lock()
	open := slices.DeleteFunc(slices.Clone(units), func(u *groupWorker) bool { return !u.isOpen })
	s.mu.Unlock()
	limit, cancel := context.WithTimeout(s.ctx, handoverTimeout)
	defer cancel()
	var all sync.WaitGroup
	for i, u := range open {
		all.Go(func() {
			if !u.runOnGroupGoroutine(limit, func() { u.releasing = true }) {
				open[i] = nil
				s.logHandoverTimeout(u)
			}
		})
	}
	all.Wait()
	return slices.DeleteFunc(open, func(u *groupWorker) bool { return u == nil })
}

// logHandoverTimeout logs that the worker has stopped waiting for a key group.
func (s *session) logHandoverTimeout(u *groupWorker) {
	select {
	case <-u.done:
	default:
		if s.ctx.Err() == nil {
			s.Logger.Warn("the handover of a key group timed out; its next owner will repeat the uncommitted work", "group", u.index, "after", handoverTimeout)
		}
	}
}

// releaseKeyGroups lets key groups commit their pending work, and closes them. The last argument is true if the worker
// is stopping.
func (s *session) releaseKeyGroups(units []*groupWorker, last bool) {
	ready := s.awaitHandoverReady(units)
	for _, u := range units {
		u.requestRelease(last)
	}
	limit, cancel := context.WithTimeout(s.ctx, handoverTimeout)
	defer cancel()
	for _, u := range ready {
		select {
		case <-u.done:
		case <-limit.Done():
			s.logHandoverTimeout(u)
		}
	}
	s.transactionMu.Lock() // rule 4
	defer s.transactionMu.Unlock()
	for _, u := range ready {
		select {
		case <-u.done: // the local store may lack the last records of a snapshot
			records, _, _ := u.takeCommittedRecords()
			_ = u.applyToLocalStore(records) // on error, the next restore fetches these records from Kafka
		default:
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, u := range units {
		if u.cancel(); s.workers[u.index] == u {
			delete(s.workers, u.index)
			s.stats.addReleasedKeyGroup(u, last)
		}
	}
	s.flow.reset()
	for _, u := range s.workers {
		u.wake.send()
	}
	s.fetchesChanged.send()
	s.standbysChanged.send()
}
