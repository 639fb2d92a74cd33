// Package variations repeats the input of a scripted job as production could deliver it, and compares the final results.
//
// Invariant: a variation changes one circumstance, and no run has late input. A difference therefore names its cause, and is
// a mistake unless package pace lists it.
package variations

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/pace"
	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/internal/scriptedjob"
)

type step = scriptedjob.Step

// A Script is a program with its input.
type Script struct {
	Version scriptedjob.Version
	// Start and Date are those of [scriptedjob.Config].
	Start, Date time.Time
	// Steps has only records, the ends of sources and the passage of time.
	Steps []step
}

// A variation is one way to run a script.
type variation struct {
	// circumstance completes "the results differ".
	circumstance, remedy string
	changes              pace.Kinds
	steps                []step
	parallelism          int
	dateShift            time.Duration
	ignoresIdleness      bool
}

type checker struct {
	t testing.TB
	Script
	baseline *results
	// matters selects the transforms whose differences are reported.
	matters func(*model.Node) bool
}

// Check returns an error that describes the first difference, or nil.
func Check(t testing.TB, s Script) error {
	t.Helper()
	c := &checker{t: t, Script: s, matters: func(*model.Node) bool { return true }}
	if err := c.removeLateRecords(); err != nil {
		return err
	}
	return c.run(c.repeated, c.laterDate, c.backlog, c.promptWatermarks, c.restarts, c.otherOrders, c.severalTasks)
}

// CheckTables is like [Check], but only tests that the transforms which retract their results are deterministic.
func CheckTables(t testing.TB, s Script) error {
	c := &checker{t: t, Script: s, matters: func(n *model.Node) bool {
		retracts := func(c *model.Collection) bool { return c.Windowing.TakenBack != nil }
		return (n.Traits.KeepsTable || slices.ContainsFunc(n.Inputs, retracts)) && slices.ContainsFunc(n.Outputs, retracts)
	}}
	return c.run(c.repeated, c.laterDate)
}

// ErrBaseline means that the script fails without any variation.
var ErrBaseline = errors.New("the variations cannot be checked, because the job fails when it reads the script's input again, to its end")

func (c *checker) run(checks ...func() error) (err error) {
	if c.baseline == nil {
		c.baseline, err = c.play(variation{steps: c.Steps})
	}
	if err != nil {
		return fmt.Errorf("%w:\n%w", ErrBaseline, err)
	}
	for _, check := range checks {
		if err := check(); err != nil {
			return err
		}
	}
	return nil
}

// removeLateRecords is needed because a backlog accepts records that live input drops.
func (c *checker) removeLateRecords() error {
	c.t.Helper()
	live, err := c.play(variation{steps: c.Steps})
	if err != nil {
		return fmt.Errorf("%w:\n%w", ErrBaseline, err)
	}
	first := slices.IndexFunc(c.Steps, live.isLate)
	if first < 0 {
		c.baseline = live
		return nil
	}
	onTime := slices.DeleteFunc(slices.Clone(c.Steps), live.isLate)
	c.t.Logf("the variations omit %s behind the watermark, starting with %s", plural.Format(len(c.Steps)-len(onTime), "record"), c.Steps[first].Label)
	c.Steps = onTime
	return nil
}

// play runs a variation to the end of its input.
func (c *checker) play(v variation) (*results, error) {
	r := newResults()
	job, err := scriptedjob.New(c.t, scriptedjob.Config{
		Start:            c.Start,
		Date:             c.Date.Add(v.dateShift),
		Parallelism:      v.parallelism,
		IsDurable:        slices.ContainsFunc(v.steps, func(s step) bool { return s.Kind == scriptedjob.Restart }),
		Log:              slog.New(slog.DiscardHandler),
		ReplacesAllSinks: true,
		IgnoresIdleness:  v.ignoresIdleness,
		Interceptor:      r,
	})
	if err != nil {
		return nil, err
	}
	defer job.Close()
	r.job = job

	if err := job.Start(c.Version, direct.Checkpoints{}); err != nil {
		return nil, err
	}
	for _, s := range append(slices.Clip(v.steps), step{Kind: scriptedjob.End}) {
		if err := job.Do(s); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// try returns the report for a variation whose results differ, or nil.
func (c *checker) try(v variation) error {
	varied, err := c.play(v)
	if err != nil {
		return fmt.Errorf("the job fails %s:\n%w", v.circumstance, err)
	}
	if v.changes != 0 && slices.ContainsFunc(v.steps, varied.isLate) { // the watermark does not permit this variation
		return nil
	}
	for _, d := range compare(c.baseline, varied, v.changes) {
		if c.matters(d.node) {
			return d.report(v)
		}
	}
	return nil
}
