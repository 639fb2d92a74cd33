package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"github.com/millrace/millrace/internal/nexmark/pipeline"
	"github.com/millrace/millrace/testing/nexmark"
)

// allQueries is the -query value that selects every query that the runners support.
const allQueries nexmark.Query = "all"

// supportedQueries returns the queries that both the runner and the -compare runner support.
func (o options) supportedQueries() []nexmark.Query {
	if o.measureLatency {
		return pipeline.PacedQueries()
	}
	return slices.DeleteFunc(nexmark.AllQueries(), func(q nexmark.Query) bool {
		return !runnerSupportsQuery(o.runner, q) || !runnerSupportsQuery(o.comparisonRunner, q)
	})
}

// checkQuery checks that the runners support the query.
func (o options) checkQuery() error {
	switch {
	case o.query != allQueries && o.measureLatency && !slices.Contains(o.supportedQueries(), o.query):
		return fmt.Errorf("query %s cannot be used with -latency; supported queries: %v", o.query, o.supportedQueries())
	case o.query != allQueries && !slices.Contains(o.supportedQueries(), o.query):
		runner := o.runner
		if runnerSupportsQuery(runner, o.query) {
			runner = o.comparisonRunner
		}
		return fmt.Errorf("-query: runner %s does not support %s, allowed: %v", runner, o.query, o.supportedQueries())
	case o.query != allQueries:
		return nil
	case o.cpuProfile != "" || o.memProfile != "":
		return errors.New("-cpuprofile and -memprofile require a single query")
	case o.config.StateDir != "":
		return errors.New("-state-dir requires a single query")
	}
	return nil
}

// measureAll measures each query in turn, with one process per measurement. A failure does not stop the remaining
// queries.
func measureAll(ctx context.Context, o options) printableResult {
	var s suiteResults
	for _, o.query = range o.supportedQueries() {
		measure := measureRepeatedly
		if o.comparisonRunner != "" {
			measure = compareRunners
		}
		if out, err := measure(ctx, o); err != nil {
			s.failures = append(s.failures, err)
		} else {
			s.outcomes = append(s.outcomes, out)
		}
	}
	return s
}

// suiteResults holds the outcomes of several queries.
type suiteResults struct {
	outcomes []printableResult // one per query: its measurements, or a comparison of two runners
	failures []error
}

func (s suiteResults) mismatchError() error {
	errs := slices.Clone(s.failures)
	for _, out := range s.outcomes {
		errs = append(errs, out.mismatchError())
	}
	return errors.Join(errs...)
}

// write prints each query's JSON, or one table of all measurements and one of all ratios.
func (s suiteResults) write(w io.Writer, asJSON bool) error {
	var runs reports
	var comparisons []comparison
	for _, out := range s.outcomes {
		if asJSON {
			if err := out.write(w, true); err != nil {
				return err
			}
			continue
		}
		switch out := out.(type) {
		case reports:
			runs = append(runs, out...)
		case comparison:
			runs, comparisons = append(runs, out.Runs...), append(comparisons, out)
		}
	}
	if runs == nil {
		return nil
	}
	if err := runs.writeTable(w); err != nil || comparisons == nil {
		return err
	}
	fmt.Fprintf(w, "\n%s / %s, events per CPU-second:\n", comparisons[0].Runner, comparisons[0].Compare)
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "query\tmedian\tmin\tmax")
	for _, c := range comparisons {
		fmt.Fprintf(t, "%s\t%.2f\t%.2f\t%.2f\n", c.Query, c.RatioMedian, c.RatioMin, c.RatioMax)
	}
	return t.Flush()
}
