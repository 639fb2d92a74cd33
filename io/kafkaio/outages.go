package kafkaio

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/util/outage"
)

// The client retries fetches and writes without limit, so an outage causes no error. This file reports it to the job.

// A writeOutageHook reports an outage while a producer writes nothing, because it cannot connect or the cluster has
// lost brokers. It is also the producer's [kgo.Logger], because no hook receives the errors that the client retries.
type writeOutageHook struct {
	registry *outage.Registry
	subject  string
}

func (s *topicSink) outageHook(ctx context.Context) writeOutageHook {
	return writeOutageHook{outage.FromContext(ctx), strings.TrimSpace("the Kafka destination " + s.Topic)}
}

func (h writeOutageHook) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err != nil {
		h.registry.Observe(h.subject, err)
	}
}

func (h writeOutageHook) OnProduceBatchWritten(kgo.BrokerMetadata, string, int32, kgo.ProduceBatchMetrics) {
	h.registry.End(h.subject)
}

func (writeOutageHook) Level() kgo.LogLevel { return kgo.LogLevelDebug }

// Log finds the retried errors in two messages of the client. TestAWriteWaitsForLostBrokers guards their text.
func (h writeOutageHook) Log(_ kgo.LogLevel, message string, keyvals ...any) {
	if message != "produced" && !strings.HasPrefix(message, "produce partition load error") {
		return
	}
	for _, value := range keyvals {
		if answer := lostBrokerAnswerIn(value); answer != nil {
			h.registry.Observe(h.subject, markOutage(answer))
		}
	}
}

// lostBrokerAnswerIn returns the member of lostBrokerAnswers that a logged value contains, or nil.
func lostBrokerAnswerIn(value any) error {
	err, _ := value.(error)
	summary, _ := value.(string) // the errors of a produce response are logged only as text
	for _, answer := range lostBrokerAnswers {
		if errors.Is(err, answer) || strings.Contains(summary, "("+answer.Message+":") {
			return answer
		}
	}
	return nil
}

// reportOutages reports the topics whose leaders have not answered a request for their end offsets.
func (f *fetcher) reportOutages(shards []kgo.ResponseShard) {
	failures := map[string]error{}
	for _, shard := range shards {
		req, ok := shard.Req.(*kmsg.ListOffsetsRequest)
		if !ok {
			continue
		}
		for _, t := range req.Topics {
			failures[t.Topic] = cmp.Or(failures[t.Topic], shard.Err)
		}
	}
	for topic, err := range failures {
		outage.FromContext(f.ctx).Observe("the Kafka topic "+topic, markOutage(err))
	}
}

// lostBrokerAnswers are the answers of a cluster that has lost brokers.
var lostBrokerAnswers = []*kerr.Error{
	kerr.LeaderNotAvailable, kerr.BrokerNotAvailable, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress,
	kerr.NotEnoughReplicas, kerr.NotEnoughReplicasAfterAppend,
}

// markOutage marks an error that wraps one of lostBrokerAnswers.
func markOutage(err error) error {
	return outage.MarkIf(slices.ContainsFunc(lostBrokerAnswers, func(answer *kerr.Error) bool { return errors.Is(err, answer) }), err)
}

func (c Cluster) address() string { return strings.Join(slices.Sorted(slices.Values(c.Brokers)), ",") }

// Endpoint implements [outage.Client].
func (s *topicSource) Endpoint() outage.Endpoint {
	return outage.Endpoint{Address: s.Cluster.address()}
}

// Endpoint implements [outage.Client].
func (s *topicSink) Endpoint() outage.Endpoint {
	return outage.Endpoint{Address: s.Cluster.address(), HasConnected: s.hasOpened.Load}
}
