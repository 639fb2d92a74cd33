package scriptedjob

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
)

// A process is one call of the runner, and its [env.Driver]. The runner's goroutine and that of the steps take turns.
type process struct {
	job      *Job
	pipeline *model.Pipeline
	inputs   []*input
	outputs  []*output
	readers  []*reader
	querier  runners.Querier
	// ops has the transforms of all tasks.
	ops []*engine.Op

	restoredNotices noticeCounts
	timeWatcher
	// lateRecords counts the records behind the watermarks of their partitions, by source.
	lateRecords map[*model.Node]int64

	timers env.Timers
	// until is the time to which the current step advances. requested is the action that it still needs, or env.Wait.
	until     time.Duration
	requested env.ActionKind
	// stopsForCheckpoint ends the step when a checkpoint is due, if hasNewElements is set. A checkpoint clears that.
	stopsForCheckpoint, hasNewElements bool
	// actions counts the actions of the current step.
	actions int

	resume, idle                   chan struct{} // idle is closed when the runner returns
	hasRunTasks, isDead, hasExited bool
	err                            error
}

// maxActions ends a step that never runs out of work.
const maxActions = 5_000_000

var errCrashed = errors.New("the script has crashed the process")

func (p *process) start(options direct.Checkpoints) error {
	config := p.job.config

	// A watermark follows each record, as it does for live input.
	runner := direct.Runner{Parallelism: max(1, config.Parallelism), SourceBatch: 1, Logger: config.Log}
	if config.IsDurable {
		runner.Checkpoints = options
		runner.Checkpoints.Dir = stateDir
	}
	ctx := p.withFetches(scripted.WithOffline(context.Background()))
	ctx = engine.WithInterceptor(env.WithDriver(ctx, p), p)

	p.until = p.job.elapsed
	p.job.lastCheckpoint = p.job.elapsed
	p.lateRecords = map[*model.Node]int64{}
	p.resume = make(chan struct{})
	p.idle = make(chan struct{})
	running := runner.Start(ctx, p.pipeline)
	p.querier = running.(runners.Querier)
	go func() {
		defer close(p.idle)
		_, p.err = running.Wait()
	}()
	return p.wait()
}

// wait returns when the runner has nothing to do, or has returned.
func (p *process) wait() error {
	if _, isRunning := <-p.idle; isRunning {
		return nil
	}
	p.hasExited = true
	return p.err
}

func (p *process) proceed() error {
	if p.hasExited {
		return nil
	}
	p.actions = 0
	p.resume <- struct{}{}
	return p.wait()
}

// runUntil polls the sources, and then lets time pass.
func (p *process) runUntil(elapsed time.Duration) error {
	p.until = elapsed
	for _, r := range p.readers {
		r.wake()
	}
	return p.proceed()
}

func (p *process) request(action env.ActionKind) error {
	p.requested = action
	return p.proceed()
}

// crash loses everything that the process has not synced.
func (p *process) crash() error {
	surviving := p.job.disk.CrashClone(vfs.CrashCloneCfg{})
	p.isDead = true
	_ = p.proceed() // returns errCrashed
	p.job.disk = surviving
	return nil
}

// Next implements [env.Driver].
func (p *process) Next(choices env.SchedulingChoices) (env.Action, error) {
	j := p.job
	p.hasRunTasks = true
	p.actions++
	switch {
	case p.isDead:
		return env.Action{}, errCrashed
	case p.actions > maxActions:
		return env.Action{}, fmt.Errorf("the job is still busy after %d actions of one step; replace any source that never pauses, or let less time pass", maxActions)
	case choices.Phase == env.Committing:
		return env.Action{}, nil
	case choices.Phase == env.BarrierComplete:
		j.lastCheckpoint = j.elapsed
		p.hasNewElements = false
		j.storedNotices = p.totalNotices()
		j.stored = resolved.RecordOf(p.pipeline)
		j.stored.Names = lists.Map(p.inputs, func(in *input) string { return in.node.Name })
		return env.Action{Do: env.CommitCheckpoint}, nil
	case choices.Ready > 0:
		return env.Action{Do: env.Step}, nil
	case p.timers.Fire(j.elapsed):
		return env.Action{}, nil
	case p.requested != env.Wait:
		action := env.Action{Do: p.requested}
		p.requested = env.Wait
		return action, nil
	}

	if p.stopsForCheckpoint && p.hasNewElements {
		p.until = min(p.until, max(j.elapsed, j.lastCheckpoint+CheckpointInterval))
	}

	// A checkpoint may wait for a call that is retried after a delay.
	mustProgress := choices.Phase == env.BarrierInFlight || p.until == math.MaxInt64
	switch next, hasTimer := p.timers.Next(); {
	case hasTimer && (next <= p.until || mustProgress):
		j.advanceTo(next)
	case mustProgress:
		return env.Action{}, errors.New("the job cannot proceed: no task has work or a pending timer")
	default:
		j.advanceTo(p.until)
		p.idle <- struct{}{}
		<-p.resume
	}
	return env.Action{}, nil
}

func (p *process) FS() vfs.FS     { return p.job.disk }
func (p *process) Now() time.Time { return p.job.Now() }
func (p *process) Dead() bool     { return p.isDead }

func (p *process) Limits() env.Limits {
	return env.Limits{Batch: 64, Mailbox: 64, Messages: 16, Cells: 1024}
}

func (p *process) AfterFunc(d time.Duration, f func()) env.Timer {
	now := p.job.elapsed
	return p.timers.Add(now+min(max(0, d), math.MaxInt64-now), f)
}

// WrapInput implements [engine.Interceptor].
func (p *process) WrapInput(op *engine.Op, port int, emit any) any {
	for _, i := range p.job.config.Interceptors {
		emit = i.WrapInput(op, port, emit)
	}
	return emit
}

// WatchOutput implements [engine.Interceptor].
func (p *process) WatchOutput(op *engine.Op, port int) func(*model.Meta, any) {
	if port == 0 {
		p.ops = append(p.ops, op)
	}
	var watchers []func(*model.Meta, any)
	for _, i := range append([]engine.Interceptor{&p.timeWatcher}, p.job.config.Interceptors...) {
		if watch := i.WatchOutput(op, port); watch != nil {
			watchers = append(watchers, watch)
		}
	}
	return func(m *model.Meta, v any) {
		p.hasNewElements = true
		for _, watch := range watchers {
			watch(m, v)
		}
	}
}

// WatchSideInput implements [engine.SideInputWatcher].
func (p *process) WatchSideInput(op *engine.Op, value any) {
	for _, i := range p.job.config.Interceptors {
		if watcher, ok := i.(engine.SideInputWatcher); ok {
			watcher.WatchSideInput(op, value)
		}
	}
}
