//go:build bench && unix

package direct_test

import (
	"context"
	"runtime"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

const (
	overKeys   = 1000
	overHourly = 100 * overKeys // events in an hour of event time
	overEvents = 20 * overHourly
)

// BenchmarkCombineOver sums, for each event, the events with the same key in the preceding hour. There are 1,000 keys,
// each with about 100 in-order events per hour. It reports the throughput, its ratio to that of a plain loop over the
// same events, and the allocations per event.
func BenchmarkCombineOver(b *testing.B) {
	var cpu, plain time.Duration
	var before, after runtime.MemStats
	var allocations uint64
	for b.Loop() {
		var p model.Pipeline
		events := transforms.Read(&p, source.Source[int64](roundRobinSource{overEvents, model.Timestamp(time.Hour.Microseconds() / overHourly)}))
		discard(transforms.CombineOver(transforms.KeyBy(events, randomKeySource{keys: overKeys}.keyOf), transforms.Preceding{Time: time.Hour}, transforms.Sum))
		runtime.ReadMemStats(&before)
		used := cpuTime()
		if _, err := (direct.Runner{Logger: quietLogger, Parallelism: 1}).Run(context.Background(), &p); err != nil {
			b.Fatal(err)
		}
		cpu += cpuTime() - used
		runtime.ReadMemStats(&after)
		allocations += after.Mallocs - before.Mallocs

		used = cpuTime()
		if sumHours() == 0 {
			b.Fatal("the plain loop has summed nothing")
		}
		plain += cpuTime() - used
	}
	events := float64(b.N) * overEvents
	b.ReportMetric(events/cpu.Seconds()/1e6, "M/CPU-s")
	b.ReportMetric(plain.Seconds()/cpu.Seconds(), "x_of_plain_loop")
	b.ReportMetric(float64(allocations)/events, "allocs/event")
}

// sumHours is the plain-loop baseline. It returns the sum of all results.
func sumHours() (total int64) {
	type event struct {
		at model.Timestamp
		n  int64
	}
	type hour struct {
		events []event
		sum    int64
	}
	keys, hours := randomKeySource{keys: overKeys}, map[int64]*hour{}
	for i := range int64(overEvents) {
		at := model.Timestamp(i * (time.Hour.Microseconds() / overHourly))
		k := keys.keyOf(i)
		h := hours[k]
		if h == nil {
			h = &hour{}
			hours[k] = h
		}
		for len(h.events) > 0 && h.events[0].at < at.Add(-time.Hour) {
			h.sum -= h.events[0].n
			h.events = h.events[1:]
		}
		h.events = append(h.events, event{at, i})
		h.sum += i
		total += h.sum
	}
	return total
}
