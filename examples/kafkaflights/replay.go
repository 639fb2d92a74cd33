package main

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/examples/flights/data"
	"github.com/millrace/millrace/io/kafkaio"
)

// airports lists the airports in partition order.
var airports = []string{"EWR", "JFK", "LGA"}

// connect returns the cluster at the given addresses, or starts an in-process broker.
func connect(brokers string) (c kafkaio.Cluster, closeBroker func(), err error) {
	if brokers != "" {
		return kafkaio.Cluster{Brokers: strings.Split(brokers, ",")}, func() {}, nil
	}
	broker, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		return c, nil, err
	}
	return kafkaio.Cluster{Brokers: broker.ListenAddrs()}, broker.Close, nil
}

// createTopics creates the two topics, with unlimited retention because the timestamps are from 2013.
func createTopics(ctx context.Context, cluster kafkaio.Cluster) (t Topics, err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Brokers...))
	if err != nil {
		return t, err
	}
	defer client.Close()
	now := time.Now().UTC().Format("20060102-150405")
	t = Topics{"flights-" + now, "delays-" + now}
	forever := "-1"
	created, err := kadm.NewClient(client).CreateTopics(ctx, int32(len(airports)), -1, map[string]*string{"retention.ms": &forever}, t.Flights, t.Delays)
	if err == nil {
		err = created.Error()
	}
	if err != nil {
		return t, fmt.Errorf("creating topics: %w", err)
	}
	return t, nil
}

// replay produces the flights in order of actual departure, paced by s.Speed, and returns their number.
func replay(ctx context.Context, cluster kafkaio.Cluster, topic string, s Settings) (sent int64, err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Brokers...), kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return 0, err
	}
	defer client.Close()
	table, err := data.Open("")
	if err != nil {
		return 0, err
	}
	defer table.Close()
	rows := csv.NewReader(table)
	rows.ReuseRecord = true
	if _, err := rows.Read(); err != nil { // header row
		return 0, err
	}
	var first, startTime time.Time
	for s.Flights == 0 || sent < int64(s.Flights) {
		row, err := rows.Read()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return sent, err
		}
		r, left, err := toKafkaRecord(row)
		if err != nil {
			return sent, err
		}
		if r == nil {
			continue
		}
		if first.IsZero() {
			first, startTime = left, time.Now()
		}
		if s.Speed > 0 {
			due := startTime.Add(time.Duration(float64(left.Sub(first)) / s.Speed / (24 * 60 * 60)))
			if wait := time.Until(due); wait > time.Millisecond {
				time.Sleep(wait)
			}
		}
		client.Produce(ctx, r, nil)
		sent++
		if ctx.Err() != nil {
			return sent, ctx.Err()
		}
	}
	return sent, client.Flush(ctx)
}

// toKafkaRecord converts a table row to a Kafka record and returns the actual departure time. The record is nil for a
// cancelled flight.
func toKafkaRecord(row []string) (r *kgo.Record, left time.Time, err error) {
	const scheduled, origin, delay = 0, 1, 5 // columns
	if row[delay] == "" {
		return nil, left, nil
	}
	at, err := time.Parse(time.RFC3339, row[scheduled])
	if err != nil {
		return nil, left, err
	}
	minutes, err := strconv.Atoi(row[delay])
	if err != nil {
		return nil, left, err
	}
	airport := strings.Clone(row[origin])
	value, err := flights.Encode(Flight{airport, minutes})
	return &kgo.Record{
		Partition: int32(slices.Index(airports, airport)), Key: []byte(airport), Value: value, Timestamp: at,
	}, at.Add(time.Duration(minutes) * time.Minute), err
}
