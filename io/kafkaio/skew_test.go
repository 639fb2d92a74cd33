package kafkaio_test

import (
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// Partition 2 receives no records, and partition 1 lags partition 0 by an hour. Each window closes when partition 1
// passes its end. Meanwhile, watermark alignment pauses partition 0, so that few windows are open.
func TestAPartitionThatIsIdleAndOneThatIsAnHourBehind(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		const minutes, hour, drift, batch = 180, 60, 10, 5
		topic := c.topic(t, 3)
		var behind, ahead []string // one record per simulated minute
		for range hour {
			ahead = append(ahead, "before the hour") // padding, so that later records get timestamps an hour ahead
		}
		for range minutes {
			behind, ahead = append(behind, "behind"), append(ahead, "ahead")
		}
		c.put(t, topic, 0, ahead...)
		c.put(t, topic, 1, behind...)

		// One second of record time represents one minute of the scenario.
		records := transforms.Filter(transforms.Read(new(model.Pipeline), withAlignedWatermarks(kafkaio.Source(kafkaio.ReadOptions{
			Cluster: c.Cluster, Topics: []string{topic}, Start: kafkaio.Offsets(map[string]map[int32]int64{topic: {0: hour}}),
		}), drift)), checkPartitionDrift(t, batch, drift+2*batch))
		windows := transforms.Window(transforms.Map(records, func(kafkaio.Record) string { return "" }), model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Second}})
		stop := make(chan struct{})
		closed := 0
		transforms.ForEach(transforms.Count(windows), func(kv model.KV[string, int64]) {
			want := int64(1) // only one partition has a record in this window
			if hour <= closed && closed < minutes {
				want = 2
			}
			if kv.Value != want {
				t.Errorf("window %d has %d records, want %d", closed, kv.Value, want)
			}
			if closed++; closed == minutes-1 { // the last window cannot close until another record arrives
				close(stop)
			}
		})
		report, err := direct.Runner{Parallelism: 1, SourceBatch: batch, Stop: stop, Logger: slog.New(slog.DiscardHandler)}.Run(t.Context(), windows.Pipeline())
		if !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
		if g := report.Groupings[0]; g.Late > 0 || g.Dropped > 0 {
			t.Errorf("late or dropped: %+v", g)
		}
	})
}

func withAlignedWatermarks(src source.Source[kafkaio.Record], drift int) source.Source[kafkaio.Record] {
	return source.WithWatermarks(src, source.Monotonic().IdleAfter(100*time.Millisecond).MaxDrift(time.Duration(drift)*time.Second))
}

// checkPartitionDrift returns a filter that accepts all records. After partition 0's first batch, and while partition 1 has unread
// records, it checks that partition 0's lead over partition 1 stays within the given limit.
func checkPartitionDrift(t *testing.T, batch, most int) func(kafkaio.Record) bool {
	var mu sync.Mutex
	var read [3]int
	return func(r kafkaio.Record) bool {
		mu.Lock()
		defer mu.Unlock()
		read[r.Partition]++
		if strings.HasPrefix(string(r.Value), "before") {
			t.Error("a record from before the start was read")
		}
		if read[0] > batch && r.Partition == 0 && read[0]+60 > read[1]+most && read[1] < 180 {
			t.Errorf("partition 0 is read up to minute %d, and partition 1 up to %d", read[0]+60, read[1])
		}
		return true
	}
}
