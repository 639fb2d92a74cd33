package kafka

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/queryable"
	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/query"
	"github.com/millrace/millrace/internal/util/ctxtime"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
)

// This file executes queries. A worker reads its own key groups directly. For key groups owned elsewhere, it writes a
// request to the queries topic, which all workers read, and the owners write their responses to the same topic. Workers
// therefore need no connections to each other.

func (r Runner) queriesTopic() string { return r.App + "-queries" }

// A queryRecordKey is the record key of a query request, or of one chunk of a response.
type queryRecordKey struct {
	// Version is the pipeline fingerprint. Workers with a different fingerprint may have different types.
	Version uint64 `json:"version,string"`
	// Asker is the requesting worker, and Question is a request ID that is unique within that worker.
	Asker    string `json:"asker"`
	Question uint64 `json:"question"`
	// Groups are the key groups queried, or those that a response covers.
	Groups []int `json:"groups"`
	// Answer is "" in a request. In a response, it is an ID that all chunks of the response share.
	Answer string `json:"answer,omitempty"`
	Part   int    `json:"part,omitempty"`
	Of     int    `json:"of,omitempty"`
	// Failed reports that the record's value is an error message.
	Failed bool `json:"failed,omitempty"`
	// Op is set in control requests and their responses. To names the workers asked, and From the one that responds.
	Op   controlOp `json:"op,omitempty"`
	To   []string  `json:"to,omitempty"`
	From string    `json:"from,omitempty"`
}

// pendingQueries tracks a session's query requests that await responses.
type pendingQueries struct {
	*consumer
	consumerReady chan struct{}         // closed once consumer is set
	lastErr       atomic.Pointer[error] // the last error from the queries topic

	mu            sync.Mutex
	lastRequestID uint64
	byRequestID   map[uint64]*pendingQuery
}

type pendingQuery struct {
	ready             wakeSignal
	partialResponses  map[string][]byte // incomplete responses
	completeResponses []queryResponse
}

type queryResponse struct {
	queryRecordKey
	value []byte
}

const (
	// queryRetryInterval is how often a request is repeated, because a key group may have been moving between
	// workers.
	queryRetryInterval = 500 * time.Millisecond
	// maxConcurrentReplies limits the requests that a worker handles at once. It drops the excess, which is retried.
	maxConcurrentReplies = 256
	// queryTopicPollInterval is how often a worker checks whether the topic has been created.
	queryTopicPollInterval = 2 * time.Second
)

func (d *pendingQueries) initialize() {
	d.consumerReady, d.byRequestID = make(chan struct{}), map[uint64]*pendingQuery{}
}

func hasQueryableTables(pl *plan.Plan) bool {
	return slices.ContainsFunc(pl.Stages, func(s *plan.Stage) bool { return engine.QueryableTableInfoOf(s.Head) != nil })
}

// openQueryTopic starts to consume the queries topic from its end. A worker creates the topic only if its pipeline has
// queryable tables, and otherwise waits until a control client has created it. The worker can run without the topic, so
// errors do not end the session.
func (s *session) openQueryTopic() (opened bool) {
	for pause := queryTopicPollInterval / 16; ; {
		ready, longest := hasQueryableTables(s.blocks.Plan), queryTopicPollInterval
		var err error
		if !ready && s.memberID.Load() != nil { // control requests go only to members
			ready, err = s.hasQueryTopic(s.ctx)
		}
		if ready {
			if s.queries.consumer, err = s.consumeQueryTopic(s.ctx); err == nil {
				close(s.queries.consumerReady)
				return true
			}
		}
		if s.recordQueryError(err); err != nil {
			pause, longest = max(pause, time.Second), time.Minute
		}
		if !ctxtime.Sleep(s.ctx, pause) {
			return false
		}
		pause = min(2*pause, longest)
	}
}

func (a *application) hasQueryTopic(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
	defer cancel()
	found, err := a.listTopics(ctx, []string{a.queriesTopic()})
	return err == nil && found.Has(a.queriesTopic()), err
}

// consumeQueryTopic creates the topic if necessary, and returns a client that writes to it and consumes it from its end.
func (a *application) consumeQueryTopic(ctx context.Context) (*consumer, error) {
	end, err := a.ensureTopic(ctx, a.queriesTopic(), map[string]string{"retention.ms": "60000", "segment.ms": "60000", maxMessageBytesSetting: requiredTopicSettings[maxMessageBytesSetting]})
	if err != nil {
		return nil, err
	}
	c, err := a.newConsumer(a.queriesTopic(), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()), kgo.ProducerLinger(0))
	if err == nil {
		c.add(map[int32]kgo.Offset{0: kgo.NewOffset().At(end)})
	}
	return c, err
}

// recordQueryError records an error that may leave query requests unanswered. If the pipeline has queryable tables, it
// logs the first such error of each session.
func (s *session) recordQueryError(err error) {
	if err = s.addRemedyToError(err); err != nil && s.ctx.Err() == nil && s.queries.lastErr.Swap(&err) == nil && hasQueryableTables(s.blocks.Plan) {
		s.Logger.Warn("queries may not reach other workers", "error", err)
	}
}

// serveQueries reads the topic until the session ends.
func (s *session) serveQueries() error {
	if s.maintenance != nil || !s.openQueryTopic() {
		return nil
	}
	defer s.queries.close()
	semaphore := make(chan struct{}, maxConcurrentReplies)
	for s.ctx.Err() == nil {
		fetches := s.queries.client.PollFetches(s.ctx)
		s.recordQueryError(fetches.Err())
		for r := range fetches.RecordsAll() {
			var k queryRecordKey
			switch {
			case json.Unmarshal(r.Key, &k) != nil:
			case slices.Contains(k.To, s.name) && len(semaphore) < cap(semaphore):
				semaphore <- struct{}{}
				s.workerGoroutines.Go(func() { s.handleControlRequest(k); <-semaphore })
			case k.Version != s.fingerprint:
			case k.Answer != "" && k.Asker == s.name:
				s.queries.receiveResponseChunk(k, r.Value)
			case k.Answer == "" && k.Asker != s.name && len(semaphore) < cap(semaphore):
				semaphore <- struct{}{}
				s.workerGoroutines.Go(func() { s.answerQuery(k, r.Value); <-semaphore })
			}
		}
	}
	return nil
}

// receiveResponseChunk receives one chunk of a response. A response whose chunks arrive out of order is dropped, and the
// request is retried.
func (d *pendingQueries) receiveResponseChunk(k queryRecordKey, value []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	q := d.byRequestID[k.Question]
	if q == nil || len(q.partialResponses[k.Answer]) != k.Part*changelog.MaxRecordBytes {
		return
	}
	if q.partialResponses[k.Answer] = append(q.partialResponses[k.Answer], value...); k.Part == k.Of-1 {
		q.completeResponses = append(q.completeResponses, queryResponse{k, q.partialResponses[k.Answer]})
		delete(q.partialResponses, k.Answer)
		q.ready.send()
	}
}

// answerQuery responds for the requested key groups that this worker owns.
func (s *session) answerQuery(k queryRecordKey, request []byte) {
	ctx, cancel := context.WithTimeout(s.ctx, kafkautil.RequestTimeout)
	defer cancel()
	units := s.openGroupWorkers(k.Groups)
	if len(units) == 0 {
		return
	}
	var value []byte
	found := query.EmptyResult()
	l, err := query.Decode(s.blocks.Plan, request)
	if err == nil {
		k.Groups, err = readRows(ctx, l, units, &found)
	}
	if err == nil {
		value, err = l.EncodePartialResult(found)
	}
	s.respond(ctx, k, value, err)
}

// respond sends value, or else err, as the response to a request.
func (s *session) respond(ctx context.Context, k queryRecordKey, value []byte, err error) {
	if k.Failed = err != nil; k.Failed {
		value = []byte(err.Error())
	}
	k.Answer, k.Of = randomHex(8), (len(value)+changelog.MaxRecordBytes-1)/changelog.MaxRecordBytes
	var records []*kgo.Record
	for part := range slices.Chunk(value, changelog.MaxRecordBytes) {
		records = append(records, s.queryRecord(k, part))
		k.Part++
	}
	s.queries.client.ProduceSync(ctx, records...) // after an error, the request is retried
}

func (r Runner) queryRecord(k queryRecordKey, value []byte) *kgo.Record {
	key, _ := json.Marshal(k) // cannot fail
	return &kgo.Record{Topic: r.queriesTopic(), Key: key, Value: value}
}

// openGroupWorkers returns the groupWorkers of the given key groups that are open in this process.
func (s *session) openGroupWorkers(groups []int) (list []*groupWorker) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range groups {
		if u := s.workers[g]; u != nil && u.isOpen {
			list = append(list, u)
		}
	}
	return list
}

// readRows queries the given key groups and merges their rows into the partial result. It returns the key groups that
// it has read, which excludes any that were closed in the meantime.
func readRows(ctx context.Context, l *query.Lookup, units []*groupWorker, found *query.PartialResult) (read []int, err error) {
	for _, u := range units {
		var partial query.PartialResult
		if !u.runOnGroupGoroutine(ctx, func() {
			partial, err = l.Read(queryable.TableOf(u.group.EngineTask(l.Stage.ID)))
		}) {
			continue
		}
		if err != nil {
			return nil, err
		}
		l.Merge(found, partial)
		read = append(read, u.index)
	}
	return read, nil
}

// query repeats its request until all key groups that may have rows have responded.
func (s *session) query(ctx context.Context, q runners.Query) (runners.Answer, error) {
	l, err := query.New(s.blocks.Plan, q)
	if err != nil {
		return runners.Answer{}, err
	}
	number, waiting := s.queries.register()
	defer s.queries.unregister(number)
	found, missing := query.EmptyResult(), l.CandidateTasks(s.KeyGroups, s.KeyGroups)
	for {
		read, err := readRows(ctx, l, s.openGroupWorkers(missing), &found)
		if missing = withoutElements(missing, read); err == nil && len(missing) > 0 {
			missing, err = s.sendQueryRequest(ctx, l, queryRecordKey{Version: s.fingerprint, Asker: s.name, Question: number, Groups: missing}, waiting, &found)
		}
		switch {
		case err != nil:
			return runners.Answer{}, fmt.Errorf("reading the table %s: %w", q.Table, err)
		case len(missing) == 0:
			return l.Finish(found)
		case ctx.Err() != nil:
			reason := "they are being restored, hang, or have no worker"
			if lastErr := s.queries.lastErr.Load(); lastErr != nil {
				reason += fmt.Sprint("; the queries topic also failed: ", *lastErr)
			}
			return runners.Answer{}, fmt.Errorf("the table %s cannot be read: %w: the key groups %v have not answered; %s", q.Table, context.Cause(ctx), missing, reason)
		case s.ctx.Err() != nil:
			return runners.Answer{}, errJobEnded
		}
	}
}

// sendQueryRequest sends one request, and merges the timely responses into found. It returns the key groups that are still
// missing.
func (s *session) sendQueryRequest(ctx context.Context, l *query.Lookup, k queryRecordKey, q *pendingQuery, found *query.PartialResult) (missing []int, err error) {
	request, err := l.Encode()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, queryRetryInterval)
	defer cancel()
	select {
	case <-s.queries.consumerReady:
		s.queries.client.TryProduce(s.ctx, s.queryRecord(k, request), func(_ *kgo.Record, err error) { s.recordQueryError(err) })
	case <-ctx.Done():
	}
	for missing = k.Groups; len(missing) > 0; {
		select {
		case <-q.ready:
		case <-ctx.Done():
			return missing, nil
		}
		for _, a := range s.queries.takeCompleteResponses(q) {
			if a.Failed {
				return nil, fmt.Errorf("the query failed in another worker: %s", a.value)
			}
			if len(withoutElements(a.Groups, missing)) > 0 { // the response overlaps an earlier one, and the duplicate rows cannot be separated
				continue
			}
			partial, err := l.DecodePartialResult(a.value)
			if err != nil {
				return nil, err
			}
			l.Merge(found, partial)
			missing = withoutElements(missing, a.Groups)
		}
	}
	return nil, nil
}

func withoutElements[T comparable](list, excluded []T) []T {
	return slices.DeleteFunc(slices.Clone(list), func(x T) bool { return slices.Contains(excluded, x) })
}

func (d *pendingQueries) register() (uint64, *pendingQuery) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lastRequestID++
	d.byRequestID[d.lastRequestID] = &pendingQuery{ready: newWakeSignal(), partialResponses: map[string][]byte{}}
	return d.lastRequestID, d.byRequestID[d.lastRequestID]
}

func (d *pendingQueries) unregister(number uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.byRequestID, number)
}

func (d *pendingQueries) takeCompleteResponses(q *pendingQuery) (list []queryResponse) {
	d.mu.Lock()
	defer d.mu.Unlock()
	list, q.completeResponses = q.completeResponses, nil
	return list
}

// Query implements [runners.Querier].
func (j *job) Query(ctx context.Context, q runners.Query) (runners.Answer, error) {
	for {
		j.mu.Lock()
		s, changed := j.session, j.sessionChanged
		j.mu.Unlock()
		if s != nil {
			if a, err := s.query(ctx, q); err != errJobEnded {
				return a, err
			}
		}
		select {
		case <-changed:
		case <-j.done:
			return runners.Answer{}, fmt.Errorf("the table %s cannot be read: this worker has ended; query a running one", q.Table)
		case <-ctx.Done():
			return runners.Answer{}, fmt.Errorf("the table %s cannot be read: the job is %s: %w", q.Table, j.Report().State, context.Cause(ctx))
		}
	}
}
