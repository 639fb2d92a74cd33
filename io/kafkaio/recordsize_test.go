package kafkaio_test

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
)

// topicThatTakes creates a topic with the given max.message.bytes.
func (c *testCluster) topicThatTakes(t *testing.T, bytes string) string {
	t.Helper()
	topic := c.topic(t, 1)
	c.configure(t, topic, "max.message.bytes", bytes)
	return topic
}

// incompressibleBytes returns n incompressible bytes.
func incompressibleBytes(n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

// writeNoise writes records of n bytes to the topics in round-robin order, and returns the first error.
func writeNoise(t *testing.T, opts kafkaio.WriteOptions, n, times int, topics ...string) error {
	t.Helper()
	p := start(t, opts)
	defer p.w.Close()
	for range times {
		for _, topic := range topics {
			if err := p.w.Write(ctx, &kafkaio.Record{Topic: topic, Value: incompressibleBytes(n)}, &model.Meta{}); err != nil {
				return err
			}
		}
	}
	data, err := p.w.Prepare(ctx)
	if err == nil && data == nil {
		t.Fatal("nothing was written")
	}
	return err
}

func TestARecordMayBeAsLargeAsItsTopicAllows(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		large, usual := c.topicThatTakes(t, "3000000"), c.topic(t, 1)
		if err := writeNoise(t, kafkaio.WriteOptions{Cluster: c.Cluster, Topic: large}, 2_000_000, 2, ""); err != nil {
			t.Error(err)
		}
		if err := writeNoise(t, kafkaio.WriteOptions{Cluster: c.Cluster}, 2_000_000, 2, large); err != nil {
			t.Error(err)
		}
		err := writeNoise(t, kafkaio.WriteOptions{Cluster: c.Cluster}, 2_000_000, 1, large, usual)
		wantError(t, err, "MESSAGE_TOO_LARGE", "topic "+usual, "raise the topic's max.message.bytes")
	})
}

// The writer must apply the topic's size limit, or the client would build batches that the topic rejects.
func TestTopicWithALowerSizeLimit(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		small := c.topicThatTakes(t, "20000")
		if err := writeNoise(t, kafkaio.WriteOptions{Cluster: c.Cluster, Topic: small}, 5_000, 100, ""); err != nil {
			t.Error(err)
		}
	})
}

func TestWithoutPermissionToSeeTheLimitRecordsAreWritten(t *testing.T) {
	c := inProcess(t)
	topic := c.topicThatTakes(t, "3000000")
	c.fake.ControlKey(int16(kmsg.DescribeConfigs), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.fake.KeepControl()
		resp := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
		refused := kmsg.NewDescribeConfigsResponseResource()
		refused.ResourceName, refused.ResourceType, refused.ErrorCode = topic, kmsg.ConfigResourceTypeTopic, kerr.TopicAuthorizationFailed.Code
		resp.Resources = append(resp.Resources, refused)
		return resp, nil, true
	})
	opts := kafkaio.WriteOptions{Cluster: c.Cluster, Topic: topic}
	if err := writeNoise(t, opts, 900_000, 2, ""); err != nil {
		t.Error(err)
	}
	wantError(t, writeNoise(t, opts, 2_000_000, 1, ""), "MESSAGE_TOO_LARGE", "DESCRIBE_CONFIGS")
}

func isRejection(err error) bool { return errors.As(err, new(*engine.RejectionError)) }

// No size may pass the writer's check and then fail in the producer.
func TestARecordNearTheLimitIsWrittenOrRejected(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		p := start(t, kafkaio.WriteOptions{Cluster: c.Cluster, Topic: c.topicThatTakes(t, "20000")})
		defer p.w.Close()
		const largest = 20000 - 76
		for size := largest + 5; size > largest-5; size-- {
			err := p.w.Write(ctx, &kafkaio.Record{Value: incompressibleBytes(size)}, &model.Meta{Timestamp: model.NoTimestamp})
			if size > largest && !isRejection(err) || size <= largest && err != nil {
				t.Errorf("%d bytes: got %v", size, err)
			}
		}
		if _, err := p.w.Prepare(ctx); err != nil {
			t.Error(err)
		}
	})
}

func TestOnlyAFaultOfTheRecordIsARejection(t *testing.T) {
	c := inProcess(t)
	topic := c.topic(t, 1)
	p := start(t, kafkaio.WriteOptions{Cluster: c.Cluster, Upserts: true})
	defer p.w.Close()
	large := kafkaio.Record{Topic: topic, Key: []byte("k"), Value: make([]byte, 2_000_000)}
	for name, r := range map[string]kafkaio.Record{"size": large, "key": {Topic: topic}, "topic": {Topic: "a b", Key: large.Key}} {
		if err := p.w.Write(ctx, &r, &model.Meta{}); !isRejection(err) {
			t.Errorf("invalid %s: got %v", name, err)
		}
	}
	if prepared, err := p.w.Prepare(ctx); prepared != nil || err != nil {
		t.Errorf("prepared %q, %v; want no transaction", prepared, err)
	}

	c.fake.ControlKey(int16(kmsg.DescribeConfigs), func(r kmsg.Request) (kmsg.Response, error, bool) {
		resp := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
		resp.Resources = []kmsg.DescribeConfigsResponseResource{{ResourceName: topic, ResourceType: kmsg.ConfigResourceTypeTopic, ErrorCode: kerr.UnknownServerError.Code}}
		return resp, nil, true
	})
	if err := p.w.Write(ctx, &large, &model.Meta{}); err == nil || isRejection(err) {
		t.Errorf("with an unknown limit, got %v", err)
	}
}
