package kafkaio_test

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
)

// doesNotKnow makes the brokers respond with UnknownTopicOrPartition for a topic.
func (c *testCluster) doesNotKnow(topic string, times int, request kmsg.Key, brokers ...int32) {
	c.fake.Fault(kfake.Fault{Keys: []kmsg.Key{request}, Nodes: brokers, Topic: topic, Err: kerr.UnknownTopicOrPartition, Count: times})
}

// A broker that has just started may not have topic metadata yet.
func TestOldMetadataIsNoProofThatATopicWasDeleted(t *testing.T) {
	for name, forget := range map[string]func(c *testCluster, topic string){
		"one stale response":                func(c *testCluster, topic string) { c.doesNotKnow(topic, 1, kmsg.Metadata) },
		"all brokers temporarily stale":     func(c *testCluster, topic string) { c.doesNotKnow(topic, 12, kmsg.Metadata) },
		"one of three brokers always stale": func(c *testCluster, topic string) { c.doesNotKnow(topic, -1, kmsg.Metadata, 1) },
		"stale partition leader":            func(c *testCluster, topic string) { c.doesNotKnow(topic, 2, kmsg.ListOffsets) },
	} {
		t.Run(name, func(t *testing.T) {
			for _, gap := range []kafkaio.Gap{kafkaio.GapFails, kafkaio.GapToEarliest} {
				c := inProcess(t, kfake.NumBrokers(3))
				topic := c.topic(t, 1)
				c.put(t, topic, 0, numbered("a", 5)...)
				src := kafkaio.Source(kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, ToEnd: true, OnGap: gap, Logger: slog.New(slog.DiscardHandler)})
				splits, err := src.Splits(t.Context(), 1)
				if err != nil {
					t.Fatal(err)
				}
				forget(c, topic)
				r, err := src.Open(t.Context(), splits[0])
				if err != nil {
					t.Fatal(err)
				}
				got, err := drain(r)
				if err != nil {
					t.Fatal(err)
				}
				want(t, got, numbered("a", 5)...)
				r.Close()
			}
		})
	}
}

func TestOldMetadataFailsNoStart(t *testing.T) {
	c := inProcess(t)
	topic := c.topic(t, 2)
	opts := kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}}
	c.doesNotKnow(topic, 1, kmsg.Metadata)
	if splits, err := kafkaio.Source(opts).Splits(t.Context(), 1); err != nil || len(splits) != 2 {
		t.Errorf("the splits are %v, %v", splits, err)
	}
	c.doesNotKnow(topic, 3, kmsg.Metadata)
	known := func(id string) bool { return id == topic+"/0" }
	if splits, err := kafkaio.Source(opts).(source.Growing).NewSplits(t.Context(), known); err != nil || len(splits) != 1 {
		t.Errorf("the new splits are %v, %v", splits, err)
	}
	c.doesNotKnow(topic, 1, kmsg.Metadata)
	w, err := kafkaio.Sink(kafkaio.WriteOptions{Cluster: c.Cluster, Topic: topic}).Open(ctx, sink.Shard{Of: 1})
	if err != nil {
		t.Fatal(err)
	}
	w.Close()
}

// An offset commit skips deleted topics, but not topics for which the group coordinator has no metadata yet.
func TestOldMetadataLosesNoOffsets(t *testing.T) {
	c := inProcess(t)
	topic, deleted := c.topic(t, 1), c.topic(t, 2)
	c.put(t, topic, 0, numbered("a", 3)...)
	src := kafkaio.Source(kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic, deleted}, Group: "g", Start: kafkaio.Latest()})
	splits, err := src.Splits(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.admin.DeleteTopics(t.Context(), deleted); err != nil {
		t.Fatal(err)
	}
	c.doesNotKnow(topic, 1, kmsg.OffsetCommit)
	if err := src.(source.Acknowledging).Acknowledge(t.Context(), splits); err != nil {
		t.Fatal(err)
	}
	offsets, err := c.admin.FetchOffsets(t.Context(), "g")
	if o, ok := offsets.Lookup(topic, 0); err != nil || !ok || o.At != 3 {
		t.Errorf("the offset is %v, %v, want 3", o.At, err)
	}
}

// A topic was deleted and recreated. Stale metadata for the old topic must not make the reader start over.
func TestStaleMetadataDoesNotImplyARecreatedTopic(t *testing.T) {
	c := inProcess(t)
	topic := c.topic(t, 1)
	c.put(t, topic, 0, "old")
	ask := kmsg.NewPtrMetadataRequest()
	old, err := ask.RequestWith(t.Context(), c.client)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.admin.DeleteTopics(t.Context(), topic); err != nil {
		t.Fatal(err)
	}
	again := connect(t, c.fake, c.Brokers...)
	again.create(t, topic, 1)
	again.put(t, topic, 0, numbered("a", 3)...)
	opts := kafkaio.ReadOptions{
		Cluster: c.Cluster, Topics: []string{topic}, OnGap: kafkaio.GapToEarliest, RefreshEvery: time.Millisecond, Logger: slog.New(slog.DiscardHandler),
	}
	_, r := open(t, opts)
	if got, err := pollUntilRecords(t, r); err != nil || len(got) != 3 {
		t.Fatal(got, err)
	}
	var answers atomic.Int64
	c.fake.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.fake.KeepControl()
		if len(req.(*kmsg.MetadataRequest).Topics) == 0 || answers.Add(1) > 3 {
			return nil, nil, false
		}
		resp := *old
		resp.Version = req.GetVersion()
		return &resp, nil, true
	})
	next, err := kafkaio.Source(opts).Open(t.Context(), r.Position())
	if err != nil {
		t.Fatal(err)
	}
	defer next.Close()
	again.put(t, topic, 0, "b")
	got, err := pollUntilRecords(t, next)
	if err != nil || answers.Load() < 3 {
		t.Fatal(answers.Load(), err)
	}
	want(t, got, "b")
}

// One broker's metadata lacks the newest topic, and another's lacks a partition. With ToEnd, there is no later
// discovery to correct this.
func TestOldMetadataHidesNothingFromABoundedRead(t *testing.T) {
	c := inProcess(t)
	topic := c.topic(t, 1)
	c.put(t, topic, 0, "a")
	ask := kmsg.NewPtrMetadataRequest()
	old, err := ask.RequestWith(t.Context(), c.client)
	if err != nil {
		t.Fatal(err)
	}
	grown := c.grow(t, topic, 2)
	grown.create(t, topic+"-more", 1)
	grown.put(t, topic, 1, "b")
	grown.put(t, topic+"-more", 0, "c")
	for _, tc := range []struct {
		opts kafkaio.ReadOptions
		want []string
	}{
		{kafkaio.ReadOptions{Pattern: topic + ".*"}, []string{"a", "b", "c"}},
		{kafkaio.ReadOptions{Topics: []string{topic}}, []string{"a", "b"}},
	} {
		var answers atomic.Int64
		c.fake.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
			c.fake.KeepControl()
			if m := req.(*kmsg.MetadataRequest); m.Topics != nil && len(m.Topics) == 0 || answers.Add(1) > 1 {
				return nil, nil, false
			}
			resp := *old
			resp.Version = req.GetVersion()
			return &resp, nil, true
		})
		tc.opts.Cluster, tc.opts.ToEnd = c.Cluster, true
		want(t, read(t, kafkaio.Source(tc.opts)), tc.want...)
	}
}
