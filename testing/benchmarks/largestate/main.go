// Command largestate runs a job with large durable state on generated input, and prints a summary as JSON. It needs Linux.
//
//	largestate -query dedup -keys 10000000 -state-dir state
//
// It has the flags of [local.Main]. After a kill, the same command resumes the job, and prints the rows and the checksum of
// an uninterrupted run. ../flink/LargeState.java repeats the input and the hashes.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/local"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/testing/benchmarks/internal/usage"
)

var (
	query  = flag.String("query", "", "dedup or join")
	keys   = flag.Int64("keys", 1_000_000, "the number of distinct messages, or of orders")
	within = flag.Duration("within", 24*time.Hour, "the period of dedup in event time, which has 10,000 messages a second")
)

var queries = map[string]func(*benchmark){"dedup": deduplicate, "join": join}

type benchmark struct {
	pipeline *model.Pipeline
	input    sequence
	totals   totalsFile
}

// A summary is the output. Input, Rows and Checksum cover the whole job, and StateBytes is the size of its last checkpoint.
// The other fields cover only this process.
type summary struct {
	Input       int64   `json:"input"`
	Rows        int64   `json:"rows"`
	Checksum    uint64  `json:"checksum"`
	StateBytes  int64   `json:"stateBytes"`
	Checkpoints int64   `json:"checkpoints"`
	CPUSeconds  float64 `json:"cpu"`
	PeakMiB     int64   `json:"mb"`
}

func main() {
	b := &benchmark{input: newSequence()}

	// Unlike local.Start, a Program selects the plan version and limits garbage as millrace sql does.
	local.Program{
		Build:   b.build,
		Options: local.Options{Parallelism: 1, Stop: b.input.ended},
		Then:    b.printSummary,
	}.Main()
}

func (b *benchmark) build(p *model.Pipeline) error {
	add := queries[*query]
	stateDir := flag.Lookup("state-dir").Value.String()
	switch {
	case add == nil:
		return fmt.Errorf("unknown query %q; set -query to dedup or join", *query)
	case *keys < ordersPerCustomer:
		return fmt.Errorf("-keys is %d; it must be at least %d", *keys, ordersPerCustomer)
	case *within < time.Second:
		return fmt.Errorf("-within is %v; it must be at least 1s", *within)
	case stateDir == "":
		return errors.New("the job needs a state directory; set -state-dir")
	}

	b.pipeline = p
	b.totals = totalsFile(filepath.Join(stateDir, "totals.json"))
	add(b)
	return nil
}

func (b *benchmark) printSummary(report runners.Report) error {
	select {
	case <-b.input.ended:
	default:
		return errors.New("the job was stopped before the end of its input; repeat the command to resume it")
	}

	result, totalsErr := b.totals.read()
	cpu, cpuErr := usage.CPUSeconds()
	peak, peakErr := usage.PeakMiB()
	if err := errors.Join(totalsErr, cpuErr, peakErr); err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(summary{
		Input:       b.input.length,
		Rows:        result.Rows,
		Checksum:    result.Checksum,
		StateBytes:  report.Checkpoints.Bytes,
		Checkpoints: report.Checkpoints.Taken,
		CPUSeconds:  cpu,
		PeakMiB:     peak,
	})
}
