package kafka

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
)

// This file sends control requests to workers through the queries topic. The record key of a control request has no
// pipeline fingerprint, so older versions of Millrace, which do not support control requests, ignore the record.

// A controlOp is the kind of a control request.
type controlOp string

const (
	opReport                  controlOp = "report" // the response is a workerReport
	opPause                   controlOp = "pause"  // has no response
	opAnnounceSavepointWorker controlOp = "saver"  // a savepointWorkerAnnouncement, addressed to no worker
)

// controlTimeout is how long a control request waits for the workers' responses. It is long enough for workers to
// discover a newly created queries topic.
const controlTimeout = 4 * queryTopicPollInterval

// handleControlRequest handles a request that is addressed to this session.
func (s *session) handleControlRequest(k queryRecordKey) {
	switch k.Op {
	case opReport:
		ctx, cancel := context.WithTimeout(s.ctx, kafkautil.RequestTimeout)
		defer cancel()
		value, err := json.Marshal(s.workerReport())
		k.To, k.From = nil, s.name
		s.respond(ctx, k, value, err)
	case opPause:
		s.pause()
	}
}

// A controlClient sends control requests, and reads the queries topic from the time when it was opened.
type controlClient struct {
	*consumer
	app       *application
	name      string
	requestID uint64
}

// openControlClient creates the queries topic if necessary.
func (a *application) openControlClient(ctx context.Context) (*controlClient, error) {
	c, err := a.consumeQueryTopic(ctx)
	if err != nil {
		return nil, a.addRemedyToError(err)
	}
	return &controlClient{consumer: c, app: a, name: randomHex(8)}, nil
}

func (c *controlClient) send(ctx context.Context, op controlOp, workers []string) error {
	ctx, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
	defer cancel()
	if err := c.client.ProduceSync(ctx, c.app.queryRecord(queryRecordKey{Op: op, Asker: c.name, Question: c.requestID, To: workers}, nil)).FirstErr(); err != nil {
		return c.app.addRemedyToError(fmt.Errorf("writing to topic %s: %w", c.topic, c.app.addRequiredACLToError(err, "WRITE")))
	}
	return nil
}

// receive passes records to handle until it returns true or ctx is done.
func (c *controlClient) receive(ctx context.Context, handle func(queryRecordKey, []byte) (done bool)) error {
	for ctx.Err() == nil {
		fetches := c.client.PollFetches(ctx)
		for r := range fetches.RecordsAll() {
			if k := (queryRecordKey{}); json.Unmarshal(r.Key, &k) == nil && handle(k, r.Value) {
				return nil
			}
		}
		if err := fetches.Err(); err != nil && ctx.Err() == nil && !kafkautil.IsTransient(markUnknownTopicRetriable(err)) {
			return c.app.addRemedyToError(fmt.Errorf("reading topic %s: %w", c.topic, c.app.addRequiredACLToError(err, "READ")))
		}
	}
	return nil
}

// collectWorkerResponses repeats a request until all workers have responded or controlTimeout has passed. It returns the
// responses by worker.
func (c *controlClient) collectWorkerResponses(ctx context.Context, op controlOp, workers []string) (map[string]queryResponse, error) {
	c.requestID++
	responses, parts := map[string]queryResponse{}, map[string][]byte{}
	for start := time.Now(); len(responses) < len(workers) && time.Since(start) < controlTimeout; {
		responded := slices.Collect(maps.Keys(responses))
		if err := c.send(ctx, op, withoutElements(workers, responded)); err != nil {
			return nil, err
		}
		round, cancel := context.WithTimeout(ctx, queryRetryInterval)
		err := c.receive(round, func(k queryRecordKey, value []byte) bool {
			if k.Asker != c.name || k.Question != c.requestID || !slices.Contains(workers, k.From) || len(parts[k.Answer]) != k.Part*changelog.MaxRecordBytes {
				return false
			}
			if parts[k.Answer] = append(parts[k.Answer], value...); k.Part == k.Of-1 {
				responses[k.From] = queryResponse{k, parts[k.Answer]}
			}
			return len(responses) == len(workers)
		})
		if cancel(); err != nil {
			return nil, err
		}
	}
	return responses, ctx.Err()
}

// noResponseAdvice explains a missing response to a control request.
func (r Runner) noResponseAdvice() string {
	return fmt.Sprintf("no response within %v: the worker has died, runs an older version of Millrace, or cannot read and write the topic %s", controlTimeout, r.queriesTopic())
}
