package sqltables_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testutil/sqljob"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

const timedColumns = "at timestamp, WATERMARK FOR at AS at"

func TestAnEventOf2099IsKeptAndReported(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	script := c.table("t", timedColumns, "") + c.table("o", "minute timestamp, n bigint", "") +
		"INSERT INTO o SELECT window_start, count(*) FROM TUMBLE(t, at, INTERVAL '1' MINUTE) GROUP BY 1"
	c.produce(`{"at": "2026-01-01 09:00:10"}`, `{"at": "2099-01-01 09:00:00"}`)
	job := sqljob.Start(t, script)
	job.AwaitOutput("event-time-ahead")

	c.produce(`{"at": "2026-01-01 09:00:20"}`, `{"at": "2026-01-01 09:01:30"}`)
	counts := func() string {
		return sqljob.Run(t, c.table("o", "minute timestamp, n bigint", ", to_end = true")+"SELECT * FROM o")
	}
	job.Await("minute,n\n2026-01-01 09:00:00,2\n", counts)
	job.Stop()
	sqljob.Lacks(t, job.Output(), "dropped")
}

func TestIdlePartitionsOfAKilledWorkerHoldTheWatermark(t *testing.T) {
	thorough.SkipUnlessFull(t, "it waits for the session timeout of a killed worker")
	t.Parallel()
	const partitions = 8
	fake := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(partitions, "in"), kfake.SeedTopics(1, "out"), kfake.GroupMinSessionTimeout(time.Second))
	t.Cleanup(fake.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(fake.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	sqljob.Must(t, err)
	t.Cleanup(client.Close)
	c := &cluster{t, fake.ListenAddrs()[0], client}

	// produce writes one event per second to every partition.
	produce := func(from, to int) {
		for second := from; second < to; second++ {
			value := fmt.Appendf(nil, `{"at": "%s"}`, time.Unix(int64(1_700_000_000+second), 0).UTC().Format(time.DateTime))
			var records []*kgo.Record
			for partition := range int32(partitions) {
				records = append(records, &kgo.Record{Topic: "in", Partition: partition, Value: value})
			}
			sqljob.Must(t, client.ProduceSync(t.Context(), records...).FirstErr())
		}
	}
	script := c.table("t", timedColumns, ", idle_timeout = '1 second'") + c.table("o", "n bigint", "") +
		"INSERT INTO o SELECT count(*) FROM TUMBLE(t, at, INTERVAL '10' SECOND) GROUP BY window_start"
	start := func() *sqljob.Job {
		return sqljob.Start(t, script, "-runner", "kafka", "-brokers", c.brokers, "-app", "idle", "-key-groups", "8", "-session-timeout", "6s", "-status", "127.0.0.1:0")
	}
	windows := func() string {
		return sqljob.Run(t, c.table("o", "n bigint", ", to_end = true")+"SELECT n, count(*) FROM o GROUP BY n")
	}

	produce(0, 11)
	survivor, victim := start(), start()
	for _, worker := range []*sqljob.Job{survivor, victim} {
		worker.Await("4", func() string { return strconv.Itoa(strings.Count(worker.Get("/report"), `"idle":true`)) })
	}
	survivor.Await("n,count\n80,1\n", windows)
	victim.Kill()
	produce(11, 101)
	survivor.Await("n,count\n80,10\n", windows)
	survivor.Stop()
}

func TestAKafkaJobWithDaysInUTCIsToldHowToContinue(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	script := "SET timezone = 'America/New_York';" + c.table("t", "at timestamptz, WATERMARK FOR at AS at", "") + c.table("o", "n bigint", "") +
		"INSERT INTO o SELECT count(*) FROM TUMBLE(t, at, INTERVAL '1' DAY) GROUP BY window_start"
	start := func(script string) *sqljob.Job {
		return sqljob.Start(t, script, "-runner", "kafka", "-brokers", c.brokers, "-app", "days", "-key-groups", "2")
	}
	const inUTC = "SET day_windows = 'utc';"
	c.produce(`{"at": "2026-01-01 09:00:00Z"}`, `{"at": "2026-01-02 09:00:00Z"}`)
	job := start(inUTC + script)
	job.Await("n\n1\n", func() string { return sqljob.Run(t, c.table("o", "n bigint", ", to_end = true")+"SELECT * FROM o") })
	job.Stop()
	start(script).Fails("SET day_windows = 'utc'")
}
