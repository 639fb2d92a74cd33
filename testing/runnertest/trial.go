package runnertest

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/restart"
)

// A trial is one execution of a scenario. The scenario adds transforms to p, and then calls run or start.
type trial struct {
	*testing.T
	config Config
	ctx    context.Context
	p      *model.Pipeline
	// setup may be changed until the runner is opened.
	setup  Setup
	opened runners.Runner
	job    runners.Job // the latest job
	log    logBuffer
}

func newTrial(test *testing.T, c Config) *trial {
	ctx, cancel := context.WithTimeout(test.Context(), cmp.Or(c.Timeout, 2*time.Minute))
	t := &trial{T: test, config: c, ctx: ctx, p: new(model.Pipeline)}
	t.setup.Logger = slog.New(slog.NewTextHandler(&t.log, nil))
	t.setup.Restart = restart.None{}
	t.Cleanup(func() {
		cancel()
		if t.Failed() && t.job != nil {
			t.Logf("the runner's log:\n%s", &t.log)
		}
	})
	return t
}

func (t *trial) runner() runners.Runner {
	if t.opened == nil {
		t.opened = t.config.Open(t.T, t.setup)
	}
	return t.opened
}

func (t *trial) submit() error {
	job, err := t.runner().Submit(t.ctx, t.p)
	if err != nil {
		return err
	}
	t.job = job
	t.Cleanup(func() { <-job.Done() }) // the test's context has been cancelled by then
	return nil
}

func (t *trial) start() runners.Job {
	t.Helper()
	if err := cmp.Or(t.p.Err(), t.submit()); err != nil {
		t.Fatalf("the job did not start: %v", err)
	}
	return t.job
}

// run runs the pipeline to its end.
func (t *trial) run() runners.Report {
	t.Helper()
	t.start()
	return t.wantEnd(nil, runners.Finished)
}

func (t *trial) stop() {
	t.Helper()
	t.job.Stop()
	t.wantEnd(runners.ErrStopped, runners.Stopped)
}

func (t *trial) wantEnd(wantErr error, wantState runners.State) runners.Report {
	t.Helper()
	report, err := t.job.Wait()
	if !errors.Is(err, wantErr) || report.State != wantState {
		t.Fatalf("the job is %s with the error %v, want %s with %v", report.State, err, wantState, wantErr)
	}
	return report
}

// wantFailure runs the pipeline, which must fail with the given text.
func (t *trial) wantFailure(text string) {
	t.Helper()
	if _, err := t.start().Wait(); err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("the job ended with %v, want an error with %q", err, text)
	}
}

// suspend stops the job, so that the next start resumes it. The scenario must then build its pipeline again.
func (t *trial) suspend() {
	t.Helper()
	t.p = new(model.Pipeline)
	if !t.runner().Capabilities().Has(runners.Savepoints) {
		t.stop()
		return
	}
	path, err := t.job.StopWithSavepoint(t.ctx, "", false)
	if err != nil {
		t.Fatalf("stopping with a savepoint: %v", err)
	}
	t.wantEnd(runners.ErrStopped, runners.Stopped)
	t.setup.Restore = path
	t.opened = nil
}

// poll waits until the condition holds. It returns an error if the job ends first, as it does after the timeout.
func (t *trial) poll(condition func() bool) error {
	for !condition() {
		select {
		case <-t.job.Done():
			_, err := t.job.Wait()
			return cmp.Or(err, errors.New("the job has finished"))
		case <-time.After(pollInterval):
		}
	}
	return nil
}

func (t *trial) await(what string, condition func() bool) {
	t.Helper()
	if err := t.poll(condition); err != nil {
		t.Fatalf("waiting for %s: %v", what, err)
	}
}

// awaitRows waits until the committed rows are as given, in the notation of [parseRows] and sorted.
func (t *trial) awaitRows(s *store, want string) {
	t.Helper()
	if err := t.poll(func() bool { return s.committed() == want }); err != nil {
		t.Fatalf("the sink has committed %q, want %q: %v", s.committed(), want, err)
	}
}

func (t *trial) wantRows(s *store, want string) {
	t.Helper()
	if got := s.committed(); got != want {
		t.Errorf("the sink has committed %q, want %q", got, want)
	}
}

// A logBuffer collects the runner's log. It is safe for concurrent use.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}
