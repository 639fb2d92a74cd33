package kafkaio_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
)

var seeds = flag.Int("seeds", 20, "the number of seeds to test with failing connections; -short and quick tests use a quarter as many")

// Connections fail before a request is sent, or after the broker has executed it but before the response arrives. Jobs
// are canceled midway, and new jobs resume from their checkpoints. The output must be unaffected.
func TestEachRecordIsWrittenOnceWhateverFails(t *testing.T) {
	runs := *seeds
	if thorough.Quick() {
		runs = max(1, runs/4)
	}
	const perBroker = 20 // the fake broker slows down as it accumulates state from earlier seeds
	for first := 0; first < runs; first += perBroker {
		t.Run(fmt.Sprint("from seed ", first), func(t *testing.T) {
			t.Parallel()
			runAllWithFaults(t, inProcess(t), first, min(first+perBroker, runs))
		})
	}
}

func runAllWithFaults(t *testing.T, c *testCluster, first, end int) {
	topic := createFilledTopics(t, c)
	if err := direct.Run(ctx, countAndCopy(c.Cluster, topic)); err != nil {
		t.Fatal(err)
	}
	want := sortedLines(t, c, topic)
	if len(want) < 100 {
		t.Fatalf("the job without faults wrote only %q", want)
	}
	for seed := first; seed < end; seed++ {
		topic := createFilledTopics(t, c)
		runWithFaults(t, c, topic, rand.New(rand.NewPCG(uint64(seed), 0)))
		if got := sortedLines(t, c, topic); !slices.Equal(got, want) {
			t.Fatalf("seed %d: %d records were written, want %d:\n%q\nwant\n%q", seed, len(got), len(want), got, want)
		}
	}
}

// createFilledTopics creates new topics, with the same input records on every call.
func createFilledTopics(t *testing.T, c *testCluster) (topic string) {
	topic = c.topic(t, 2)
	c.create(t, topic+".counts", 2)
	c.create(t, topic+".copies", 1)
	for partition := range int32(2) {
		var values []string
		for i := range 600 {
			values = append(values, fmt.Sprintf("%d of %d", i%7, i))
		}
		c.put(t, topic, partition, values...)
	}
	return topic
}

func sortedLines(t *testing.T, c *testCluster, topic string) []string {
	t.Helper()
	lines, err := readCommittedOutput(c.Cluster, topic)
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(lines)
	return lines
}

// runWithFaults restarts the job until it reaches the end of the input.
func runWithFaults(t *testing.T, c *testCluster, topic string, random *rand.Rand) {
	faults := &faults{random: rand.New(rand.NewPCG(random.Uint64(), 0)), rate: 0.02} // a separate generator, because connections may outlive their job
	cluster := c.Cluster.With(kgo.Dialer(faults.dial), kgo.MetadataMinAge(10*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return time.Millisecond }))
	runner := direct.Runner{
		Parallelism: 2, SourceBatch: 16, Logger: slog.New(slog.DiscardHandler),
		Checkpoints: direct.Checkpoints{Dir: t.TempDir(), Every: time.Millisecond},
		Restart:     restart.FixedDelay{Delay: time.Millisecond},
	}
	for runs := 1; ; runs++ {
		limit := time.Duration(20+random.IntN(200)) * time.Millisecond
		ctx, cancel := context.WithTimeout(ctx, limit*time.Duration(1+runs/10)) // the timeout grows, so that the job also finishes on a slow machine
		_, err := runner.Run(ctx, countAndCopy(cluster, topic))
		cancel()
		switch {
		case err == nil:
			return
		case errors.As(err, new(*sink.MissingOutputError)) || runs == 200: // the next attempt should recover from any other error
			t.Fatal(err)
		}
		faults.calm()
	}
}

// faults injects random connection failures at a decreasing rate.
type faults struct {
	mu     sync.Mutex
	random *rand.Rand
	rate   float64
}

func (f *faults) calm() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.rate *= 0.8
}

func (f *faults) strikes() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.random.Float64() < f.rate
}

func (f *faults) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if f.strikes() {
		return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
	}
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	return &faultyConn{conn, f}, err
}

type faultyConn struct {
	net.Conn
	faults *faults
}

func (c *faultyConn) Write(b []byte) (int, error) {
	if c.faults.strikes() {
		c.Close()
	}
	return c.Conn.Write(b)
}

func (c *faultyConn) Read(b []byte) (int, error) {
	if c.faults.strikes() {
		c.Close()
	}
	return c.Conn.Read(b)
}
