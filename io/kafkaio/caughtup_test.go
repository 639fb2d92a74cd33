package kafkaio_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// While the broker responds, a reader of an empty partition is caught up. When the broker stops responding, the time
// since the reader was last caught up grows. A reader with an unread record is not caught up.
func TestAReaderKnowsWhetherItHasCaughtUp(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it waits for the retries of the client")
	t.Parallel()
	c := inProcess(t)
	topic := c.topic(t, 1)
	c.put(t, topic, 0, "a 1")
	_, r := open(t, kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}})
	caught, _ := source.As[source.CaughtUp](r)
	if _, known := caught.CaughtUp(); known {
		t.Error("the reader is caught up despite an unread record")
	}
	if _, err := pollUntilRecords(t, r); err != nil {
		t.Fatal(err)
	}
	waitFor(t, func() bool {
		if _, err := drain(r); err != nil {
			t.Fatal(err)
		}
		_, known := caught.CaughtUp()
		return known
	})
	c.fake.Close()
	waitFor(t, func() bool { ago, known := caught.CaughtUp(); return known && ago > 2*time.Second })
	waitFor(t, func() bool { // the backlog is unknown, so the partition must not be treated as idle
		status, err := r.Read(t.Context(), 1, func(*kafkaio.Record, model.Timestamp) {})
		if err != nil {
			t.Fatal(err)
		}
		return status.ResumeAfter == 0
	})
}

// When a client exceeds its quota, the broker responds immediately, with no records and no error.
func TestEmptyResponseDoesNotMeanCaughtUp(t *testing.T) {
	c := inProcess(t)
	topic := c.topic(t, 1)
	c.put(t, topic, 0, "a 1")
	_, r := open(t, kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}})
	if _, err := pollUntilRecords(t, r); err != nil {
		t.Fatal(err)
	}
	var over atomic.Bool
	var throttled atomic.Int64
	c.fake.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.fake.KeepControl()
		if !over.Load() {
			return nil, nil, false
		}
		throttled.Add(1)
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		resp.ThrottleMillis = 1
		return resp, nil, true
	})
	over.Store(true)
	waitFor(t, func() bool { return throttled.Load() > 0 })
	c.put(t, topic, 0, "a 2")
	written := time.Now()
	nothing := func() source.Status {
		status, err := r.Read(t.Context(), 1, func(r *kafkaio.Record, _ model.Timestamp) { t.Errorf("%s was read", r.Value) })
		if err != nil {
			t.Fatal(err)
		}
		return status
	}
	waitFor(t, func() bool {
		nothing()
		ago, known := r.(source.CaughtUp).CaughtUp()
		if known && time.Since(written) > ago {
			t.Fatalf("the reader reports being caught up %v ago, but a record arrived before that", ago)
		}
		return !known
	})
	for answers := throttled.Load(); throttled.Load() < answers+20; {
		if status := nothing(); status.ResumeAfter > 0 {
			t.Fatal("the partition is wrongly considered idle")
		}
	}
	over.Store(false)
	got, err := pollUntilRecords(t, r)
	if err != nil {
		t.Fatal(err)
	}
	want(t, got, "a 2")
}

func waitFor(t *testing.T, what func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !what(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the condition was not met within a minute")
		}
	}
}
