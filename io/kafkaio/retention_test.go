package kafkaio_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

const day = 24 * time.Hour

// writeAt commits one record with a header for each event time, and returns the log.
func writeAt(t *testing.T, opts kafkaio.WriteOptions, times ...time.Time) string {
	t.Helper()
	var log strings.Builder
	logged := ctxlog.WithLogger(t.Context(), slog.New(slog.NewTextHandler(&log, nil)))
	p := start(t, opts)
	defer p.w.Close()
	for _, at := range times {
		r := &kafkaio.Record{Key: []byte("k"), Headers: []kafkaio.Header{{Key: "h", Value: []byte("v")}}}
		if err := p.w.Write(logged, r, &model.Meta{Timestamp: model.TimestampOf(at)}); err != nil {
			t.Fatal(err)
		}
	}
	p.commit(p.prepare())
	return log.String()
}

// firstRecord returns a topic's first record as the broker has it.
func (c *testCluster) firstRecord(t *testing.T, topic string) *kgo.Record {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Brokers...), kgo.ConsumeTopics(topic))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	fetches := client.PollRecords(t.Context(), 1)
	if err := fetches.Err(); err != nil {
		t.Fatal(err)
	}
	return fetches.Records()[0]
}

// wantEventTimes checks the event times and headers that a downstream job reads.
func wantEventTimes(t *testing.T, opts kafkaio.ReadOptions, times ...time.Time) {
	t.Helper()
	var p model.Pipeline
	opts.ToEnd = true
	got, err := direct.Collect(t.Context(), transforms.MapElement(kafkaio.Read(&p, opts), func(e model.Element[kafkaio.Record]) string {
		return fmt.Sprintf("%d %s", e.Timestamp.Time().UnixMilli(), e.Value.Headers)
	}))
	if err != nil {
		t.Fatal(err)
	}
	var wanted []string
	for _, at := range times {
		wanted = append(wanted, fmt.Sprintf("%d [{h v}]", at.UnixMilli()))
	}
	if fmt.Sprint(got) != fmt.Sprint(wanted) {
		t.Errorf("got %q, want %q", got, wanted)
	}
}

func TestOldResultsOutliveTheRetentionAndKeepTheirEventTime(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		for _, tt := range []struct {
			setting, value string
			age            time.Duration
			isMoved        bool
		}{
			{"retention.ms", "86400000", 30 * day, true},
			{"retention.ms", "86400000", 23 * time.Hour, true},
			{"retention.ms", "86400000", 100 * 365 * day, true},
			{"retention.ms", "86400000", time.Hour, false},
			{"retention.ms", "-1", 30 * day, false},
			{"retention.ms", "9223372036854775807", 30 * day, false},
			{"cleanup.policy", "compact", 30 * day, false},
		} {
			topic := c.topic(t, 1)
			c.configure(t, topic, tt.setting, tt.value)
			began := time.Now().Truncate(time.Millisecond)
			at := began.Add(-tt.age)
			log := writeAt(t, kafkaio.WriteOptions{Cluster: c.Cluster, Topic: topic}, at)

			stored := c.firstRecord(t, topic).Timestamp
			if tt.isMoved && stored.Before(began) || !tt.isMoved && !stored.Equal(at) || log != "" {
				t.Errorf("%+v: the timestamp is %v, and the log is %q", tt, stored, log)
			}
			wantEventTimes(t, kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}}, at)
		}
	})
}

func TestOldResultsSurviveIfTheRetentionIsUnknown(t *testing.T) {
	c := inProcess(t)
	topic := c.topic(t, 1)
	c.fake.ControlKey(int16(kmsg.DescribeConfigs), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.fake.KeepControl()
		resp := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
		resp.Resources = []kmsg.DescribeConfigsResponseResource{{ResourceName: topic, ResourceType: kmsg.ConfigResourceTypeTopic, ErrorCode: kerr.TopicAuthorizationFailed.Code}}
		return resp, nil, true
	})
	began := time.Now().Truncate(time.Millisecond)
	at := began.Add(-10 * time.Minute)
	writeAt(t, kafkaio.WriteOptions{Cluster: c.Cluster, Topic: topic}, at)
	if stored := c.firstRecord(t, topic).Timestamp; stored.Before(began) {
		t.Errorf("the timestamp is %v", stored)
	}
	wantEventTimes(t, kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}}, at)
}

// Topics outlive releases, so the header must never change.
func TestTheStoredEventTimeHeader(t *testing.T) {
	c := inProcess(t)
	const stored = "[{h v} {millrace.event-time 1700000000000}]"
	written := c.topic(t, 1)
	writeAt(t, kafkaio.WriteOptions{Cluster: c.Cluster, Topic: written}, timestampAtSecond(0))
	if got := fmt.Sprintf("%s", c.firstRecord(t, written).Headers); got != stored {
		t.Errorf("the headers are %s", got)
	}
}

func TestATimeRangeOfABackfillIsSelectedByEventTime(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic := c.topic(t, 2)
		c.configure(t, topic, "retention.ms", "86400000")
		var times []time.Time
		for i := range 200 {
			times = append(times, timestampAtSecond(i))
		}
		writeAt(t, kafkaio.WriteOptions{Cluster: c.Cluster, Topic: topic}, times[:100]...)
		writeAt(t, kafkaio.WriteOptions{Cluster: c.Cluster, Topic: topic}, times[100:]...)

		between := func(from, until int) kafkaio.ReadOptions {
			return kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, Start: kafkaio.At(timestampAtSecond(from)), Until: timestampAtSecond(until)}
		}
		wantEventTimes(t, between(90, 110), times[90:110]...)
		wantEventTimes(t, between(-1, 500), times...)
		wantEventTimes(t, between(300, 500))
	})
}

func TestAChosenTimestampThatHasExpiredNeedsAnOption(t *testing.T) {
	c := inProcess(t)
	topic := c.topic(t, 1)
	c.configure(t, topic, "retention.ms", "86400000")
	chosen := timestampAtSecond(5)
	opts := kafkaio.WriteOptions{Cluster: c.Cluster, Topic: topic, Timestamp: func(*kafkaio.Record) time.Time { return chosen }}
	refusing := start(t, opts)
	err := refusing.w.Write(t.Context(), &kafkaio.Record{Key: []byte("k")}, &model.Meta{})
	refusing.w.Close()
	if err == nil || !strings.Contains(err.Error(), "AllowExpiredTimestamps") {
		t.Fatalf("got %v", err)
	}

	opts.AllowExpiredTimestamps = true
	if log := writeAt(t, opts, timestampAtSecond(0), timestampAtSecond(1)); log != "" {
		t.Errorf("the log is %q", log)
	}
	if r := c.firstRecord(t, topic); !r.Timestamp.Equal(chosen) || len(r.Headers) != 1 {
		t.Errorf("the record has the timestamp %v and the headers %s", r.Timestamp, r.Headers)
	}
}
