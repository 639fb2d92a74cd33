package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/millrace/millrace/testing/nexmark"
	"github.com/millrace/millrace/testing/nexmark/pipeline"
	"github.com/millrace/millrace/testing/nexmark/topic"
)

// options are the checked settings of the command line.
type options struct {
	query  nexmark.Query
	config nexmark.Config
	runner string

	source  string   // "generator" or "kafka"
	brokers []string // of Kafka, for that source
	fill    bool     // only fill the topic

	partitions int // of the topic
	brokerPID  int // the process whose CPU time counts, too; 0 for none

	state string // "mem" or "pebble"

	check bool // compare the result with the oracle's
	json  bool

	latency bool // events come at the pace, and results are timed
	pace    pipeline.Pace

	cpuProfile, memProfile, picture string // files; empty for none

	repeat  int    // runs of runner
	compare string // the runner to compare with; empty for none
	rounds  int    // rounds of a comparison; each runs both runners once
	// compareParallelism is the number of cores of the runner to compare with; 0 is the
	// same number.
	compareParallelism int
}

// errReported stands for an error that has already been printed.
var errReported = errors.New("reported")

// parseOptions returns the options in args. The caller has to print errors, except
// [flag.ErrHelp] and errReported.
func parseOptions(args []string, stderr io.Writer) (options, error) {
	var o options
	flags := flag.NewFlagSet("nexmark", flag.ContinueOnError)
	flags.SetOutput(stderr)
	query := flags.String("query", string(nexmark.Q5), "the `query` to run: q0 to q22, within, or all")
	flags.Int64Var(&o.config.Events, "events", 10_000_000, "how many `events` to read")
	flags.StringVar(&o.runner, "runner", "direct", "the `runner` to use: "+namesOf(runners))
	flags.IntVar(&o.config.Parallelism, "parallelism", 2, "how many `cores` to use")
	flags.StringVar(&o.state, "state", "mem", "where the direct runner keeps its state: mem, or pebble with checkpoints")
	flags.DurationVar(&o.config.CheckpointEvery, "checkpoint", 5*time.Second, "time between two checkpoints, with -state pebble, and of Flink and Kafka Streams")
	flags.StringVar(&o.config.StateDir, "state-dir", "", "with -state pebble: the `folder` to use, and to go on from (default a temporary one)")
	flags.StringVar(&o.config.Endpoint, "endpoint", "", "with -runner distributed: the `address` of the engine's job service; with -runner kafka: of a broker")
	flags.StringVar(&o.source, "source", "generator", "where the events come from: generator, or kafka")
	brokers := flags.String("brokers", "", "with -source kafka: the `addresses` of brokers, with commas in between; they get a topic with the events")
	flags.BoolVar(&o.fill, "fill", false, "with -source kafka: only make the topic, unless it is there")
	o.kafkaFlags(flags)
	flags.BoolVar(&o.json, "json", false, "print JSON instead of a table")
	flags.BoolVar(&o.check, "check", true, "compare the result with the oracle's, after the measurement")
	flags.StringVar(&o.cpuProfile, "cpuprofile", "", "write a CPU profile of the run to this `file`")
	flags.StringVar(&o.memProfile, "memprofile", "", "write a profile of the run's allocations to this `file`")
	flags.IntVar(&o.repeat, "repeat", 1, "run so many `times`, a process each")
	flags.StringVar(&o.compare, "compare", "", "run this other `runner` too, and print how the two compare per CPU-second")
	flags.IntVar(&o.compareParallelism, "compare-parallelism", 0, "with -compare: how many `cores` the other runner is to use (default as many)")
	flags.IntVar(&o.rounds, "rounds", 5, "with -compare: run both runners so many `times`")
	flags.BoolVar(&o.latency, "latency", false, "let the events come at -rate, and print how long after they were due their results come")
	flags.Int64Var(&o.pace.Rate, "rate", 0, "with -latency: how many `events` are due in a second")
	flags.DurationVar(&o.pace.Warmup, "warmup", time.Second, "with -latency: results that are due within this time from the start are not timed")
	flags.StringVar(&o.picture, "picture", "", "draw the events per CPU-second as bars, into this SVG `file`")
	switch err := flags.Parse(args); {
	case errors.Is(err, flag.ErrHelp):
		return o, err
	case err != nil:
		return o, errReported
	case flags.NArg() > 0:
		return o, fmt.Errorf("unexpected argument %q, all is said by flags", flags.Arg(0))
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
	given := map[string]bool{}
	flags.Visit(func(f *flag.Flag) { given[f.Name] = true })
	return o, cmp.Or(o.checkLatency(given), o.checkPicture())
}

// validate checks what the flag package cannot check.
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
	if o.state != "mem" && o.state != "pebble" {
		return fmt.Errorf("-state: %q, allowed: mem, pebble", o.state)
	}
	if o.config.StateDir != "" && o.state != "pebble" {
		return errors.New("-state-dir is for -state pebble")
	}
	if o.config.CheckpointEvery < time.Millisecond {
		return fmt.Errorf("-checkpoint: %v, allowed: 1ms or more", o.config.CheckpointEvery)
	}
	if o.repeat < 1 {
		return fmt.Errorf("-repeat: %d, allowed: 1 or more", o.repeat)
	}
	if o.compareParallelism < 0 {
		return fmt.Errorf("-compare-parallelism: %d, allowed: 0 or more", o.compareParallelism)
	}
	if o.compareParallelism > 0 && o.compare == "" {
		return errors.New("-compare-parallelism is for -compare")
	}
	if o.rounds < 1 {
		return fmt.Errorf("-rounds: %d, allowed: 1 or more", o.rounds)
	}
	if o.compare != "" {
		if err := o.checkRunner(o.compare); err != nil {
			return fmt.Errorf("-compare: %w", err)
		}
		if o.repeat > 1 {
			return errors.New("-repeat does not go with -compare, allowed: -rounds")
		}
	}
	if (o.cpuProfile != "" || o.memProfile != "") && (o.compare != "" || o.repeat > 1) {
		return errors.New("-cpuprofile and -memprofile are for a single run, allowed: neither -repeat nor -compare")
	}
	return o.checkQuery()
}

func (o *options) kafkaFlags(flags *flag.FlagSet) {
	flags.IntVar(&o.partitions, "partitions", topic.Partitions, "with -source kafka: how many `partitions` the topic has")
	flags.IntVar(&o.brokerPID, "broker-pid", 0, "count the CPU time of the broker with this `process` id, too, except for what it uses when idle")
	flags.IntVar(&o.config.KeyGroups, "key-groups", 0, "with -runner kafka: how many key `groups` there are (default 32)")
	flags.StringVar(&o.config.App, "app", "", "with -runner kafka: share the work with the other processes that have this `name` (default a new one)")
}

func (o options) checkKafka() error {
	switch {
	case o.partitions < 1 || o.partitions > 10_000:
		return fmt.Errorf("-partitions: %d, allowed: 1 to 10000", o.partitions)
	case o.partitions != topic.Partitions && o.brokers == nil:
		return errors.New("-partitions is for -source kafka")
	case o.brokerPID < 0:
		return fmt.Errorf("-broker-pid: %d, allowed: the id of a process", o.brokerPID)
	case o.config.App == "":
		return nil
	case o.runner != "kafka" || o.compare != "" || o.repeat > 1 || o.query == allQueries:
		return errors.New("-app is for a single run of -runner kafka, since an app remembers that its input has ended")
	case o.check:
		return errors.New("-app needs -check=false, since a member has only a part of the result; add up those of all members")
	}
	return nil
}

func (o options) checkSource() error {
	switch {
	case o.source != "generator" && o.source != "kafka":
		return fmt.Errorf("-source: %q, allowed: generator, kafka", o.source)
	case o.source == "kafka" && o.brokers == nil:
		return errors.New("-source kafka needs the addresses of its -brokers")
	case o.source != "kafka" && o.brokers != nil:
		return errors.New("-brokers is for -source kafka")
	case o.source != "kafka" && o.fill:
		return errors.New("-fill is for -source kafka")
	}
	return nil
}
