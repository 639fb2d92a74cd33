package kafka

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The metadata requested for a new partition arrives while the client is closing.
func TestAConsumerThatClosesBeginsNoFetch(t *testing.T) {
	t.Parallel()
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.SleepOutOfOrder(), kfake.SeedTopics(2, "topic"))
	defer cluster.Close()
	c, err := Runner{Brokers: cluster.ListenAddrs()}.newConsumer("topic", kgo.FetchMaxWait(10*time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	if err := c.client.ProduceSync(t.Context(), &kgo.Record{Topic: "topic"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	c.add(map[int32]kgo.Offset{0: kgo.NewOffset().At(0)})
	c.client.PollFetches(t.Context())

	asked, goodbye := make(chan struct{}), make(chan struct{})
	ask := sync.OnceFunc(func() { close(asked) })
	cluster.ControlKey(kmsg.Metadata.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		cluster.DropControl()
		ask()
		cluster.SleepControl(func() { <-goodbye })
		return nil, nil, false
	})
	var sleeps, fetches atomic.Bool
	cluster.ControlKey(kmsg.Fetch.Int16(), func(request kmsg.Request) (kmsg.Response, error, bool) {
		switch r := request.(*kmsg.FetchRequest); {
		case r.SessionEpoch == -1 && !sleeps.Swap(true):
			close(goodbye)
			cluster.SleepControl(func() { time.Sleep(50 * time.Millisecond) }) // give the client time to start an unwanted fetch
		case sleeps.Load() && len(r.Topics) > 0 && r.Topics[0].Partitions[0].Partition == 1:
			fetches.Store(true)
		}
		return nil, nil, false
	})
	c.add(map[int32]kgo.Offset{1: kgo.NewOffset().At(0)})
	<-asked
	c.close()
	if fetches.Load() {
		t.Error("the consumer started fetching the new partition")
	}
}
