package promises

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

const partitions = 2

// A broker is an in-process Kafka broker with the topics "in" and "out".
type broker struct {
	*kfake.Cluster
	p place
}

// A content holds the committed records and open transactions of the topic "out". A sample stores it as broker.json.
type content struct {
	Committed []record
	Open      []transaction
}

type record struct {
	Partition  int32
	Key, Value string
}

type transaction struct {
	ID       string
	Producer int64
	Epoch    int16
	Records  []record
}

// newBroker returns a broker with n records in the topic "in".
func (p place) newBroker(n int) *broker {
	// Source positions contain the topic ID, and kfake supports fixed topic IDs only through its data files.
	data := place{T: p.T, dir: p.TempDir()}
	type fields = map[string]any
	data.writeJSON("meta.json", fields{"version": 1, "cluster_id": "promises"})
	data.writeJSON("topics.json", fields{"version": 1, "topics": []fields{
		{"name": "in", "id": []byte("the topic of in."), "partitions": partitions, "replicas": 1},
		{"name": "out", "id": []byte("the topic of out"), "partitions": partitions, "replicas": 1},
	}})
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.DataDir(data.dir))
	p.must(err)
	p.Cleanup(cluster.Close)
	b := &broker{cluster, p}
	b.produce(b.client(), "in", numbers(0, n))
	return b
}

// numbers returns the input records [from, to).
func numbers(from, to int) (list []record) {
	for i := from; i < to; i++ {
		list = append(list, record{int32(i % partitions), fmt.Sprint("k", i%37), fmt.Sprint(i)})
	}
	return list
}

// rebuildBroker returns a broker with all input, and with the output and the open transactions of the sample.
func (p place) rebuildBroker() *broker {
	var c content
	p.readJSON("broker.json", &c)
	b := p.newBroker(rows)
	b.produce(b.client(), "out", c.Committed)
	for _, t := range c.Open {
		b.reopen(t)
	}
	return b
}

// reopen recreates the open transaction t. The broker assigns a new producer ID, so EndTxn requests that use the stored
// ID are rewritten to use the new one.
func (b *broker) reopen(t transaction) {
	cl := b.client(kgo.TransactionalID(t.ID), kgo.TransactionTimeout(10*time.Minute), kgo.MaxVersions(kversion.V3_7_0()))
	b.p.must(cl.BeginTransaction())
	b.produce(cl, "out", t.Records)
	producer, epoch, err := cl.ProducerID(b.p.Context())
	b.p.must(err)
	b.ControlKey(kmsg.EndTxn.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		if end := r.(*kmsg.EndTxnRequest); end.TransactionalID == t.ID && end.ProducerID == t.Producer && end.ProducerEpoch == t.Epoch {
			end.ProducerID, end.ProducerEpoch = producer, epoch
		}
		return nil, nil, false
	})
}

func (b *broker) client(opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(b.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	b.p.must(err)
	b.p.Cleanup(cl.Close)
	return cl
}

func (b *broker) produce(cl *kgo.Client, topic string, records []record) {
	var all []*kgo.Record
	for _, r := range records {
		all = append(all, &kgo.Record{Topic: topic, Partition: r.Partition, Key: []byte(r.Key), Value: []byte(r.Value), Timestamp: written})
	}
	b.p.must(cl.ProduceSync(b.p.Context(), all...).FirstErr())
}

// content reads the topic "out". It interprets the transaction markers itself, because an open transaction would block
// a read_committed consumer.
func (b *broker) content() (c content) {
	ctx, cancel := context.WithTimeout(b.p.Context(), time.Minute)
	defer cancel()
	cl := b.client(kgo.ConsumeTopics("out"), kgo.KeepControlRecords(), kgo.FetchMaxWait(50*time.Millisecond))
	defer cl.Close() // tests poll this method
	admin := kadm.NewClient(cl)
	ends, err := admin.ListEndOffsets(ctx, "out")
	b.p.must(err)
	starts, err := admin.ListStartOffsets(ctx, "out")
	b.p.must(err)
	var left int64
	ends.Each(func(o kadm.ListedOffset) { left += o.Offset - starts["out"][o.Partition].Offset })
	open := map[[2]int64][]record{} // by producer and partition
	for left > 0 {
		fetches := cl.PollFetches(ctx)
		b.p.must(fetches.Err())
		for _, r := range fetches.Records() {
			if r.Offset >= ends["out"][r.Partition].Offset { // a running job wrote this record after the end offsets were listed
				continue
			}
			left--
			at, rec := [2]int64{r.ProducerID, int64(r.Partition)}, record{r.Partition, string(r.Key), string(r.Value)}
			switch {
			case r.Attrs.IsControl():
				if commit := r.Key[3] == 1; commit {
					c.Committed = append(c.Committed, open[at]...)
				}
				delete(open, at)
			case r.Attrs.IsTransactional():
				open[at] = append(open[at], rec)
			default:
				c.Committed = append(c.Committed, rec)
			}
		}
	}
	if len(open) == 0 {
		return c
	}
	described, err := admin.DescribeTransactions(ctx)
	b.p.must(err)
	for _, d := range described.Sorted() {
		t := transaction{ID: d.TxnID, Producer: d.ProducerID, Epoch: d.ProducerEpoch}
		for partition := range int64(partitions) {
			t.Records = append(t.Records, open[[2]int64{d.ProducerID, partition}]...)
		}
		if len(t.Records) > 0 {
			c.Open = append(c.Open, t)
		}
	}
	return c
}
