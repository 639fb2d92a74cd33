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

// A writeOutageHook reports an outage while a producer cannot connect and writes nothing.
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

// markOutage marks the answers of a cluster that has lost brokers.
func markOutage(err error) error {
	answers := []error{kerr.LeaderNotAvailable, kerr.BrokerNotAvailable, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress, kerr.NotEnoughReplicas}
	return outage.MarkIf(slices.ContainsFunc(answers, func(answer error) bool { return errors.Is(err, answer) }), err)
}
