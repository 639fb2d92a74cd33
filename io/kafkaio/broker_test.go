package kafkaio_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/io/kafkaio"
)

// A testCluster is a Kafka cluster for tests, with a client for setting up topics.
type testCluster struct {
	kafkaio.Cluster
	fake   *kfake.Cluster // nil if it is a real broker
	client *kgo.Client
	admin  *kadm.Client
}

// inProcess starts an in-process Kafka cluster.
func inProcess(t testing.TB, opts ...kfake.Opt) *testCluster {
	t.Helper()
	fake, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(1)}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(fake.Close)
	return connect(t, fake, fake.ListenAddrs()...)
}

func connect(t testing.TB, fake *kfake.Cluster, addresses ...string) *testCluster {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(addresses...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return &testCluster{kafkaio.Cluster{Brokers: addresses}.AskingAgain(time.Millisecond), fake, client, kadm.NewClient(client)}
}

// everyBroker runs test against an in-process broker, and against the real broker in MILLRACE_KAFKA.
func everyBroker(t *testing.T, test func(t *testing.T, c *testCluster)) {
	t.Run("in process", func(t *testing.T) { test(t, inProcess(t)) })
	t.Run("real", func(t *testing.T) { test(t, realBroker(t)) })
}

func realBroker(t testing.TB) *testCluster {
	t.Helper()
	address := os.Getenv("MILLRACE_KAFKA")
	if address == "" {
		t.Skip("enable with: go run ./testing/services/kafka up, and the variable MILLRACE_KAFKA that it prints")
	}
	return connect(t, nil, address)
}

var topics atomic.Int64

// topic creates a topic with a unique name.
func (c *testCluster) topic(t testing.TB, partitions int32) string {
	t.Helper()
	name := fmt.Sprintf("t%d-%d-%d", topics.Add(1), os.Getpid(), time.Now().UnixNano())
	c.create(t, name, partitions)
	return name
}

func (c *testCluster) create(t testing.TB, name string, partitions int32) {
	t.Helper()
	r, err := c.admin.CreateTopic(context.Background(), partitions, 1, nil, name)
	if err == nil {
		err = r.Err
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.admin.DeleteTopics(context.Background(), name) })
	for { // wait until the topic appears in metadata responses
		topics, err := c.admin.ListTopics(context.Background(), name)
		if err != nil {
			t.Fatal(err)
		}
		if topics[name].Err == nil {
			return
		}
	}
}

// configure sets a topic configuration property.
func (c *testCluster) configure(t testing.TB, topic, name, value string) {
	t.Helper()
	answers, err := c.admin.AlterTopicConfigs(context.Background(), []kadm.AlterConfig{{Name: name, Value: &value}}, topic)
	if err == nil {
		_, err = answers.On(topic, func(r *kadm.AlterConfigsResponse) error { return r.Err })
	}
	if err != nil {
		t.Fatal(err)
	}
}

// timestampAtSecond returns the record timestamp n seconds after a fixed base time.
func timestampAtSecond(n int) time.Time { return time.Unix(1_700_000_000+int64(n), 0) }

// put writes values to a partition. The record at offset n has the timestamp timestampAtSecond(n).
func (c *testCluster) put(t testing.TB, topic string, partition int32, values ...string) {
	t.Helper()
	at := 0
	if ends, err := c.admin.ListEndOffsets(context.Background(), topic); err == nil {
		o, _ := ends.Lookup(topic, partition)
		at = int(o.Offset)
	}
	var records []*kgo.Record
	for i, v := range values {
		key, _, _ := strings.Cut(v, " ")
		records = append(records, &kgo.Record{
			Topic: topic, Partition: partition, Key: []byte(key), Value: []byte(v), Timestamp: timestampAtSecond(at + i),
		})
	}
	if err := c.client.ProduceSync(context.Background(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// numbered returns n numbered values that begin with name.
func numbered(name string, n int) (values []string) {
	for i := range n {
		values = append(values, fmt.Sprint(name, " ", i))
	}
	return values
}
