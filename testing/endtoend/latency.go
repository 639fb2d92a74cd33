//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// warmup is the time after the first result during which latency is not measured.
const warmup = 15 * time.Second

func measureLatency(ctx context.Context, client *kgo.Client, systems []string) error {
	fmt.Println("| system | shuffles | p50 | p99 |\n|---|---|---|---|")
	for shuffles := 1; shuffles <= 2; shuffles++ {
		for _, system := range systems {
			all, err := measureOrderLatencies(ctx, client, job{system: system, shuffles: shuffles, commitEvery: 100 * time.Millisecond})
			if err != nil {
				return err
			}
			slices.Sort(all)
			fmt.Printf("| %s | %d | %v | %v |\n", system, shuffles, all[len(all)/2].Round(time.Millisecond), all[len(all)*99/100].Round(time.Millisecond))
		}
	}
	return nil
}

// measureOrderLatencies returns the latency of each order in the measured period. An order's Cents field holds its sequence number.
func measureOrderLatencies(ctx context.Context, client *kgo.Client, j job) (all []time.Duration, err error) {
	var inErr, outErr, resultErr error
	j.inputTopic, inErr = createTopic(ctx, client)
	j.outputTopic, outErr = createTopic(ctx, client)
	if err := errors.Join(inErr, outErr); err != nil {
		return nil, err
	}
	var feeding sync.WaitGroup
	defer feeding.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var start time.Time
	interval := time.Second / time.Duration(*rate)
	feed := func() {
		for i := 0; ctx.Err() == nil; i++ {
			due := start.Add(time.Duration(i) * interval)
			time.Sleep(time.Until(due))
			client.Produce(ctx, inputRecord(j.inputTopic, i, order{due, shopName(i * 7 % numShops), int64(i)}), nil) // errors need no check: the run cannot complete if an order is lost
		}
	}
	first, count, seen := int64(-1), int64(*duration/interval), map[int64]bool{}
	_, err = j.run(ctx, func() { start = time.Now(); feeding.Go(feed) }, func(o order) bool {
		if first < 0 {
			first = int64((time.Since(start) + warmup) / interval)
		}
		if seen[o.Cents] {
			resultErr = fmt.Errorf("%s: order %d is repeated", j.system, o.Cents)
		}
		if seen[o.Cents] = true; o.Cents >= first && o.Cents < first+count {
			all = append(all, time.Since(o.At))
		}
		return resultErr != nil || int64(len(all)) == count
	})
	return all, errors.Join(err, resultErr)
}
