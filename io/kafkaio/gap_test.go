package kafkaio_test

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// open opens the first split of a source with the given options.
func open(t testing.TB, opts kafkaio.ReadOptions) (source.Source[kafkaio.Record], source.Reader[kafkaio.Record]) {
	t.Helper()
	src := kafkaio.Source(opts)
	splits, err := src.Splits(context.Background(), 1)
	if err != nil {
		t.Fatal(err)
	}
	r, err := src.Open(context.Background(), splits[0])
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() })
	return src, r
}

// pollUntilRecords polls r until it returns records or an error.
func pollUntilRecords(t testing.TB, r source.Reader[kafkaio.Record]) (values []string, err error) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); len(values) == 0 && err == nil; {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for a record or an error")
		}
		values, err = drain(r)
	}
	return values, err
}

func (c *testCluster) deleteRecords(t testing.TB, topic string, before int64) {
	t.Helper()
	o := kadm.Offsets{}
	o.AddOffset(topic, 0, before, -1)
	if _, err := c.admin.DeleteRecords(context.Background(), o); err != nil {
		t.Fatal(err)
	}
}

func wantError(t testing.TB, err error, parts ...string) {
	t.Helper()
	if err == nil {
		t.Fatalf("got no error, want one containing %q", parts)
	}
	for _, p := range parts {
		if !strings.Contains(err.Error(), p) {
			t.Errorf("the error is %q; it should contain %q", err, p)
		}
	}
}

// A reader stopped at offset 2. Then retention removed all records before offset 5.
func TestRecordsThatWereDeletedAreNoSilentGap(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic := c.topic(t, 1)
		c.put(t, topic, 0, numbered("a", 8)...)
		opts := kafkaio.ReadOptions{
			Cluster: c.Cluster, Topics: []string{topic}, Start: kafkaio.Offsets(map[string]map[int32]int64{topic: {0: 2}}),
			Logger: slog.New(slog.NewTextHandler(io.Discard, nil)),
		}
		_, r := open(t, opts)
		stopped := r.Position()
		c.deleteRecords(t, topic, 5)
		reopened := func(g kafkaio.Gap) ([]string, error) {
			o := opts
			o.OnGap = g
			r, err := kafkaio.Source(o).Open(t.Context(), stopped)
			if err != nil {
				return nil, err
			}
			defer r.Close()
			return drain(r)
		}
		_, err := reopened(kafkaio.GapFails)
		wantError(t, err, topic+", partition 0", "offset 2", "offsets 5 to 8", "set OnGap")
		got, err := reopened(kafkaio.GapToEarliest)
		if err != nil {
			t.Fatal(err)
		}
		want(t, got, numbered("a", 8)[5:]...)
		got, err = reopened(kafkaio.GapToLatest)
		if err != nil {
			t.Fatal(err)
		}
		want(t, got)
	})
}

// The source has just listed the partition's offsets for another reader, so only the fetch can detect that the records
// were deleted.
func TestRecordsThatAreDeletedWhileReading(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		for _, g := range []kafkaio.Gap{kafkaio.GapFails, kafkaio.GapToEarliest, kafkaio.GapToLatest} {
			topic := c.topic(t, 1)
			c.put(t, topic, 0, numbered("a", 8)...)
			src, first := open(t, kafkaio.ReadOptions{
				Cluster: c.Cluster, Topics: []string{topic}, OnGap: g, Logger: slog.New(slog.NewTextHandler(io.Discard, nil)),
			})
			begin := first.Position()
			c.deleteRecords(t, topic, 5)
			r, err := src.Open(t.Context(), begin)
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			if g == kafkaio.GapToLatest {
				if _, err := drain(r); err != nil {
					t.Fatal(err)
				}
				c.put(t, topic, 0, "b")
			}
			got, err := pollUntilRecords(t, r)
			switch g {
			case kafkaio.GapFails:
				wantError(t, err, topic+", partition 0", "offset 0", "offsets 5 to 8", "set OnGap")
			case kafkaio.GapToEarliest:
				want(t, got, numbered("a", 8)[5:]...)
			case kafkaio.GapToLatest:
				want(t, got, "b")
			}
		}
	})
}

// Another topic keeps the client's fetch session alive.
func TestATopicThatIsDeletedWhileReading(t *testing.T) {
	t.Parallel()
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic, other := c.topic(t, 1), c.topic(t, 1)
		c.put(t, topic, 0, "a 0")
		c.put(t, other, 0, "b 0")
		src := kafkaio.Source(kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic, other}})
		splits, err := src.Splits(t.Context(), 1)
		if err != nil {
			t.Fatal(err)
		}
		readers := map[string]source.Reader[kafkaio.Record]{}
		for _, split := range splits {
			r, err := src.Open(t.Context(), split)
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			got, err := pollUntilRecords(t, r)
			if err != nil || len(got) != 1 {
				t.Fatal(got, err)
			}
			readers[got[0]] = r
		}
		if _, err := c.admin.DeleteTopics(t.Context(), topic); err != nil {
			t.Fatal(err)
		}
		_, err = pollUntilRecords(t, readers["a 0"])
		wantError(t, err, "there is no such topic", "deleted")
		c.put(t, other, 0, "b 1")
		got, err := pollUntilRecords(t, readers["b 0"])
		if err != nil {
			t.Fatal(err)
		}
		want(t, got, "b 1")
	})
}

// With OnGap, the reader waits until the topic is recreated.
func TestATopicThatIsDeletedWhileReadingAndComesBack(t *testing.T) {
	t.Parallel()
	t.Run("real", func(t *testing.T) {
		c := realBroker(t)
		topic := c.topic(t, 1)
		c.put(t, topic, 0, "a 0")
		log := new(bytes.Buffer)
		_, r := open(t, kafkaio.ReadOptions{
			Cluster: c.Cluster, Topics: []string{topic}, OnGap: kafkaio.GapToEarliest, RefreshEvery: time.Second, Logger: slog.New(slog.NewTextHandler(log, nil)),
		})
		if got, err := pollUntilRecords(t, r); err != nil || len(got) != 1 {
			t.Fatal(got, err)
		}
		if _, err := c.admin.DeleteTopics(t.Context(), topic); err != nil {
			t.Fatal(err)
		}
		for !strings.Contains(log.String(), "topic was deleted") {
			if got, err := drain(r); err != nil || len(got) > 0 {
				t.Fatal(got, err)
			}
		}
		again := connect(t, nil, c.Brokers...)
		again.create(t, topic, 1)
		again.put(t, topic, 0, "b 0")
		got, err := pollUntilRecords(t, r)
		if err != nil {
			t.Fatal(err)
		}
		want(t, got, "b 0")
	})
}

// With OnGap, a recreated topic is read from its first record.
func TestTopicRecreatedSinceTheCheckpoint(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic := c.topic(t, 1)
		c.put(t, topic, 0, numbered("a", 3)...)
		opts := kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, Logger: slog.New(slog.DiscardHandler)}
		_, r := open(t, opts)
		if _, err := pollUntilRecords(t, r); err != nil {
			t.Fatal(err)
		}
		position := r.Position()
		if _, err := c.admin.DeleteTopics(t.Context(), topic); err != nil {
			t.Fatal(err)
		}
		again := connect(t, c.fake, c.Brokers...) // use a new client, because the existing client would reject the recreated topic
		again.create(t, topic, 1)
		again.put(t, topic, 0, numbered("b", 5)...)
		_, err := kafkaio.Source(opts).Open(t.Context(), position)
		wantError(t, err, topic, "deleted and recreated", "set OnGap")
		opts.OnGap = kafkaio.GapToLatest
		anew, err := kafkaio.Source(opts).Open(t.Context(), position)
		if err != nil {
			t.Fatal(err)
		}
		defer anew.Close()
		got, err := pollUntilRecords(t, anew)
		if err != nil {
			t.Fatal(err)
		}
		want(t, got, numbered("b", 5)...)
	})
}

// Before Kafka 3.1, fetch requests identify a topic by name, so the broker serves the new topic as if it were the old
// one.
func TestTopicRecreatedWhileReading(t *testing.T) {
	c := inProcess(t, kfake.MaxVersions(kversion.V3_0_0()))
	topic := c.topic(t, 1)
	c.put(t, topic, 0, numbered("a", 10)...)
	opts := kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, OnGap: kafkaio.GapToEarliest, Logger: slog.New(slog.DiscardHandler)}
	_, r := open(t, opts)
	if got, err := pollUntilRecords(t, r); err != nil || len(got) != 10 {
		t.Fatal(got, err)
	}
	if _, err := c.admin.DeleteTopics(t.Context(), topic); err != nil {
		t.Fatal(err)
	}
	again := connect(t, c.fake, c.Brokers...)
	again.create(t, topic, 1)
	again.put(t, topic, 0, numbered("b", 5)...)
	got, err := pollUntilRecords(t, r)
	if err != nil {
		t.Fatal(err)
	}
	want(t, got, numbered("b", 5)...)
	next, err := kafkaio.Source(opts).Open(t.Context(), r.Position())
	if err != nil {
		t.Fatal(err)
	}
	defer next.Close()
	got, err = drain(next)
	if err != nil {
		t.Fatal(err)
	}
	want(t, got) // nothing is reread, because the position identifies the recreated topic
}

// The reader's next offset is also valid in the new topic, so only the topic ID reveals that the topic was recreated.
func TestLongerTopicRecreatedWhileReading(t *testing.T) {
	c := inProcess(t, kfake.MaxVersions(kversion.V3_0_0()))
	topic := c.topic(t, 1)
	c.put(t, topic, 0, numbered("a", 3)...)
	src, r := open(t, kafkaio.ReadOptions{
		Cluster: c.Cluster, Topics: []string{topic}, OnGap: kafkaio.GapToEarliest, RefreshEvery: 10 * time.Millisecond, Logger: slog.New(slog.DiscardHandler),
	})
	if got, err := pollUntilRecords(t, r); err != nil || len(got) != 3 {
		t.Fatal(got, err)
	}
	if _, err := c.admin.DeleteTopics(t.Context(), topic); err != nil {
		t.Fatal(err)
	}
	again := connect(t, c.fake, c.Brokers...)
	again.create(t, topic, 1)
	again.put(t, topic, 0, numbered("b", 5)...)
	if _, err := src.(source.Growing).NewSplits(t.Context(), func(string) bool { return true }); err != nil {
		t.Fatal(err)
	}
	var got []string
	for !slices.Contains(got, "b 0") {
		more, err := pollUntilRecords(t, r)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, more...)
	}
	want(t, got[slices.Index(got, "b 0"):], numbered("b", 5)...)
}

// The missing partition is read once it is added to the topic again.
func TestTopicRecreatedWithFewerPartitions(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic := c.topic(t, 2)
		c.put(t, topic, 1, numbered("a", 3)...)
		opts := kafkaio.ReadOptions{
			Cluster: c.Cluster, Topics: []string{topic}, OnGap: kafkaio.GapToEarliest, RefreshEvery: 50 * time.Millisecond, Logger: slog.New(slog.DiscardHandler),
		}
		splits, err := kafkaio.Source(opts).Splits(t.Context(), 1)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.admin.DeleteTopics(t.Context(), topic); err != nil {
			t.Fatal(err)
		}
		again := connect(t, c.fake, c.Brokers...)
		again.create(t, topic, 1)
		r, err := kafkaio.Source(opts).Open(t.Context(), splits[1])
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		for looked := time.Now(); time.Since(looked) < 2*opts.RefreshEvery; {
			if got, err := drain(r); err != nil || len(got) > 0 {
				t.Fatalf("a deleted partition returned %q, %v", got, err)
			}
		}
		again.grow(t, topic, 2).put(t, topic, 1, numbered("b", 3)...)
		got, err := pollUntilRecords(t, r)
		if err != nil {
			t.Fatal(err)
		}
		want(t, got, numbered("b", 3)...)
	})
}

// While the job was stopped, the partition's leader changed, and retention deleted the next records to read. With
// GapToLatest, all remaining records are skipped, including those beyond the old leader's end offset.
func TestResumingAtLatestAfterAnElection(t *testing.T) {
	c := inProcess(t)
	topic := c.topic(t, 1)
	c.put(t, topic, 0, numbered("a", 4)...)
	opts := kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, OnGap: kafkaio.GapToLatest, Logger: slog.New(slog.DiscardHandler)}
	_, r := open(t, opts)
	if _, err := r.Read(t.Context(), 2, func(*kafkaio.Record, model.Timestamp) {}); err != nil {
		t.Fatal(err)
	}
	position := r.Position()
	if err := c.fake.MoveTopicPartition(topic, 0, c.fake.LeaderFor(topic, 0)); err != nil { // starts a new leader epoch
		t.Fatal(err)
	}
	c.put(t, topic, 0, numbered("b", 4)...)
	c.deleteRecords(t, topic, 5)
	next, err := kafkaio.Source(opts).Open(t.Context(), position)
	if err != nil {
		t.Fatal(err)
	}
	defer next.Close()
	if got, err := drain(next); err != nil || len(got) > 0 {
		t.Fatal(got, err)
	}
	c.put(t, topic, 0, "c")
	got, err := pollUntilRecords(t, next)
	if err != nil {
		t.Fatal(err)
	}
	want(t, got, "c")
}

// A job resumes from its checkpoint although one of its topics was deleted. If the topic is recreated, the job reads
// it.
func TestATopicThatWasDeletedSinceTheCheckpoint(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic, other := c.topic(t, 1), c.topic(t, 1)
		c.put(t, topic, 0, numbered("a", 3)...)
		opts := kafkaio.ReadOptions{
			Cluster: c.Cluster, Topics: []string{topic, other}, RefreshEvery: 50 * time.Millisecond, Logger: slog.New(slog.DiscardHandler),
		}
		src, _ := open(t, opts)
		splits, err := src.Splits(t.Context(), 1)
		if err != nil {
			t.Fatal(err)
		}
		position := splits[slices.IndexFunc(splits, func(s source.Split) bool { return s.ID == topic+"/0" })]
		if _, err := c.admin.DeleteTopics(t.Context(), topic); err != nil {
			t.Fatal(err)
		}
		_, err = kafkaio.Source(opts).Open(t.Context(), position)
		wantError(t, err, topic, "deleted")
		known := func(id string) bool { return id == topic+"/0" || id == other+"/0" }
		_, err = kafkaio.Source(opts).(source.Growing).NewSplits(t.Context(), known)
		wantError(t, err, topic, "deleted")

		opts.OnGap = kafkaio.GapToEarliest
		src = kafkaio.Source(opts)
		if more, err := src.(source.Growing).NewSplits(t.Context(), known); err != nil || len(more) != 0 {
			t.Fatalf("the new splits are %v, %v", more, err)
		}
		r, err := src.Open(t.Context(), position)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		if got, err := drain(r); err != nil || len(got) > 0 {
			t.Fatalf("a deleted topic returned %q, %v", got, err)
		}
		if _, known := r.(source.CaughtUp).CaughtUp(); !known {
			t.Error("a deleted topic holds back the watermark")
		}
		again := connect(t, c.fake, c.Brokers...)
		again.create(t, topic, 1)
		again.put(t, topic, 0, numbered("b", 5)...)
		got, err := pollUntilRecords(t, r)
		if err != nil {
			t.Fatal(err)
		}
		want(t, got, numbered("b", 5)...)
	})
}
