package promises

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A dump contains all committed data of a broker. A sample stores it as cluster.json, which, unlike kfake's data files,
// does not depend on the kfake version.
type dump struct {
	Topics []dumpedTopic
	Groups map[string][]dumpedOffset
}

type dumpedOffset struct {
	Topic     string
	Partition int32
	At        int64
	Metadata  string
}

type dumpedTopic struct {
	Name       string
	ID         []byte // source positions and snapshot names contain the topic ID
	Partitions []dumpedPartition
}

type dumpedPartition struct {
	End     int64
	Records []dumpedRecord
}

type dumpedRecord struct {
	Offset     int64
	Key, Value []byte
	Headers    []kgo.RecordHeader `json:",omitempty"`
}

// dump returns the broker's committed data. The broker must have no open transactions.
func (b *broker) dump() dump {
	ctx, cancel := context.WithTimeout(b.p.Context(), time.Minute)
	defer cancel()
	admin, d := kadm.NewClient(b.client()), dump{Groups: map[string][]dumpedOffset{}}
	topics, err := admin.ListTopics(ctx)
	b.p.must(err)
	starts, err := admin.ListStartOffsets(ctx)
	b.p.must(err)
	ends, err := admin.ListEndOffsets(ctx)
	b.p.must(err)
	for _, topic := range topics.Sorted() {
		t := dumpedTopic{topic.Topic, topic.ID[:], make([]dumpedPartition, len(topic.Partitions))}
		for i := range t.Partitions {
			part, index := &t.Partitions[i], int32(i)
			part.End = ends[t.Name][index].Offset
			cl := b.client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{t.Name: {index: kgo.NewOffset().AtStart()}}),
				kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
			for next := starts[t.Name][index].Offset; next < part.End; {
				fetches := cl.PollFetches(ctx)
				b.p.must(fetches.Err())
				for _, r := range fetches.Records() {
					if next = r.Offset + 1; !r.Attrs.IsControl() {
						part.Records = append(part.Records, dumpedRecord{r.Offset, r.Key, r.Value, r.Headers})
					}
				}
			}
		}
		d.Topics = append(d.Topics, t)
	}
	groups, err := admin.ListGroups(ctx)
	b.p.must(err)
	for _, group := range groups.Groups() {
		offsets, err := admin.FetchOffsets(ctx, group)
		b.p.must(err)
		for _, o := range offsets.Sorted() {
			d.Groups[group] = append(d.Groups[group], dumpedOffset{o.Topic, o.Partition, o.At, o.Metadata})
		}
	}
	return d
}

// brokerOf returns a broker that contains each record of d at its original offset.
func (p place) brokerOf(d dump) *broker {
	data := place{T: p.T, dir: p.TempDir()}
	type fields = map[string]any
	var topics []fields
	var names []string
	for _, t := range d.Topics {
		topics, names = append(topics, fields{"name": t.Name, "id": t.ID, "partitions": len(t.Partitions), "replicas": 1}), append(names, t.Name)
	}
	data.writeJSON("meta.json", fields{"version": 1, "cluster_id": "promises"})
	data.writeJSON("topics.json", fields{"version": 1, "topics": topics})
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.DataDir(data.dir))
	p.must(err)
	p.Cleanup(cluster.Close)
	b := &broker{cluster, p}
	admin := kadm.NewClient(b.client())
	_, err = admin.AlterTopicConfigs(p.Context(), []kadm.AlterConfig{{Name: "retention.ms", Value: kadm.StringPtr("-1")}}, names...)
	p.must(err)
	for _, t := range d.Topics {
		for i, part := range t.Partitions {
			b.replay(t.Name, int32(i), part, d.startOf(t.Name, int32(i), part))
		}
	}
	for group, list := range d.Groups {
		var offsets kadm.Offsets
		for _, o := range list {
			offsets.Add(kadm.Offset{Topic: o.Topic, Partition: o.Partition, At: o.At, LeaderEpoch: -1, Metadata: o.Metadata})
		}
		p.must(admin.CommitAllOffsets(p.Context(), group, offsets))
	}
	return b
}

// startOf returns the start offset of a partition. A consumer's offset can precede the first record, if it is that of a commit
// marker.
func (d dump) startOf(topic string, partition int32, part dumpedPartition) int64 {
	start := part.End
	if len(part.Records) > 0 {
		start = part.Records[0].Offset
	}
	for _, offsets := range d.Groups {
		for _, o := range offsets {
			if o.Topic == topic && o.Partition == partition && o.At > 0 {
				start = min(start, o.At)
			}
		}
	}
	return start
}

// replay writes a partition. It reproduces gaps between offsets with deleted records, commit markers and aborted transactions.
func (b *broker) replay(topic string, partition int32, part dumpedPartition, startOffset int64) {
	ctx, plain, transactional := b.p.Context(), b.client(), b.client(kgo.TransactionalID("replay"))
	write := func(cl *kgo.Client, records []dumpedRecord) {
		var all []*kgo.Record
		for _, r := range records {
			all = append(all, &kgo.Record{Topic: topic, Partition: partition, Key: r.Key, Value: r.Value, Headers: r.Headers})
		}
		b.p.must(cl.ProduceSync(ctx, all...).FirstErr())
	}
	transact := func(records []dumpedRecord, end kgo.TransactionEndTry) {
		b.p.must(transactional.BeginTransaction())
		write(transactional, records)
		b.p.must(transactional.EndTransaction(ctx, end))
	}
	rest := append(slices.Clone(part.Records), dumpedRecord{Offset: part.End})
	if startOffset < rest[0].Offset {
		transact(make([]dumpedRecord, rest[0].Offset-1), kgo.TryAbort)
	} else {
		write(plain, make([]dumpedRecord, startOffset))
	}
	var start kadm.Offsets
	start.AddOffset(topic, partition, startOffset, -1)
	deleted, err := kadm.NewClient(plain).DeleteRecords(ctx, start)
	b.p.must(err)
	b.p.must(deleted.Error())
	for len(rest) > 1 {
		n := 1
		for n < len(rest)-1 && rest[n].Offset == rest[n-1].Offset+1 {
			n++
		}
		if gap := rest[n].Offset - rest[n-1].Offset - 1; gap == 1 {
			transact(rest[:n], kgo.TryCommit)
		} else if write(plain, rest[:n]); gap > 1 {
			transact(make([]dumpedRecord, gap-1), kgo.TryAbort)
		}
		rest = rest[n:]
	}
}
