// Command nexmark runs and measures a benchmark query:
//
//	go run ./cmd/nexmark -query q5 -events 10000000 -runner direct -json
//	go run ./cmd/nexmark -query all -compare loop -picture speed.svg
//	go run ./cmd/nexmark -query q5 -latency -rate 1000000
//
// All runners are measured by this command, so their results are comparable. Package testing/nexmark defines the
// queries and their results.
//
// Invariant: a measured process runs only the query, and checks the result against the oracle after the measurement.
// With -query all, -repeat or -compare, each measurement has its own process.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
)

// The exit codes.
const (
	exitOK     = 0
	exitFailed = 1 // the job failed, or its result differs from the oracle's
	exitUsage  = 2 // invalid command line
)

func main() {
	os.Exit(run(os.Args[1:], os.Stdout, os.Stderr))
}

func run(args []string, stdout, stderr io.Writer) int {
	o, err := parseOptions(args, stderr)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return exitOK
	case errors.Is(err, errReported):
		return exitUsage
	case err != nil:
		fmt.Fprintln(stderr, "nexmark:", err)
		return exitUsage
	}

	ctx := context.Background()
	if o.fillTopicOnly {
		if err := o.inputTopicLocation().Fill(ctx, o.config.Events); err != nil {
			fmt.Fprintln(stderr, "nexmark:", err)
			return exitFailed
		}
		return exitOK
	}
	var out printableResult
	switch {
	case o.query == allQueries:
		out = measureAll(ctx, o)
	case o.comparisonRunner != "":
		out, err = compareRunners(ctx, o)
	case o.repetitions > 1:
		out, err = measureRepeatedly(ctx, o)
	default:
		out, err = measureOnce(ctx, o)
	}
	if err == nil {
		err = out.write(stdout, o.json)
	}
	if err == nil {
		err = out.mismatchError()
	}
	if err == nil && o.chartPath != "" {
		err = o.writeChart(out)
	}
	if err != nil {
		fmt.Fprintln(stderr, "nexmark:", err)
		return exitFailed
	}
	return exitOK
}

// measureOnce takes one measurement in this process.
func measureOnce(ctx context.Context, o options) (printableResult, error) {
	r, err := measure(ctx, o)
	if err != nil {
		return nil, err
	}
	runs := reports{r}
	if o.verifyResults {
		err = runs.checkAgainstOracle(o.query, o.config.Events)
	}
	return runs, err
}

// measureRepeatedly takes several measurements in turn, each in its own process.
func measureRepeatedly(ctx context.Context, o options) (printableResult, error) {
	var runs reports
	for range o.repetitions {
		r, err := measureInChild(ctx, o, o.runner, o.config.Parallelism)
		if err != nil {
			return nil, err
		}
		runs = append(runs, r)
	}
	if o.verifyResults {
		if err := runs.checkAgainstOracle(o.query, o.config.Events); err != nil {
			return nil, err
		}
	}
	return runs, nil
}
