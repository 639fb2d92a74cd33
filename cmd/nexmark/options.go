package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/nexmark/pipeline"
	"github.com/millrace/millrace/internal/nexmark/topic"
	"github.com/millrace/millrace/testing/nexmark"
)

// options holds the validated command-line settings.
type options struct {
	query  nexmark.Query
	config nexmark.Config
	runner string

	source        string   // "generator" or "kafka"
	brokers       []string // for -source kafka
	fillTopicOnly bool     // only fill the topic

	partitions int // number of partitions in the topic
	brokerPID  int // broker process whose CPU time is included; 0 for none

	stateBackend string // "mem" or "pebble"

	verifyResults bool // compare the result with the oracle's
	json          bool

	measureLatency bool // pace the input and time the results
	pace           pipeline.Pace

	cpuProfile, memProfile, chartPath string // files; empty for none

	repetitions      int    // number of measurements
	comparisonRunner string // the runner to compare with; empty for none
	rounds           int    // rounds of a comparison; each runs both runners once
	// compareParallelism is the number of cores for the -compare runner; 0 means the same as -parallelism.
	compareParallelism int
}

// errReported indicates an error that has already been printed.
var errReported = errors.New("reported")

// parseOptions returns the options in args. The caller has to print errors, except
// [flag.ErrHelp] and errReported.
func parseOptions(args []string, stderr io.Writer) (options, error) {
	var o options
	flags := flag.NewFlagSet("nexmark", flag.ContinueOnError)
	flags.SetOutput(stderr)
	query := flags.String("query", string(nexmark.Q5), "the `query` to run: q0 to q22, within, or all")
	flags.Int64Var(&o.config.Events, "events", 10_000_000, "number of `events` to read")
	flags.StringVar(&o.runner, "runner", "direct", "the `runner` to use: "+runnerNames(runners))
	flags.IntVar(&o.config.Parallelism, "parallelism", 2, "number of `cores` to use")
	flags.StringVar(&o.stateBackend, "state", "mem", "state backend of the direct runner: mem, or pebble with checkpoints")
	flags.DurationVar(&o.config.CheckpointEvery, "checkpoint", 5*time.Second, "checkpoint interval for -state pebble, Flink and Kafka Streams")
	flags.StringVar(&o.config.StateDir, "state-dir", "", "with -state pebble: the state `directory` to use and resume from (default: a temporary one)")
	flags.Int64Var(&o.config.StateMemoryMiB, "state-memory-mib", 0, "with -state pebble: `MiB` of state to keep in memory (default 1024)")
	flags.StringVar(&o.config.Endpoint, "endpoint", "", "`address` of the job service for -runner distributed, or of a broker for -runner kafka")
	flags.StringVar(&o.source, "source", "generator", "event source: generator or kafka")
	brokers := flags.String("brokers", "", "with -source kafka: comma-separated broker `addresses`; a topic with the events is created there")
	flags.BoolVar(&o.fillTopicOnly, "fill", false, "with -source kafka: only populate the topic, unless it is complete")
	o.addKafkaFlags(flags)
	flags.BoolVar(&o.json, "json", false, "print JSON instead of a table")
	flags.BoolVar(&o.verifyResults, "check", true, "compare the result with the oracle's, after the measurement")
	flags.StringVar(&o.cpuProfile, "cpuprofile", "", "write a CPU profile to this `file`")
	flags.StringVar(&o.memProfile, "memprofile", "", "write an allocation profile to this `file`")
	flags.IntVar(&o.repetitions, "repeat", 1, "number of `times` to run, each in its own process")
	flags.StringVar(&o.comparisonRunner, "compare", "", "also run this `runner`, and compare the events per CPU-second")
	flags.IntVar(&o.compareParallelism, "compare-parallelism", 0, "with -compare: number of `cores` for the other runner (default: -parallelism)")
	flags.IntVar(&o.rounds, "rounds", 5, "with -compare: number of `times` to run both runners")
	flags.BoolVar(&o.measureLatency, "latency", false, "generate events at -rate, and report result latency from each event's scheduled time")
	flags.Int64Var(&o.pace.Rate, "rate", 0, "with -latency: `events` per second")
	flags.DurationVar(&o.pace.Warmup, "warmup", time.Second, "with -latency: initial period during which results are not timed")
	flags.StringVar(&o.chartPath, "picture", "", "write a bar chart of events per CPU-second to this SVG `file`")
	switch err := flags.Parse(args); {
	case errors.Is(err, flag.ErrHelp):
		return o, err
	case err != nil:
		return o, errReported
	case flags.NArg() > 0:
		return o, fmt.Errorf("unexpected argument %q; nexmark takes only flags", flags.Arg(0))
	}
	if *brokers != "" {
		o.brokers = strings.Split(*brokers, ",")
	}
	o.query = nexmark.Query(*query)
	if _, err := nexmark.ParseQuery(*query); err != nil && o.query != allQueries {
		return o, fmt.Errorf("-query: %w, all", err)
	}
	if err := o.validate(); err != nil {
		return o, err
	}
	setFlags := map[string]bool{}
	flags.Visit(func(f *flag.Flag) { setFlags[f.Name] = true })
	return o, cmp.Or(o.checkLatency(setFlags), o.checkChartPath())
}

// validate checks the constraints between flags.
func (o options) validate() error {
	if err := cmp.Or(o.checkSource(), o.checkKafka()); err != nil {
		return err
	}
	if err := o.checkRunner(o.runner); err != nil {
		return fmt.Errorf("-runner: %w", err)
	}
	if o.config.Events < 1 {
		return fmt.Errorf("-events: %d, allowed: 1 or more", o.config.Events)
	}
	if o.config.Parallelism < 1 {
		return fmt.Errorf("-parallelism: %d, allowed: 1 or more", o.config.Parallelism)
	}
	if o.stateBackend != "mem" && o.stateBackend != "pebble" {
		return fmt.Errorf("-state: %q, allowed: mem, pebble", o.stateBackend)
	}
	if o.config.StateDir != "" && o.stateBackend != "pebble" {
		return errors.New("-state-dir requires -state pebble")
	}
	if mib := o.config.StateMemoryMiB; mib < 0 || mib > 1<<30 {
		return fmt.Errorf("-state-memory-mib: %d, allowed: 0 to %d", mib, 1<<30)
	}
	if o.config.CheckpointEvery < time.Millisecond {
		return fmt.Errorf("-checkpoint: %v, allowed: 1ms or more", o.config.CheckpointEvery)
	}
	if o.repetitions < 1 {
		return fmt.Errorf("-repeat: %d, allowed: 1 or more", o.repetitions)
	}
	if o.compareParallelism < 0 {
		return fmt.Errorf("-compare-parallelism: %d, allowed: 0 or more", o.compareParallelism)
	}
	if o.compareParallelism > 0 && o.comparisonRunner == "" {
		return errors.New("-compare-parallelism requires -compare")
	}
	if o.rounds < 1 {
		return fmt.Errorf("-rounds: %d, allowed: 1 or more", o.rounds)
	}
	if o.comparisonRunner != "" {
		if err := o.checkRunner(o.comparisonRunner); err != nil {
			return fmt.Errorf("-compare: %w", err)
		}
		if o.repetitions > 1 {
			return errors.New("-repeat cannot be used with -compare; use -rounds")
		}
	}
	if (o.cpuProfile != "" || o.memProfile != "") && (o.comparisonRunner != "" || o.repetitions > 1) {
		return errors.New("-cpuprofile and -memprofile cannot be used with -repeat or -compare")
	}
	return o.checkQuery()
}

func (o *options) addKafkaFlags(flags *flag.FlagSet) {
	flags.IntVar(&o.partitions, "partitions", topic.Partitions, "with -source kafka: number of `partitions` in the topic")
	flags.IntVar(&o.brokerPID, "broker-pid", 0, "include the CPU time of the broker with this `process` ID, minus its idle usage")
	flags.IntVar(&o.config.KeyGroups, "key-groups", 0, "with -runner kafka: number of key `groups` (default 32)")
	flags.StringVar(&o.config.App, "app", "", "with -runner kafka: application `name`; processes with the same name share the work (default: a new name)")
}

func (o options) checkKafka() error {
	switch {
	case o.partitions < 1 || o.partitions > 10_000:
		return fmt.Errorf("-partitions: %d, allowed: 1 to 10000", o.partitions)
	case o.partitions != topic.Partitions && o.brokers == nil:
		return errors.New("-partitions requires -source kafka")
	case o.brokerPID < 0:
		return fmt.Errorf("-broker-pid: %d, allowed: a process ID", o.brokerPID)
	case o.config.App == "":
		return nil
	case o.runner != "kafka" || o.comparisonRunner != "" || o.repetitions > 1 || o.query == allQueries:
		return errors.New("-app requires a single job on -runner kafka, because an application cannot rerun finished input")
	case o.verifyResults:
		return errors.New("-app requires -check=false, because each worker has only part of the result; sum the results of all workers")
	}
	return nil
}

func (o options) checkSource() error {
	switch {
	case o.source != "generator" && o.source != "kafka":
		return fmt.Errorf("-source: %q, allowed: generator, kafka", o.source)
	case o.source == "kafka" && o.brokers == nil:
		return errors.New("-source kafka requires -brokers")
	case o.source != "kafka" && o.brokers != nil:
		return errors.New("-brokers requires -source kafka")
	case o.source != "kafka" && o.fillTopicOnly:
		return errors.New("-fill requires -source kafka")
	}
	return nil
}
