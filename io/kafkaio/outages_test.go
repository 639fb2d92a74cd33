package kafkaio_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

func TestAWriteWaitsForLostBrokers(t *testing.T) {
	for answer, faults := range map[*kerr.Error][]kfake.Fault{
		kerr.NotEnoughReplicas:            {{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotEnoughReplicas}},
		kerr.NotEnoughReplicasAfterAppend: {{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotEnoughReplicasAfterAppend}},
		kerr.LeaderNotAvailable: {
			{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotLeaderForPartition},
			{Keys: []kmsg.Key{kmsg.Metadata}, Partitions: []int32{0}, Err: kerr.LeaderNotAvailable},
		},
	} {
		for _, atLeastOnce := range []bool{false, true} {
			t.Run(fmt.Sprint(answer.Message, " at least once ", atLeastOnce), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { writeDuringFaults(t, faults, answer, atLeastOnce) })
			})
		}
	}
}

func writeDuringFaults(t *testing.T, faults []kfake.Fault, answer error, atLeastOnce bool) {
	var network kfake.VirtualNetwork
	fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"), kfake.ListenFn(network.Listen))
	if err != nil {
		t.Fatal(err)
	}
	defer fake.Close()

	var registry outage.Registry
	ctx := outage.WithRegistry(t.Context(), &registry)
	cluster := kafkaio.Cluster{Brokers: fake.ListenAddrs()}.With(kgo.Dialer(network.DialContext))
	s := kafkaio.Sink(kafkaio.WriteOptions{Cluster: cluster, Topic: "orders", AtLeastOnce: atLeastOnce})
	w, err := s.Open(ctx, sink.Shard{Of: 1, Owner: "0123456789abcdef"})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()

	for i := range faults {
		faults[i].Topic = "orders"
		faults[i].Count = -1
	}
	injected := fake.Fault(faults...)
	prepared := make(chan error, 1)
	go func() {
		err := w.Write(ctx, &kafkaio.Record{Key: []byte("a"), Value: []byte("1")}, &model.Meta{})
		if err == nil {
			_, err = w.Prepare(ctx)
		}
		prepared <- err
	}()

	time.Sleep(6 * time.Minute) // longer than the health check tolerates a hang
	list := registry.List()
	if len(list) != 1 || list[0].Subject != "the Kafka destination orders" || !errors.Is(list[0].Err, answer) {
		t.Errorf("the outages are %v", list)
	}

	injected.Remove()
	if err := <-prepared; err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
	if list := registry.List(); len(list) != 0 {
		t.Errorf("after the write, the outages are %v", list)
	}
}
