package variations

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/testing/internal/scriptedjob"
)

// A FirstRun records the first process of the test's own job. Only that process can find a global variable in its initial
// state, so a global cache makes it differ from all repetitions, although those agree with each other.
type FirstRun struct {
	results     *results
	version     scriptedjob.Version
	steps       []step
	parallelism int
}

// NewFirstRun returns a recording, and the interceptor that fills it.
func NewFirstRun(parallelism int) (*FirstRun, engine.Interceptor) {
	r := newResults()
	return &FirstRun{results: r, parallelism: parallelism}, r
}

// Start must be called before each start of the job.
func (f *FirstRun) Start(job *scriptedjob.Job, v scriptedjob.Version) {
	if f.results.job != nil {
		f.results.isClosed = true
		return
	}
	f.results.job = job
	f.version = v
}

// Do must be called before each step.
func (f *FirstRun) Do(s step) {
	if !f.results.isClosed && f.results.job.IsRunning() {
		f.results.pipeline = f.results.job.Pipeline()
		f.steps = append(f.steps, s)
	}
}

// repeatFirstRun performs the very steps of the first process again.
func (c *checker) repeatFirstRun() error {
	f := c.FirstRun
	if f == nil || f.steps == nil {
		return nil
	}
	again := *c
	again.Version = f.version
	again.InitialRows = nil // they are among the steps
	again.prefix = nil
	again.baseline = f.results
	v := repetition(slices.Clone(f.steps))
	v.parallelism = f.parallelism
	v.isVerbatim = true
	return again.try(v)
}
