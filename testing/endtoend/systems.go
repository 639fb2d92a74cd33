//go:build unix

package main

import (
	"bytes"
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/nexmark/engines"
	"github.com/millrace/millrace/internal/testutil/flink"
	"github.com/millrace/millrace/internal/testutil/jvm"
)

//go:embed java
var javaSources embed.FS

// partitions is the number of partitions of each topic, and of key groups.
const partitions = 4

// A job is one run of a system.
type job struct {
	system, inputTopic, outputTopic string
	shuffles                        int // number of shuffles that count each order; 0 selects the job that sums orders
	commitEvery                     time.Duration
}

func (j job) command(dir string) (*exec.Cmd, error) {
	jobArgs := []string{jobCommand, "-broker", *brokers, "-in", j.inputTopic, "-out", j.outputTopic, "-shuffles", fmt.Sprint(j.shuffles)}
	switch j.system {
	case "direct":
		return exec.Command(os.Args[0], append(jobArgs, "-state-dir", dir, "-checkpoint-every", j.commitEvery.String())...), nil
	case "kafka":
		return exec.Command(os.Args[0], append(jobArgs, "-runner", "kafka", "-brokers", *brokers, "-app", j.outputTopic+"-app", "-key-groups", fmt.Sprint(partitions), "-transaction-every", j.commitEvery.String())...), nil
	case "flink":
		return j.javaCommand("FlinkOrders", engines.DataStreamJars, dir)
	case "kafka-streams":
		return j.javaCommand("StreamsOrders", engines.KafkaStreamsJars, dir)
	}
	return nil, fmt.Errorf("unknown system %q", j.system)
}

func (j job) javaCommand(class string, fetch func() (string, error), dir string) (*exec.Cmd, error) {
	source, readErr := javaSources.ReadFile("java/" + class + ".java")
	jars, err := fetch()
	if err := errors.Join(readErr, err); err != nil {
		return nil, err
	}
	classes, err := jvm.CompileClass(class, source, jars)
	return exec.Command("java", append(flink.JVMOptions(), "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-Xms1g", "-Xmx4g", "-cp", classes+":"+jars+"/*",
		class, *brokers, j.inputTopic, j.outputTopic, fmt.Sprint(j.shuffles), fmt.Sprint(j.commitEvery.Milliseconds()), dir)...), err
}

// run runs the job, and passes its committed output to the receive callback until the callback returns true. Before
// that, it calls the started callback, once everything is downloaded and compiled. It returns the CPU time of the job's
// process.
func (j job) run(ctx context.Context, started func(), receive func(order) (done bool)) (cpu time.Duration, err error) {
	dir, err := os.MkdirTemp("", "endtoend-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)
	cmd, err := j.command(dir)
	if err != nil {
		return 0, err
	}
	consumer, err := kgo.NewClient(kgo.SeedBrokers(*brokers), kgo.ConsumeTopics(j.outputTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(100*time.Millisecond))
	if err != nil {
		return 0, err
	}
	defer consumer.Close()
	var log bytes.Buffer
	cmd.Stdout, cmd.Stderr = &log, &log
	started()
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	ctx, exited := context.WithCancel(ctx)
	waited := make(chan error, 1)
	go func() { waited <- cmd.Wait(); exited() }()
	err = consumeOrders(ctx, consumer, receive)
	_ = cmd.Process.Kill() // fails if it has exited
	if status := <-waited; err != nil {
		return 0, fmt.Errorf("%s: %w; the process ended with %v:\n%s", j.system, err, status, log.Bytes()[max(0, log.Len()-4000):])
	}
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), nil
}

func consumeOrders(ctx context.Context, consumer *kgo.Client, receive func(order) (done bool)) error {
	for {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		for r := range fetches.RecordsAll() {
			var o order
			if err := json.Unmarshal(r.Value, &o); err != nil || receive(o) {
				return err
			}
		}
	}
}

func createTopic(ctx context.Context, client *kgo.Client) (name string, err error) {
	name = fmt.Sprint("endtoend-", rand.Uint32())
	_, err = kadm.NewClient(client).CreateTopic(ctx, partitions, 1, nil, name)
	return name, err
}

// inputRecord returns the i'th record of the input.
func inputRecord(topic string, i int, o order) *kgo.Record {
	value := fmt.Appendf(nil, `{"id":%d,"at":%q,"shop":%q,"customer":"customer-%d","cents":%d,"currency":"EUR","gift":%t,"page":"https://example.com/p/%d"}`,
		i, o.At.UTC().Format(time.RFC3339Nano), o.Shop, i*7919%100_000, o.Cents, i%10 == 0, i*31%5000)
	return &kgo.Record{Topic: topic, Partition: int32(i % partitions), Value: value}
}

const numShops = 1000

func shopName(n int) string { return fmt.Sprint("shop-", n) }
