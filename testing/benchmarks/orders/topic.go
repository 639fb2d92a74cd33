package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/goccy/go-json"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	topic      = "orders"
	partitions = 4
)

// runLoop is the consumer that a team writes by hand. It has no watermark, and keeps nothing across a restart.
func runLoop(ctx context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(*broker), kgo.ConsumeTopics(topic))
	if err != nil {
		return err
	}
	defer client.Close()

	type group struct {
		minute int64
		shop   string
	}
	sums := map[group]int64{}
	for n := 0; n < *count; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		for record := range fetches.RecordsAll() {
			var o order
			if err := json.Unmarshal(record.Value, &o); err != nil {
				return err
			}
			sums[group{o.At.Unix() / 60, o.Shop}] += o.Cents
			n++
		}
	}

	var cents int64
	for _, sum := range sums {
		cents += sum
	}
	fmt.Println(len(sums), cents)
	return nil
}

// fillTopic writes the lines of the file to a new topic.
func fillTopic(ctx context.Context) error {
	file, err := os.Open(*path)
	if err != nil {
		return err
	}
	defer file.Close()

	client, err := kgo.NewClient(
		kgo.SeedBrokers(*broker),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.ProducerBatchCompression(kgo.Lz4Compression()),
		kgo.ProducerLinger(20*time.Millisecond),
	)
	if err != nil {
		return err
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopic(ctx, partitions, 1, nil, topic); err != nil {
		return err
	}

	var produced kgo.FirstErrPromise
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		client.Produce(ctx, &kgo.Record{Topic: topic, Value: bytes.Clone(lines.Bytes())}, produced.Promise())
	}
	return errors.Join(lines.Err(), produced.Err())
}
