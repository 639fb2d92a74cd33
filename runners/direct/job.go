package direct

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/control"
	"github.com/millrace/millrace/internal/drive"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/reports"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct/internal/saves"
	"github.com/millrace/millrace/runners/direct/internal/steps"
)

// A job is one call of Run or Start, through all its attempts.
type job struct {
	dir  string // of its state, or ""
	stop func() // nil in Run, where nobody has the job
	done chan struct{}

	// These belong to the goroutine that runs the job. It changes them only while no attempt is under way.
	cfg        Runner
	home       *saves.Home
	guarantees []runners.Guarantee
	failures   failures
	poison     poison

	mu sync.Mutex
	// attempt is set only while its tasks work, so that nobody sees one that is half built.
	attempt *attempt
	changed chan struct{} // closed when attempt changes
	last    runners.Report
	err     error // once done
}

func newJob(r Runner) *job {
	return &job{
		dir: r.Checkpoints.Dir, cfg: r, done: make(chan struct{}), changed: make(chan struct{}),
		last: runners.Report{State: runners.Starting},
	}
}

// takeOverStop lets both the job's Stop and the runner's stop the run.
func (j *job) takeOverStop() {
	theirs, ours := j.cfg.Stop, make(chan struct{})
	j.cfg.Stop, j.stop = ours, sync.OnceFunc(func() { close(ours) })
	select {
	case <-theirs:
		j.stop()
	default:
		go func() {
			select {
			case <-theirs:
				j.stop()
			case <-j.done:
			}
		}()
	}
}

// run runs p to its end.
func (j *job) run(ctx context.Context, p *model.Pipeline) {
	defer close(j.done)
	report := runners.Report{State: runners.Failed}
	err := j.open(ctx, p)
	if err == nil {
		report, err = j.attempts(ctx)
		if closing := j.home.Close(); closing != nil {
			j.cfg.Logger.Warn("closing the object store", "failure", closing)
		}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.last, j.err = report, err
}

// open makes what all attempts share.
func (j *job) open(ctx context.Context, p *model.Pipeline) (err error) {
	if j.cfg, err = j.cfg.withDefaults(); err != nil {
		return err
	}
	pl, err := plan.New(p)
	if err != nil {
		return err
	}
	host := drive.HostOf(ctx, steps.Limits())
	if j.home, err = saves.Open(ctx, j.cfg.saving(pl, host)); err != nil {
		return err
	}
	j.home.AsideTally = &j.poison.tally
	j.failures = failures{host: host, decide: j.cfg.Restart.begin(), counts: map[string]int{}}
	j.guarantees = reports.Guarantees(pl.Pipeline, j.cfg.guarantee)
	j.cfg.tellGuarantees(pl.Pipeline, j.guarantees)
	return nil
}

// attempts runs the plan, and runs it again after each failure as long as the strategy says so.
func (j *job) attempts(ctx context.Context) (runners.Report, error) {
	host, began := j.home.Host, false
	for {
		a := newAttempt(ctx, j)
		report, err := a.run()
		began = began || a.began
		if err == nil || a.stopped || !began || ctx.Err() != nil || j.home.StopRequested() || host.Dead() {
			return report, err
		}
		delay, why, err := j.judge(a, err)
		if why != "" {
			return report, j.failures.giveUp(err, why)
		}
		j.failures.restarts++
		j.failures.last = err.Error()
		j.cfg.Logger.Error("the run failed; it is started again from the last checkpoint", "failure", err, "restart", j.failures.restarts,
			"in", delay, "at", host.Now().Add(delay), "strategy", j.cfg.Restart.String())
		report.State, report.Restart = runners.Restarting, j.failures.report()
		j.switchTo(nil, report)
		if waited := j.pause(ctx, delay); waited != nil {
			report.State = stateAfter(waited)
			return report, fmt.Errorf("%w, while the run waited to start again after this failure: %w", waited, err)
		}
	}
}

// pause waits for d. It returns an error if the run is cancelled or stopped before.
func (j *job) pause(ctx context.Context, d time.Duration) error {
	if host := j.home.Host; host.Driver != nil {
		return drivenPause(host, d)
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return cancelled(ctx)
	case <-j.cfg.Stop:
		return runners.ErrStopped
	}
}

// switchTo passes reports and requests to a from now on. If a is nil, reports are last, and requests wait.
func (j *job) switchTo(a *attempt, last runners.Report) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.attempt, j.last = a, last
	close(j.changed)
	j.changed = make(chan struct{})
}

func (j *job) Report() runners.Report {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.attempt != nil {
		return j.attempt.report()
	}
	return j.last
}

func (j *job) Stop() { j.stop() }

func (j *job) Done() <-chan struct{} { return j.done }

func (j *job) Wait() (runners.Report, error) {
	<-j.done
	return j.last, j.err
}

func (j *job) Checkpoint(ctx context.Context, name string) (string, error) {
	return j.ask(ctx, control.Question{Savepoint: name})
}

func (j *job) StopWithSavepoint(ctx context.Context, name string, drain bool) (string, error) {
	return j.ask(ctx, control.Question{Savepoint: name, Stop: true, Drain: drain})
}

// ask passes q to the attempt under way, or to the next one.
func (j *job) ask(ctx context.Context, q control.Question) (path string, err error) {
	if j.dir == "" {
		return "", saves.ErrNoDirectory
	}
	for {
		j.mu.Lock()
		a, changed := j.attempt, j.changed
		j.mu.Unlock()
		if a != nil {
			answer, err := a.saver.Ask(ctx, q)
			if err == nil {
				return filepath.Join(j.dir, "checkpoints", answer.Dir), nil
			}
			if !errors.Is(err, saves.ErrOver) { // of this attempt
				return "", err
			}
		}
		select {
		case <-changed:
		case <-j.done:
			return "", saves.ErrOver
		case <-ctx.Done():
			return "", context.Cause(ctx)
		}
	}
}

// listen lets other processes ask a, which has locked the state directory. It returns nil if they cannot. The run goes
// on all the same.
func (j *job) listen(a *attempt) *control.Server {
	if j.dir == "" || j.home.FS != vfs.Default {
		return nil
	}
	server, err := control.Listen(j.dir, func(q control.Question) (answer control.Answer) {
		var err error
		if q.Report {
			answer.Report, err = json.Marshal(a.report())
		} else {
			answer, err = a.saver.Ask(context.Background(), q)
		}
		if err != nil {
			return control.Answer{Error: err.Error()}
		}
		return answer
	})
	if err != nil {
		j.cfg.Logger.Warn("no savepoints can be asked for", "error", err)
	}
	return server
}
