//go:build unix

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

type shopMinute struct {
	shop   string
	minute int64
}

// produceOrders writes the orders, and returns their sums.
func produceOrders(ctx context.Context, client *kgo.Client, topic string) (map[shopMinute]int64, error) {
	sums, random, first := map[shopMinute]int64{}, rand.New(rand.NewPCG(1, 2)), time.Date(2024, 2, 29, 0, 0, 0, 0, time.UTC)
	written := kgo.AbortingFirstErrPromise(client)
	for i := range *numOrders {
		o := order{first.Add(time.Duration(i+random.IntN(5000)) * time.Millisecond), shopName(random.IntN(numShops)), random.Int64N(20_000)}
		sums[shopMinute{o.Shop, o.At.Unix() / 60}] += o.Cents
		client.Produce(ctx, inputRecord(topic, i, o), written.Promise())
	}
	for i := range partitions { // close all windows
		client.Produce(ctx, inputRecord(topic, i, order{At: first.AddDate(0, 1, 0)}), written.Promise())
	}
	return sums, written.Err()
}

func measureCPU(ctx context.Context, client *kgo.Client, systems []string) error {
	in, err := createTopic(ctx, client)
	if err != nil {
		return err
	}
	want, err := produceOrders(ctx, client, in)
	if err != nil {
		return err
	}
	fmt.Println("| system | wall s | job's CPU s | broker's CPU s | million events per CPU-second |\n|---|---|---|---|---|")
	for i, system := range append([]string{systems[0]}, systems...) { // the first run warms up the broker
		j := job{system: system, inputTopic: in, commitEvery: time.Second}
		if j.outputTopic, err = createTopic(ctx, client); err != nil {
			return err
		}
		var start time.Time
		var before time.Duration
		var resultErr error
		got := map[shopMinute]bool{}
		cpu, err := j.run(ctx, func() { start, before = time.Now(), brokerCPU() }, func(o order) bool {
			key := shopMinute{o.Shop, o.At.Unix() / 60}
			sum, ok := want[key]
			if system == "kafka-streams" && (o.Shop == "" || o.Cents < sum || got[key] && o.Cents == sum) { // an update
				return false
			}
			if !ok || got[key] || sum != o.Cents {
				resultErr = fmt.Errorf("%s: the result %v is wrong or repeated; want %d cents", system, o, sum)
			}
			got[key] = true
			return resultErr != nil || len(got) == len(want)
		})
		if err := errors.Join(err, resultErr); err != nil {
			return err
		}
		broker := brokerCPU() - before
		if i == 0 {
			continue
		}
		fmt.Printf("| %s | %.1f | %.1f | %.1f | %.3f |\n", system, time.Since(start).Seconds(), cpu.Seconds(), broker.Seconds(), float64(*numOrders)/1e6/(cpu+broker).Seconds())
	}
	return nil
}

// brokerCPU returns the CPU time of the broker so far, or 0 if it is unknown.
func brokerCPU() (cpu time.Duration) {
	pid, _ := os.ReadFile(filepath.Join(*brokerDir, "pid"))
	stat, err := os.ReadFile("/proc/" + string(pid) + "/stat")
	if len(pid) == 0 || err != nil {
		return 0
	}
	const userField, tick = 11, 10 * time.Millisecond // userField is the index of utime among the fields after the command name
	for _, field := range strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))[userField : userField+2] {
		ticks, _ := strconv.Atoi(field)
		cpu += time.Duration(ticks) * tick
	}
	return cpu
}
