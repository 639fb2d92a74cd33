package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/testing/nexmark"
)

// comparison compares two runners on the same query.
type comparison struct {
	Query   nexmark.Query `json:"query"`
	Events  int64         `json:"events"`
	Runner  string        `json:"runner"`
	Compare string        `json:"compare"`

	// Ratios holds one value per round: Runner's events per CPU-second divided by Compare's. A ratio of 0.5 means
	// that Runner needs twice the CPU time.
	Ratios      []float64 `json:"ratios"`
	RatioMedian float64   `json:"ratio_median"`
	RatioMin    float64   `json:"ratio_min"`
	RatioMax    float64   `json:"ratio_max"`

	// Runs holds the two measurements of each round, Runner's first.
	Runs reports `json:"runs"`
}

// compareRunners runs the query on both runners in turn. The order alternates between rounds, so that background load
// affects both equally.
func compareRunners(ctx context.Context, o options) (printableResult, error) {
	c := comparison{Query: o.query, Events: o.config.Events, Runner: o.runner, Compare: o.comparisonRunner}
	cores := [2]int{o.config.Parallelism, o.compareParallelism}
	if cores[1] == 0 {
		cores[1] = cores[0]
	}
	if cores[0] != cores[1] {
		c.Runner = fmt.Sprintf("%s with %d", o.runner, cores[0])
		c.Compare = fmt.Sprintf("%s with %d", o.comparisonRunner, cores[1])
	}
	for round := range o.rounds {
		var pair [2]report
		names := [2]string{o.runner, o.comparisonRunner}
		for turn := range pair {
			i := (round + turn) % 2
			var err error
			if pair[i], err = measureInChild(ctx, o, names[i], cores[i]); err != nil {
				return nil, err
			}
		}
		c.Runs = append(c.Runs, pair[:]...)
	}
	if o.verifyResults {
		if err := c.Runs.checkAgainstOracle(o.query, o.config.Events); err != nil {
			return nil, err
		}
	}
	if err := c.computeRatios(); err != nil {
		return nil, err
	}
	return c, nil
}

func (c *comparison) computeRatios() error {
	for pair := range slices.Chunk(c.Runs, 2) {
		a, b := pair[0].EventsPerCPUSecond, pair[1].EventsPerCPUSecond
		if a == 0 || b == 0 {
			return errors.New("a job was too short to measure its CPU time; increase -events")
		}
		c.Ratios = append(c.Ratios, a/b)
	}
	c.RatioMedian = median(c.Ratios)
	c.RatioMin = slices.Min(c.Ratios)
	c.RatioMax = slices.Max(c.Ratios)
	return nil
}

// median returns the middle value, or the mean of the middle two. There must be at least
// one value.
func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	n := len(sorted)
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
}

func (c comparison) mismatchError() error { return c.Runs.mismatchError() }

func (c comparison) write(w io.Writer, asJSON bool) error {
	if asJSON {
		return json.NewEncoder(w).Encode(c)
	}
	if err := c.Runs.writeTable(w); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, "\n%s / %s, events per CPU-second: median %.2f, min %.2f, max %.2f in %d rounds\n",
		c.Runner, c.Compare, c.RatioMedian, c.RatioMin, c.RatioMax, len(c.Ratios))
	return err
}

// measureInChild measures the query on the given number of cores, in a subprocess. The caller checks the result.
func measureInChild(ctx context.Context, o options, runner string, cores int) (report, error) {
	args := []string{
		"-runner", runner,
		"-parallelism", strconv.Itoa(cores),
		"-state", o.stateBackend,
		"-checkpoint", o.config.CheckpointEvery.String(),
		"-check=false",
		"-json",
	}
	if o.measureLatency {
		args = append(args, "-latency", "-rate", strconv.FormatInt(o.pace.Rate, 10), "-warmup", o.pace.Warmup.String())
	}
	printed, err := o.runInSubprocess(ctx, args...)
	if err != nil {
		return report{}, fmt.Errorf("%s on %s: %w", o.query, runner, err)
	}
	var r report
	if err := json.Unmarshal(printed, &r); err != nil {
		return report{}, fmt.Errorf("%s on %s: reading its report: %w", o.query, runner, err)
	}
	return r, nil
}

// runInSubprocess re-executes this program for the same query and events, and returns its standard output.
func (o options) runInSubprocess(ctx context.Context, args ...string) ([]byte, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	args = append(args, "-query", string(o.query), "-events", strconv.FormatInt(o.config.Events, 10), "-source", o.source, "-brokers", strings.Join(o.brokers, ","), "-endpoint", o.config.Endpoint,
		"-partitions", strconv.Itoa(o.partitions), "-key-groups", strconv.Itoa(o.config.KeyGroups), "-broker-pid", strconv.Itoa(o.brokerPID),
		"-state-memory-mib", strconv.FormatInt(o.config.StateMemoryMiB, 10))
	cmd := exec.CommandContext(ctx, self, args...)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("%w: %s", err, bytes.TrimSpace(stderr.Bytes()))
	}
	return stdout.Bytes(), nil
}
