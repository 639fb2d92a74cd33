package kafka

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/reports"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
)

// A job is a member from its start to its end. It runs one session after another (rule 8).
type job struct {
	Runner
	pipeline *model.Pipeline
	stop     func()
	stopping chan struct{}
	done     chan struct{}
	worked   atomic.Bool // it has had an element, so the pipeline is not simply set up wrongly

	mu      sync.Mutex
	session *session       // the one under way, or nil
	last    runners.Report // while there is none
	restart runners.RestartReport
	waits   string
	err     error
}

func newJob(r Runner, p *model.Pipeline) *job {
	j := &job{Runner: r, pipeline: p, stopping: make(chan struct{}), done: make(chan struct{}), last: runners.Report{State: runners.Starting}}
	j.stop = sync.OnceFunc(func() { close(j.stopping) })
	return j
}

func (j *job) run(ctx context.Context) {
	defer close(j.done)
	err := j.sessions(ctx)
	if ctx.Err() != nil && err != nil {
		err = context.Cause(ctx)
	}
	j.mu.Lock()
	j.err, j.last.State, j.restart.Next = err, runners.Failed, time.Time{}
	switch err {
	case nil:
		j.last.State = runners.Finished
	case runners.ErrStopped:
		j.last.State = runners.Stopped
	}
	last := j.last
	j.mu.Unlock()
	if last.Member != nil {
		reports.NewWarnings(j.pipeline, j.Logger).End(last)
	}
}

func (j *job) sessions(ctx context.Context) error {
	a, err := j.find(ctx, j.pipeline, true)
	if err != nil {
		return err
	}
	defer a.admin.Close()
	all, _, err := a.admit(ctx)
	if err != nil {
		return j.explain(err)
	}
	decide, _ := direct.Delays(j.Restart) // Check has seen its error
	for troubles := 0; ; {
		s := newSession(ctx, j, a, all[len(all)-1].Fingerprint)
		err := j.attempt(s)
		if err == nil || err == runners.ErrStopped || ctx.Err() != nil || isPermanent(err) {
			return err
		}
		if troubles++; s.steps.Load() > 0 {
			troubles = 1
		}
		delay := min(50*time.Millisecond<<min(troubles, 10), 5*time.Second)
		switch why := ""; {
		case errors.Is(err, kerr.InconsistentGroupProtocol):
			delay = 2 * j.heartbeat()
			j.wait(fmt.Sprintf("members with another pipeline have the key groups of %s; this one takes over when they have all left", j.App))
		case !errors.As(err, new(failure)):
			j.again(err, delay)
		case !j.worked.Load():
			return err
		default:
			if delay, why = decide(time.Now(), time.Since(s.began)); why != "" && j.Report().Restart.Restarts == 0 {
				return err
			} else if why != "" {
				return fmt.Errorf("%w\nthe member does not join again: %s", err, why)
			}
			j.again(err, delay)
		}
		select {
		case <-time.After(delay):
		case <-j.stopping:
			return runners.ErrStopped
		case <-ctx.Done():
			return err
		}
	}
}

// attempt runs a session.
func (j *job) attempt(s *session) error {
	j.mu.Lock()
	j.session, j.restart.Next = s, time.Time{}
	j.mu.Unlock()
	err := s.run()
	last := s.report()
	last.Member.KeyGroups = nil
	j.mu.Lock()
	defer j.mu.Unlock()
	j.session, j.last = nil, last
	if err == nil || err == runners.ErrStopped {
		return err
	}
	return j.explain(err)
}

// wait notes why the member has no key groups; "" says that it has joined.
func (j *job) wait(why string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if why != j.waits && why != "" {
		j.Logger.Warn("the member waits", "why", why, "to do", "stop them if this is an upgrade; if it is another program, give it another -app")
	}
	j.waits = why
}

func (j *job) again(err error, delay time.Duration) {
	j.Logger.Warn("the member drops what it has not committed, and joins again", "error", err, "in", delay)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.last.State = runners.Restarting
	j.restart = runners.RestartReport{Restarts: j.restart.Restarts + 1, LastFailure: err.Error(), Next: time.Now().Add(delay)}
}

func (j *job) Report() runners.Report {
	j.mu.Lock()
	s, r, restart, waits := j.session, j.last, j.restart, j.waits
	j.mu.Unlock()
	if s != nil {
		r = s.report()
	}
	if r.Restart = restart; r.Member != nil {
		member := *r.Member
		member.Waits, r.Member = waits, &member
	}
	return r
}

var errNoSavepoints = errors.New("the runner on Kafka has no checkpoints, savepoints or draining: each step is durable, so stop the members, and start them again under the same name")

func (j *job) Checkpoint(context.Context, string) (string, error) { return "", errNoSavepoints }

func (j *job) StopWithSavepoint(context.Context, string, bool) (string, error) {
	return "", errNoSavepoints
}

func (j *job) Stop() { j.stop() }

func (j *job) Done() <-chan struct{} { return j.done }

func (j *job) Wait() (runners.Report, error) {
	<-j.done
	return j.Report(), j.err
}
