package runnertest

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
)

// This file compares a life with the same life on the direct runner.

const defaultStepTimeout = 2 * time.Minute

func checkLife(t *testing.T, c LifeConfig, s subject, seed uint64) {
	want := directResults(t, s, seed)
	l := newLife(t, s, seed, c.Open(t))
	for i, step := range lifeSteps {
		step.run(l)
		if err := l.poll(cmp.Or(c.Timeout, defaultStepTimeout), func() bool { return maps.Equal(l.results(), want[i]) }); err != nil {
			l.fail("after %s, the results differ from the direct runner's (seed %d): %v%s", step.name, seed, err, l.results().diff(want[i]))
		}
	}

	// A duplicate shows at the step after its cause.
	l.stop()
	if diff := l.results().diff(want[len(want)-1]); diff != "" {
		l.fail("the last stop has changed the results (seed %d):%s", seed, diff)
	}
}

// directResults returns the direct runner's results after each step.
func directResults(t *testing.T, s subject, seed uint64) (all []results) {
	checkpoints := direct.Checkpoints{Dir: t.TempDir(), Every: 2 * pollInterval}
	l := newLife(t, s, seed, func(ctx context.Context, d Deployment) ([]runners.Job, error) {
		return submitOne(ctx, direct.Runner{Parallelism: d.Parallelism, Logger: d.Logger, Checkpoints: checkpoints}, d)
	})
	for _, step := range lifeSteps {
		step.run(l)
		err := l.poll(defaultStepTimeout, l.input.isAcknowledged)
		if err == nil { // this barrier follows all input and its watermarks
			_, err = l.jobs[0].Checkpoint(t.Context(), "")
		}
		if err != nil {
			l.fail("after %s, the direct runner has no results to compare with: %v", step.name, err)
		}
		all = append(all, l.results())
	}
	l.stop()
	if l.results()["Results0"] == "" {
		t.Fatalf("the pipeline has no results with the seed %d, so it tests nothing", seed)
	}
	return all
}

func submitOne(ctx context.Context, r runners.Runner, d Deployment) ([]runners.Job, error) {
	job, err := r.Submit(ctx, d.Build())
	if err != nil {
		return nil, err
	}
	return []runners.Job{job}, nil
}

// poll waits until the condition holds. It returns an error after the timeout, or if a job ends.
func (l *life) poll(timeout time.Duration, condition func() bool) error {
	deadline := time.Now().Add(timeout)
	for !condition() {
		for _, job := range l.jobs {
			select {
			case <-job.Done():
				_, err := job.Wait()
				return fmt.Errorf("the job ended with %v", err)
			default:
			}
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("gave up after %v", timeout)
		}
		time.Sleep(pollInterval)
	}
	return nil
}

// results are the committed rows of each sink.
type results map[string]string

func (l *life) results() results {
	all := results{}
	for name, s := range l.sinks {
		all[name] = ""
		if commits := s.commits(); len(commits) > 0 { // already formatted, which keeps polling cheap
			all[name] = commits[len(commits)-1]
		}
	}
	return all
}

// diff returns a line for each sink that differs.
func (r results) diff(want results) (text string) {
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if r[name] != want[name] {
			text += fmt.Sprintf("\n%s: missing %v, unexpected %v", name, subtractRows(want[name], r[name]), subtractRows(r[name], want[name]))
		}
	}
	return text
}

func subtractRows(all, removed string) []string {
	rest := strings.Fields(all)
	for word := range strings.FieldsSeq(removed) {
		if i := slices.Index(rest, word); i >= 0 {
			rest = slices.Delete(rest, i, i+1)
		}
	}
	return rest
}
