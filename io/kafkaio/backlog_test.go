package kafkaio_test

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
)

// decoded counts the records that clients decode.
type decoded struct{ atomic.Int64 }

func (d *decoded) OnFetchBatchRead(_ kgo.BrokerMetadata, _ string, _ int32, m kgo.FetchBatchMetrics) {
	d.Add(int64(m.NumRecords))
}

// produceAtOnce writes values in one batch. The client must use manual flushing.
func produceAtOnce(t *testing.T, client *kgo.Client, topic string, values []string) {
	t.Helper()
	first := kgo.AbortingFirstErrPromise(client)
	for _, v := range values {
		client.Produce(t.Context(), &kgo.Record{Topic: topic, Value: []byte(v)}, first.Promise())
	}
	if err := client.Flush(t.Context()); err != nil || first.Err() != nil {
		t.Fatal(err, first.Err())
	}
}

func producer(t *testing.T, brokers []string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(brokers...), kgo.ManualFlushing())...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func TestBatchesOfEachCompressionAndOfTransactions(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic := c.topic(t, 1)
		var committed, all []string
		for i, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
			writer := producer(t, c.Brokers, kgo.ProducerBatchCompression(codec), kgo.TransactionalID(fmt.Sprint(topic, "-", i)))
			for _, how := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
				values := numbered(fmt.Sprint(i, how), 100)
				if err := writer.BeginTransaction(); err != nil {
					t.Fatal(err)
				}
				produceAtOnce(t, writer, topic, values)
				if err := writer.EndTransaction(t.Context(), how); err != nil {
					t.Fatal(err)
				}
				if all = append(all, values...); how == kgo.TryCommit {
					committed = append(committed, values...)
				}
			}
		}
		opts := kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, ToEnd: true}
		got := read(t, kafkaio.Source(opts))
		for len(got) < len(committed) && slices.Equal(got, committed[:len(got)]) && len(got)%100 == 0 { // retry, because brokers write transaction markers asynchronously
			got = read(t, kafkaio.Source(opts))
		}
		want(t, got, committed...)
		var byClient decoded
		opts.Cluster, opts.Uncommitted = c.With(kgo.WithHooks(&byClient)), true
		want(t, read(t, kafkaio.Source(opts)), all...)
		if n := byClient.Load(); n == 0 || n > 100 {
			t.Errorf("of %d records in 10 batches, the client has decoded %d", len(all), n)
		}
	})
}

// The buffer holds one or two batches. At every second leader change, a new reader resumes from the middle of a batch.
func TestTheLeaderMovesDuringABacklog(t *testing.T) {
	c := inProcess(t, kfake.NumBrokers(3))
	topic := c.topic(t, 1)
	values, writer := numbered("a", 2000), producer(t, c.Brokers)
	for batch := range slices.Chunk(values, 50) {
		produceAtOnce(t, writer, topic, batch)
	}
	opts := kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, ToEnd: true, MaxBufferedBytes: 1 << 10}
	src, r := open(t, opts)
	defer func() { r.Close() }()
	var got []string
	for moves, done := 0, false; !done; {
		status, err := r.Read(t.Context(), 7, func(rec *kafkaio.Record, _ model.Timestamp) { got = append(got, string(rec.Value)) })
		if done = status.Done; err != nil {
			t.Fatal(err)
		}
		if len(got) < (moves+1)*420 {
			continue
		}
		if err := c.fake.MoveTopicPartition(topic, 0, (c.fake.LeaderFor(topic, 0)+1)%3); err != nil {
			t.Fatal(err)
		}
		if moves++; moves%2 == 0 {
			r.Close()
			next, err := src.Open(t.Context(), r.Position())
			if err != nil {
				t.Fatal(err)
			}
			r = next
		}
	}
	want(t, got, values...)
}

func TestTheClientDecodesNoRecordsOverTLSEither(t *testing.T) {
	server := httptest.NewTLSServer(nil) // used only for its certificate
	defer server.Close()
	trusting := &tls.Config{RootCAs: x509.NewCertPool()}
	trusting.RootCAs.AddCert(server.Certificate())
	fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"), kfake.EnableSASL(), kfake.TLS(server.TLS), kfake.Superuser("PLAIN", "ann", "s3cret"))
	if err != nil {
		t.Fatal(err)
	}
	defer fake.Close()
	ann := plain.Auth{User: "ann", Pass: "s3cret"}.AsMechanism()
	produceAtOnce(t, producer(t, fake.ListenAddrs(), kgo.DialTLSConfig(trusting), kgo.SASL(ann)), "t", numbered("a", 100))
	var byClient decoded
	cluster := kafkaio.Cluster{Brokers: fake.ListenAddrs(), TLS: trusting, SASL: []sasl.Mechanism{ann}}.With(kgo.WithHooks(&byClient))
	want(t, read(t, kafkaio.Source(kafkaio.ReadOptions{Cluster: cluster, Topics: []string{"t"}, ToEnd: true})), numbered("a", 100)...)
	if n := byClient.Load(); n == 0 || n > 10 {
		t.Errorf("the client has decoded %d records", n)
	}
}
