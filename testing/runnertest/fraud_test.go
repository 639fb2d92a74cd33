package runnertest_test

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/examples/recipes"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/transforms"
)

// fraudPipeline applies the recipe to the topic "payments", and passes each result to alert.
func fraudPipeline(brokers []string, alert func(string)) *model.Pipeline {
	var p model.Pipeline
	topic := kafkaio.Source(kafkaio.ReadOptions{Cluster: kafkaio.Cluster{Brokers: brokers}, Topics: []string{"payments"}, Start: kafkaio.Earliest()})
	records := transforms.Read(&p, source.WithWatermarks(topic, source.BoundedOutOfOrderness(time.Minute)))
	payments := transforms.TryMap(records, func(_ context.Context, r kafkaio.Record) (model.KV[string, int], error) {
		cents, err := strconv.Atoi(string(r.Value))
		return model.KVOf(string(r.Key), cents), err
	})
	rules := transforms.Create(&p, model.KVOf(recipes.MaxPayment, 500), model.KVOf(recipes.MaxHourly, 700))
	observe := func(kind string, results model.PCollection[model.KV[string, int]]) {
		transforms.ForEachElement(results, func(_ context.Context, e model.Element[model.KV[string, int]]) error {
			alert(fmt.Sprintf("%s %s %d", kind, e.Value.Key, e.Value.Value))
			return nil
		})
	}
	reported, declined := recipes.Fraud(payments, rules)
	observe("reported", reported)
	observe("declined", declined)
	return &p
}

func TestFraudRulesOnTwoKafkaWorkers(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "waits for a rebalance")
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "payments"))
	defer cluster.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DefaultProduceTopic("payments"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	var workers sync.WaitGroup
	defer workers.Wait()
	ctx, stop := context.WithCancelCause(t.Context())
	defer stop(nil)
	alerts := make(chan model.KV[int, string])
	for worker := range 2 {
		p := fraudPipeline(cluster.ListenAddrs(), func(text string) {
			select {
			case alerts <- model.KVOf(worker, text):
			case <-ctx.Done():
			}
		})
		runner := kafka.Runner{Brokers: cluster.ListenAddrs(), App: "fraud", KeyGroups: 4, Logger: slog.New(slog.DiscardHandler)}
		workers.Go(func() {
			_, err := runner.Run(ctx, p)
			stop(err)
		})
	}

	now := time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC)
	pay := func(card, cents string) {
		record := &kgo.Record{Key: []byte(card), Value: []byte(cents), Timestamp: now}
		if err := client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	// Sets suffice, because a rebalance may repeat a side effect.
	want, got := map[string]bool{}, map[string]bool{}
	for active := map[int]bool{}; len(active) < 2; {
		card := fmt.Sprint("card", len(want))
		want["declined "+card+" 900"] = true
		want["reported "+card+" 800"] = true
		pay(card, "400")
		pay(card, "900")
		pay(card, "400")
		now = now.Add(2 * time.Hour)
		pay("honest", "1") // advances the watermark past the review

		for len(got) < len(want) {
			select {
			case alert := <-alerts:
				if !want[alert.Value] {
					t.Fatalf("worker %d: unexpected alert %q", alert.Key, alert.Value)
				}
				got[alert.Value] = true
				active[alert.Key] = true
			case <-ctx.Done():
				t.Fatalf("a worker has ended: %v", context.Cause(ctx))
			}
		}
	}
}
