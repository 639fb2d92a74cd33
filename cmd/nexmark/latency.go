package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/millrace/millrace/testing/nexmark"
)

// latencyReport is the part of a report that -latency adds. Its JSON fields are a stable interface.
type latencyReport struct {
	Rate          int64   `json:"rate"`
	WarmupSeconds float64 `json:"warmup_seconds"`
	Results       int64   `json:"results"`
	P50Ms         float64 `json:"p50_ms"`
	P99Ms         float64 `json:"p99_ms"`
	P999Ms        float64 `json:"p999_ms"`
	MaxMs         float64 `json:"max_ms"`
}

// checkLatency validates -latency and related flags. The map argument holds the names of the flags that were set on the
// command line.
func (o options) checkLatency(setFlags map[string]bool) error {
	if !o.measureLatency {
		if setFlags["rate"] || setFlags["warmup"] {
			return errors.New("-rate and -warmup require -latency")
		}
		return nil
	}
	switch seconds := float64(o.config.Events) / float64(o.pace.Rate); {
	case !setFlags["rate"]:
		return errors.New("-latency requires -rate, in events per second")
	case o.pace.Rate < 1:
		return fmt.Errorf("-rate: %d, allowed: 1 or more", o.pace.Rate)
	case o.pace.Warmup < 0:
		return fmt.Errorf("-warmup: %v, allowed: 0s or more", o.pace.Warmup)
	case seconds <= o.pace.Warmup.Seconds():
		return fmt.Errorf("-warmup: %v, but the events last only %.3g s at this -rate; increase -events", o.pace.Warmup, seconds)
	case o.source != "generator":
		return errors.New("-latency requires -source generator")
	case o.config.StateDir != "":
		return errors.New("-latency cannot resume from a -state-dir; set TMPDIR to choose the state location")
	case o.chartPath != "":
		return errors.New("-picture shows throughput and cannot be used with -latency")
	}
	for _, runner := range []string{o.runner, o.comparisonRunner} {
		if runner != "" && runner != "direct" && runner != "direct-in-memory" {
			return fmt.Errorf("-latency: runner %s is not supported, allowed: direct, direct-in-memory", runner)
		}
	}
	return nil
}

// runQuery runs the query in this process. The latency is nil without -latency.
func (o options) runQuery(ctx context.Context) (nexmark.Result, *latencyReport, error) {
	if !o.measureLatency {
		result, err := o.supportedRunners()[o.runner](ctx, o.query, o.config)
		return result, nil, err
	}
	if o.runner == "direct-in-memory" {
		o.config.StateDir = ""
	}
	result, l, err := o.pace.Run(ctx, o.query, o.config)
	ms := func(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
	return result, &latencyReport{o.pace.Rate, o.pace.Warmup.Seconds(), l.Results, ms(l.P50), ms(l.P99), ms(l.P999), ms(l.Max)}, err
}

// writeLatencies prints a table of latency measurements.
func (rs reports) writeLatencies(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "query\trunner\trate\tevents/s\tcores\tcheckpoints\ttimed\tp50 ms\tp99 ms\tp99.9 ms\tmax ms\toracle\tresult")
	for _, r := range rs {
		l := r.Latency
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%.2f\t%d\t%d\t%.2f\t%.2f\t%.2f\t%.2f\t%s\t%s\n",
			r.Query, r.Runner, formatMillions(float64(l.Rate)), formatMillions(r.EventsPerSecond), r.CPUSeconds/r.WallSeconds, r.Checkpoints,
			l.Results, l.P50Ms, l.P99Ms, l.P999Ms, l.MaxMs, r.Oracle, r.ResultChecksum)
	}
	return t.Flush()
}
