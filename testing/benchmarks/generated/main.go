// Command generated runs one query on generated input, and prints a summary of its result as JSON. It needs Linux.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"os"
	"time"

	"github.com/millrace/millrace/local"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/testing/benchmarks/internal/usage"
	"github.com/millrace/millrace/transforms"
)

var (
	query    = flag.String("query", "", "the name of the query")
	rows     = flag.Uint64("rows", 200_000, "the approximate number of live orders; at least 200")
	end      = flag.Int64("end", 2_000_000, "the number of the element before which the job stops")
	step     = flag.Int64("step", 1_000_000, "the number of elements between two checkpoints")
	batch    = flag.Int("batch", 0, "the number of elements between two watermarks")
	stateDir = flag.String("state-dir", "", "the state directory")
)

var queries = map[string]func(*benchmark){
	"sum":      sumByCustomer,
	"sumcount": sumAndCountByCustomer,
	"region":   sumByRegion,
	"max":      maxByGroup,
	"top":      topByRegion,
	"join":     countPairs,
	"distinct": countProducts,
	"dedup":    deduplicate,
	"q5":       nexmarkQuery(hotItems),
	"q18":      nexmarkQuery(lastBids),
	"q20":      nexmarkQuery(bidsWithItems),
}

type benchmark struct {
	pipeline model.Pipeline
	gate     gate
	summary  summary
}

// A summary is the output. The rows and checksums of successive processes add up to those of a single one.
type summary struct {
	Rows          int64     `json:"rows"`
	Checksum      uint64    `json:"checksum"`
	CPUAfterSteps []float64 `json:"cpuAfterSteps"`
	PeakMiB       int64     `json:"mb"`
}

func main() {
	flag.Parse()
	os.Args = os.Args[:1] // other arguments would make a restart count as an edit
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	build := queries[*query]
	if build == nil {
		return fmt.Errorf("unknown query %q", *query)
	}
	b := &benchmark{gate: gate{arrivals: make(chan int64, 1)}}
	build(b)

	options := local.Options{Parallelism: 1, SourceBatch: *batch, Logger: slog.New(slog.DiscardHandler)}
	if *stateDir != "" {
		options.StateDir = *stateDir
		options.CheckpointEvery = time.Hour
	}
	job, err := local.Start(ctx, &b.pipeline, options)
	if err != nil {
		return err
	}
	if err := b.drive(ctx, job); err != nil {
		return err
	}
	job.Stop()
	if _, err := job.Wait(); !errors.Is(err, runners.ErrStopped) {
		return fmt.Errorf("the job did not stop: %v", err)
	}

	if b.summary.PeakMiB, err = usage.PeakMiB(); err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(b.summary)
}

// drive takes checkpoints by count and not by time, so that the work does not depend on the machine's speed.
func (b *benchmark) drive(ctx context.Context, job runners.Job) error {
	at, err := b.gate.awaitReader(job)
	if err != nil {
		return err
	}
	for at < *end {
		b.gate.limit.Store(min(at+*step, *end))
		if at, err = b.gate.awaitReader(job); err != nil {
			return err
		}
		if *stateDir != "" {
			if _, err := job.Checkpoint(ctx, ""); err != nil {
				return err
			}
		}

		seconds, err := usage.CPUSeconds()
		if err != nil {
			return err
		}
		b.summary.CPUAfterSteps = append(b.summary.CPUAfterSteps, seconds)
	}
	return nil
}

// collect sums the hashes of the current rows. It needs no lock, because the job has one task per stage.
func collect[T any](b *benchmark, c model.PCollection[T], hash func(T) uint64) {
	transforms.ForEachElement(c, func(_ context.Context, e model.Element[T]) error {
		sign := int64(1)
		if e.Pane.Retraction {
			sign = -1
		}
		b.summary.Rows += sign
		b.summary.Checksum += uint64(sign) * hash(e.Value)
		return nil
	}, model.WithRetractions())
}

// mix is splitmix64.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
