// Kafkaflights goes from topic to topic of Apache Kafka. It replays the flights from New York
// in 2013 into one topic, as they happened but faster. A pipeline reads them there, and writes
// to another topic how late the flights of each airport left, month by month.
//
//	go run ./examples/kafkaflights
//	go run ./examples/kafkaflights -brokers localhost:9092
//
// The first command needs no broker: one runs in the same process, and forgets everything at
// the end. The pipeline is in pipeline.go.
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
	Brokers string  // separated by commas; "" starts one in this process
	Speed   float64 // days of 2013 in a second; 0 is as fast as it goes
	Flights int     // how many are replayed; 0 is all
}

func main() {
	var s Settings
	flag.StringVar(&s.Brokers, "brokers", "", "`addresses` of a Kafka cluster, separated by commas (default a broker in this process)")
	flag.Float64Var(&s.Speed, "speed", 30, "how many `days` of 2013 pass in a second; 0 is as fast as it goes")
	flag.IntVar(&s.Flights, "flights", 0, "how many flights are replayed; 0 is all")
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
	if opts.StateDir == "" { // exactly-once needs one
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
		<-job.Done() // with an error, since the input does not end
		cancel()
	}()
	sent, err := replay(replaying, cluster, topics.Flights, s)
	if err == nil {
		err = finish(ctx, job, sent)
	}
	if err != nil {
		job.Stop()
		_, jobErr := job.Wait()
		return errors.Join(err, jobErr)
	}
	return show(ctx, out, cluster, topics, sent)
}

// finish waits until the job has read all flights. Then it ends the input, so that the last month
// is complete, too.
func finish(ctx context.Context, job runners.Job, sent int64) error {
	for read := int64(0); read < sent; {
		for _, s := range job.Report().Sources { // there is one, once the job has begun
			read = s.Done // in all, also if the run has been started again
		}
		select {
		case <-job.Done():
			return errors.New("the pipeline has ended too early")
		case <-time.After(10 * time.Millisecond):
		}
	}
	if _, err := job.StopWithSavepoint(ctx, "end", true); err != nil {
		return err
	}
	_, err := job.Wait()
	return err
}

// show prints what readers of the results find in their topic.
func show(ctx context.Context, out io.Writer, cluster kafkaio.Cluster, topics Topics, sent int64) error {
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
