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

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/pace"
	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/internal/contracts"
	"github.com/millrace/millrace/testing/internal/scriptedjob"
)

type step = scriptedjob.Step

// A Script is a program with its input.
type Script struct {
	Version scriptedjob.Version
	// Start and Date are those of [scriptedjob.Config].
	Start, Date time.Time
	// InitialRows has the steps that fill the tables of lookups. They precede every variation.
	InitialRows []step
	// Steps has only records, the ends of sources, the passage of time and presets.
	Steps []step
	// prefix has the steps up to the latest preset. They follow InitialRows, and are not varied.
	prefix []step
	// FirstRun is nil if the test's own job runs after the variations.
	FirstRun *FirstRun
	// Except names the transforms whose results may differ.
	Except []string
}

// A variation is one way to run a script.
type variation struct {
	// circumstance completes "the results differ".
	circumstance, remedy string
	kind                 kind // "" if the variation does not count for the coverage
	changes              pace.Kinds
	steps                []step
	parallelism          int
	dateShift            time.Duration
	ignoresIdleness      bool
	// isVerbatim is set if the steps are the test's own, which may include checkpoints and failures, and need not end the job.
	isVerbatim bool
}

type checker struct {
	t testing.TB
	Script
	baseline *results
	// matters selects the transforms whose differences are reported.
	matters  func(*model.Node) bool
	coverage coverage
}

// Check returns an error that describes the first difference, or else a check that was impossible without the user's consent.
func Check(t testing.TB, s Script) error {
	t.Helper()
	for _, part := range s.splitAtPresets() {
		c := &checker{t: t, Script: part, coverage: coverage{}, matters: func(*model.Node) bool { return true }}
		err := c.run(c.checkExceptions, c.repeatFirstRun, c.repeated, c.varyCircumstances, c.checkCoverage)
		if err != nil {
			return err
		}
	}
	return nil
}

// varyCircumstances returns the first difference that a changed circumstance makes.
func (c *checker) varyCircumstances() error {
	c.t.Helper()
	report := firstError(c.laterDate, c.inOtherZones, c.removeLateRecords, c.varyPaceAndOrder, c.withConstantLookups, c.cachedLookups)
	if report == nil {
		return nil
	}

	// A random result may pass the first repetition, and then differ in any variation. A map with two keys has the same
	// order in seven of eight runs.
	const repetitions = 24
	for range repetitions {
		if random := c.repeated(); random != nil {
			return random
		}
	}
	return report
}

func (c *checker) checkExceptions() error {
	p := c.baseline.pipeline
	return contracts.CheckNames(p, "CheckVariations", c.Except, slices.DeleteFunc(slices.Clone(p.Nodes()), isPartOfLookup))
}

// CheckTables is like [Check], but only tests that the transforms which retract their results are deterministic.
func CheckTables(t testing.TB, s Script) error {
	c := &checker{t: t, Script: s, matters: contracts.RetractsResults}
	return c.run(c.repeated, c.laterDate)
}

// ErrBaseline means that the script fails without any variation.
var ErrBaseline = errors.New("the variations cannot be checked, because the job fails when it reads the script's input again, to its end and without the script's outages")

// use makes the given steps the script.
func (c *checker) use(steps []step) (err error) {
	c.Steps = steps
	if c.baseline, err = c.play(variation{steps: steps}); err != nil {
		return fmt.Errorf("%w:\n%w", ErrBaseline, err)
	}
	return nil
}

func (c *checker) run(checks ...func() error) error {
	if err := c.use(c.Steps); err != nil {
		return err
	}
	return firstError(checks...)
}

func firstError(checks ...func() error) error {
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
	first := slices.IndexFunc(c.Steps, c.baseline.isLate)
	if first < 0 {
		return nil
	}
	onTime := slices.DeleteFunc(slices.Clone(c.Steps), c.baseline.isLate)
	c.t.Logf("the variations omit %s behind the watermark, starting with %s", plural.Format(len(c.Steps)-len(onTime), "record"), c.Steps[first].Label)
	return c.use(onTime)
}

// play runs a variation to the end of its input.
func (c *checker) play(v variation) (*results, error) {
	r := newResults()
	steps := slices.Concat(c.InitialRows, c.prefix, v.steps)
	job, err := scriptedjob.New(c.t, scriptedjob.Config{
		Start:            c.Start,
		Date:             c.Date.Add(v.dateShift),
		Parallelism:      v.parallelism,
		IsDurable:        v.isVerbatim || slices.ContainsFunc(steps, step.Restarts),
		Log:              slog.New(slog.DiscardHandler),
		ReplacesAllSinks: true,
		IgnoresIdleness:  v.ignoresIdleness,
		Interceptors:     []engine.Interceptor{r},
	})
	if err != nil {
		return nil, err
	}
	defer job.Close()
	r.job = job

	if err := job.Start(acceptingDrops(c.Version), direct.Checkpoints{}); err != nil {
		return nil, err
	}
	r.pipeline = job.Pipeline()
	r.hasAllSinks = true
	for _, s := range steps {
		r.step++
		if err := job.Do(s); err != nil && !v.isVerbatim {
			return nil, err
		}
	}
	if v.isVerbatim {
		return r, nil
	}
	r.step++
	return r, job.Do(step{Kind: scriptedjob.End})
}

// acceptingDrops returns a version whose transforms do not fail for a lost retraction. The comparison of results then
// names the key and the variation that show the mistake.
func acceptingDrops(version scriptedjob.Version) scriptedjob.Version {
	build := version.Build
	version.Build = func(p *model.Pipeline) error {
		err := build(p)
		for _, n := range p.Nodes() {
			n.ExpectsDrops = true
		}
		return err
	}
	return version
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
	exempt := c.exemptions(varied, v.changes)
	c.recordCoverage(v.kind, exempt)
	for _, d := range compare(c.baseline, varied, exempt) {
		// In another order, records have other offsets and line numbers.
		isRenumbered := d.node.Class == model.Source && v.changes&pace.Order != 0
		if c.matters(d.node) && !isRenumbered {
			return d.report(c.baseline.pipeline, v)
		}
	}
	return nil
}
