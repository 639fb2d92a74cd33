//go:build bench && unix

package kafkacluster

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	megabytes = flag.Int("megabytes", 1000, "state size of the key group that moves, in MB")
	traffic   = flag.Int("traffic", 1000, "input per key group during the move, in kB per second")
)

// keyGenerator returns a function that generates successive keys in the given key group.
func keyGenerator(group int) func() []byte {
	var key uint64
	return func() []byte {
		for key++; groupOf(key) != group; key++ {
		}
		return binary.BigEndian.AppendUint64(nil, key)
	}
}

// BenchmarkAHeavyKeyGroupMoves stops the worker that owns a key group with a large state. It reports the longest
// processing pause of that key group, the longest pause of the other key groups, and how long backpressure paused the
// sources. Transactions commit every 100 ms, so no pause is shorter than that. The "crash" case kills the worker
// instead, and also reports the takeover time, measured from the consumer group's reassignment of the key group until
// the key group processes an element.
func BenchmarkAHeavyKeyGroupMoves(b *testing.B) {
	if os.Getenv("MILLRACE_KAFKA") == "" {
		b.Skip("enable with MILLRACE_KAFKA, as printed by go run ./testing/services/kafka up")
	}
	for _, name := range []string{"cluster", "store", "standby", "spilling", "crash"} {
		b.Run(name, func(b *testing.B) {
			folder := b.TempDir()
			standby := []string{"-local-dir", filepath.Join(folder, "local"), "-standby", "1"}
			spilling := slices.Concat(standby, []string{"-state-memory", "128MB"})
			move(b, folder, name == "crash", map[string][]string{
				"store":   {"-checkpoint-storage", "file://" + filepath.Join(folder, "store")},
				"standby": standby, "spilling": spilling, "crash": spilling,
			}[name])
		})
	}
}

func move(b *testing.B, folder string, crash bool, options []string) {
	app := fmt.Sprint("moves-", rand.Uint32())
	input := app + "-keys"
	createTopics(b, app, input)
	var members []*process
	for i := range 2 {
		members = append(members, start(b, filepath.Join(folder, fmt.Sprint(i, ".log")), append([]string{
			heavyProgram, "-input", input, "-runner", "kafka", "-brokers", strings.Join(brokers(), ","), "-app", app, "-key-groups", fmt.Sprint(moveGroups), "-transaction-every", "100ms",
		}, options...)...))
	}
	settle := func() {
		since := time.Now()
		await(b, members, func() bool {
			return lastLoggedTime(b, members[0], settledMessage, -1).After(since) && lastLoggedTime(b, members[1], settledMessage, -1).After(since)
		})
	}
	settle()
	var busy atomic.Bool
	defer feed(b, input, &busy)()
	await(b, members, func() bool {
		return !lastLoggedTime(b, members[0], probeMessage, heavyKeyGroup).Equal(lastLoggedTime(b, members[1], probeMessage, heavyKeyGroup))
	})
	busy.Store(true)             // starting the traffic earlier would create an input backlog
	time.Sleep(10 * time.Second) // the large key group's last snapshot may still be in progress
	settle()
	if lastLoggedTime(b, members[1], probeMessage, heavyKeyGroup).After(lastLoggedTime(b, members[0], probeMessage, heavyKeyGroup)) {
		slices.Reverse(members)
	}
	stopped := time.Now()
	if crash {
		members[0].kill()
	} else {
		members[0].signal(syscall.SIGTERM)
		members[0].mustEndWell(b)
	}
	await(b, members[1:], func() bool { return lastLoggedTime(b, members[1], probeMessage, heavyKeyGroup).After(stopped) })
	time.Sleep(5 * time.Second) // let the new owner catch up
	ended := time.Now()
	var others time.Duration
	for group := range heavyKeyGroup {
		others = max(others, longestPause(b, members, group, stopped, ended))
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(others.Seconds(), "s-others")
	b.ReportMetric(longestPause(b, members, heavyKeyGroup, stopped, ended).Seconds(), "s-itself")
	if crash {
		probes := slices.DeleteFunc(loggedTimes(b, members[1], probeMessage, heavyKeyGroup), stopped.After)
		b.ReportMetric(probes[0].Sub(firstAssignmentAfter(b, members[1], stopped)).Seconds(), "s-takeover")
	}
	paused := slices.DeleteFunc(loggedTimes(b, members[1], pausedMessage, -1), stopped.After)
	b.ReportMetric(float64(len(paused))*reportEvery.Seconds(), "s-paused")
}

// feed writes the keys of the large key group, and then writes probe records for all key groups until stop is called.
// It uses a single partition to preserve that order. Once busy is set, it also writes background traffic.
func feed(b *testing.B, topic string, busy *atomic.Bool) (stop func()) {
	cl := connect(b, kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	next := keyGenerator(heavyKeyGroup)
	for range *megabytes * 1_000_000 / valueBytes {
		cl.Produce(b.Context(), &kgo.Record{Key: next()}, nil)
	}
	ctx, cancel := context.WithCancel(b.Context())
	var probing sync.WaitGroup
	probing.Go(func() {
		other := make([]byte, *traffic*1000/int(time.Second/probeEvery))
		_, _ = rand.NewChaCha8([32]byte{}).Read(other)
		for ; ctx.Err() == nil; time.Sleep(probeEvery) {
			for group := range moveGroups {
				cl.Produce(ctx, &kgo.Record{Key: keyGenerator(group)(), Value: []byte(probe)}, nil)
				if busy.Load() && len(other) > 0 {
					cl.Produce(ctx, &kgo.Record{Key: keyGenerator(group)(), Value: other}, nil)
				}
			}
		}
	})
	return func() { cancel(); probing.Wait() }
}

// loggedTimes returns the times at which a worker logged the given message for a key group. A group of -1 selects messages
// without a key group.
func loggedTimes(b *testing.B, p *process, what string, group int) (times []time.Time) {
	for line := range strings.Lines(p.output(b)) {
		var at int64
		of := -1
		if rest, ok := strings.CutPrefix(line, what); ok && strings.HasSuffix(line, "\n") {
			if _, _ = fmt.Sscan(rest, &at, &of); of == group {
				times = append(times, time.Unix(0, at))
			}
		}
	}
	return times
}

// firstAssignmentAfter returns the time of the first key group assignment that a worker logged after since.
func firstAssignmentAfter(b *testing.B, p *process, since time.Time) time.Time {
	for line := range strings.Lines(p.output(b)) {
		stamp, message, _ := strings.Cut(strings.TrimPrefix(line, "time="), " ")
		if at, err := time.Parse(time.RFC3339, stamp); err == nil && at.After(since) && strings.Contains(message, "is assigned key groups") {
			return at
		}
	}
	p.fatal(b, "the worker has logged no assignment")
	return time.Time{}
}

func lastLoggedTime(b *testing.B, p *process, what string, group int) time.Time {
	return slices.MaxFunc(append(loggedTimes(b, p, what, group), time.Time{}), time.Time.Compare)
}

func longestPause(b *testing.B, members []*process, group int, since, until time.Time) (longest time.Duration) {
	times := slices.SortedFunc(slices.Values(slices.Concat(loggedTimes(b, members[0], probeMessage, group), loggedTimes(b, members[1], probeMessage, group))), time.Time.Compare)
	times = append(times, until) // a pause may not have ended
	for i, at := range times[1:] {
		if at.After(since) {
			longest = max(longest, at.Sub(times[i]))
		}
	}
	return longest
}
