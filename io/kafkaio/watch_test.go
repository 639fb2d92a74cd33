package kafkaio_test

import (
	"testing"
	"time"

	"github.com/millrace/millrace/io/kafkaio"
)

func TestLagGrowsWhileTheReaderIsPaused(t *testing.T) {
	t.Parallel()
	c := inProcess(t)
	topic := c.topic(t, 1)
	c.put(t, topic, 0, numbered("first", 10)...)
	src := kafkaio.Source(kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, Start: kafkaio.Earliest(), MaxBufferedBytes: 1})
	splits, err := src.Splits(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	r, err := src.Open(t.Context(), splits[0])
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	until := func(what string, holds func() bool) {
		t.Helper()
		for end := time.Now().Add(time.Minute); !holds(); time.Sleep(10 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("timed out waiting until %s", what)
			}
		}
	}
	until("fetching is paused", func() bool { return kafkaio.Buffered(src) > 0 })
	c.put(t, topic, 0, numbered("second", 20)...)
	until("the lag includes the new records", func() bool { return r.Progress().Total == 30 })
}
