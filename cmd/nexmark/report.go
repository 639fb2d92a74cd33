package main

import (
	"encoding/json"
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/millrace/millrace/internal/nexmark/oracle"
	"github.com/millrace/millrace/testing/nexmark"
)

// The values of report.Oracle.
const (
	equal     = "equal"
	different = "different"
	unchecked = "unchecked"
)

// report holds the result and resource usage of one measurement. Its JSON fields are a stable interface.
type report struct {
	Query              nexmark.Query `json:"query"`
	Runner             string        `json:"runner"`
	Events             int64         `json:"events"`
	WallSeconds        float64       `json:"wall_seconds"`
	CPUSeconds         float64       `json:"cpu_seconds"`
	EventsPerSecond    float64       `json:"events_per_second"`
	EventsPerCPUSecond float64       `json:"events_per_cpu_second"`
	MaxRSSBytes        int64         `json:"max_rss_bytes"`
	ResultChecksum     string        `json:"result_checksum"`
	Oracle             string        `json:"oracle"`

	Checkpoints          int64   `json:"checkpoints"`
	CheckpointPauseMsMax float64 `json:"checkpoint_pause_ms_max"`
	StateBytes           int64   `json:"state_bytes"`

	BrokerCPUSeconds *float64 `json:"broker_cpu_seconds,omitempty"` // only with -broker-pid; included in CPUSeconds

	Latency *latencyReport `json:"latency,omitempty"` // only with -latency
}

// A printableResult is the outcome of a measurement, a comparison or a suite of queries.
type printableResult interface {
	write(w io.Writer, asJSON bool) error
	// mismatchError returns an error if a result differs from the oracle's.
	mismatchError() error
	// bars returns the chart's bars, grouped by query.
	bars() [][]chartBar
}

// reports holds measurements of one query over the same events.
type reports []report

// checkAgainstOracle compares each result with that of the naive reference implementation, and sets its Oracle field.
func (rs reports) checkAgainstOracle(q nexmark.Query, events int64) error {
	want, err := oracle.Compute(q, events)
	if err != nil {
		return err
	}
	for i := range rs {
		rs[i].Oracle = different
		if rs[i].ResultChecksum == want.Checksum() {
			rs[i].Oracle = equal
		}
	}
	return nil
}

func (rs reports) mismatchError() error {
	for _, r := range rs {
		if r.Oracle == different {
			return fmt.Errorf("%s on %s: the result differs from the oracle's: %s", r.Query, r.Runner, r.ResultChecksum)
		}
	}
	return nil
}

// write prints one JSON object per measurement, or a table.
func (rs reports) write(w io.Writer, asJSON bool) error {
	if !asJSON {
		return rs.writeTable(w)
	}
	enc := json.NewEncoder(w)
	for _, r := range rs {
		if err := enc.Encode(r); err != nil {
			return err
		}
	}
	return nil
}

func (rs reports) writeTable(w io.Writer) error {
	if len(rs) > 0 && rs[0].Latency != nil {
		return rs.writeLatencies(w)
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "query\trunner\tevents\twall s\tCPU s\tevents/s\tevents/CPU-s\tmax RSS\toracle\tresult")
	for _, r := range rs {
		fmt.Fprintf(t, "%s\t%s\t%d\t%.2f\t%.2f\t%s\t%s\t%.0f MiB\t%s\t%s\n",
			r.Query, r.Runner, r.Events, r.WallSeconds, r.CPUSeconds,
			formatMillions(r.EventsPerSecond), formatMillions(r.EventsPerCPUSecond),
			float64(r.MaxRSSBytes)/(1<<20), r.Oracle, r.ResultChecksum)
	}
	return t.Flush()
}

func formatMillions(perSecond float64) string { return fmt.Sprintf("%.2fM", perSecond/1e6) }
