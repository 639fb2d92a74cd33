// Kafkaflights is a Kafka-to-Kafka example. It replays the 2013 flights from New York into one topic in accelerated
// time. A pipeline reads that topic and writes each airport's mean monthly delay to another.
//
//	go run ./examples/kafkaflights
//	go run ./examples/kafkaflights -brokers localhost:9092
//
// The first command starts an in-process, in-memory broker. The pipeline is in pipeline.go.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
)

// Settings are the values of the flags.
type Settings struct {
	Brokers string  // comma-separated; "" starts an in-process broker
	Speed   float64 // days replayed per second; 0 is unthrottled
	Flights int     // number of flights to replay; 0 is all
}

func main() {
	var s Settings
	flag.StringVar(&s.Brokers, "brokers", "", "comma-separated Kafka broker `addresses` (default: an in-process broker)")
	flag.Float64Var(&s.Speed, "speed", 30, "`days` of 2013 to replay per second; 0 is unthrottled")
	flag.IntVar(&s.Flights, "flights", 0, "number of flights to replay; 0 is all")
	opts := millrace.Options{CheckpointEvery: time.Second}
	opts.AddFlags(flag.CommandLine)
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Stdout, s, opts); err != nil {
		fmt.Fprintln(os.Stderr, "kafkaflights:", err)
		os.Exit(1)
	}
}

// run replays the flights, and runs the pipeline until it has processed them all.
func run(ctx context.Context, out io.Writer, s Settings, opts millrace.Options) error {
	cluster, closeBroker, err := connect(s.Brokers)
	if err != nil {
		return err
	}
	defer closeBroker()
	topics, err := createTopics(ctx, cluster)
	if err != nil {
		return err
	}
	if opts.StateDir == "" { // exactly-once output requires a state directory
		if opts.StateDir, err = os.MkdirTemp("", "kafkaflights"); err != nil {
			return err
		}
		defer os.RemoveAll(opts.StateDir)
	}

	var p model.Pipeline
	Build(&p, cluster, topics)
	job, err := millrace.Start(ctx, &p, opts)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "Replaying flights into the topic %s. The results go to %s.\n", topics.Flights, topics.Delays)
	replaying, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		<-job.Done() // only on failure, because the input is unbounded
		cancel()
	}()
	sent, err := replay(replaying, cluster, topics.Flights, s)
	if err == nil {
		err = drainWhenAllRead(ctx, job, sent)
	}
	if err != nil {
		job.Stop()
		_, jobErr := job.Wait()
		return errors.Join(err, jobErr)
	}
	return printOutputTopic(ctx, out, cluster, topics, sent)
}

// drainWhenAllRead waits until the job has read all flights, then drains it so that the last month's window fires.
func drainWhenAllRead(ctx context.Context, job runners.Job, sent int64) error {
	for read := int64(0); read < sent; {
		for _, s := range job.Report().Sources { // empty until the job has started
			read = s.Done // cumulative across restarts
		}
		select {
		case <-job.Done():
			return errors.New("the job ended before it had read all flights")
		case <-time.After(10 * time.Millisecond):
		}
	}
	if _, err := job.StopWithSavepoint(ctx, "end", true); err != nil {
		return err
	}
	_, err := job.Wait()
	return err
}

// printOutputTopic prints the committed contents of the output topic.
func printOutputTopic(ctx context.Context, out io.Writer, cluster kafkaio.Cluster, topics Topics, sent int64) error {
	var p model.Pipeline
	rows, err := direct.Collect(ctx, Results(&p, cluster, topics))
	if err != nil {
		return err
	}
	slices.SortFunc(rows, func(a, b Delay) int {
		return strings.Compare(a.Month+a.Airport, b.Month+b.Airport)
	})
	for _, r := range rows {
		fmt.Fprintf(out, "%s  %s  %5.1f min late on average\n", r.Month, r.Airport, r.Minutes)
	}
	fmt.Fprintf(out, "%d flights, %d results\n", sent, len(rows))
	return nil
}
