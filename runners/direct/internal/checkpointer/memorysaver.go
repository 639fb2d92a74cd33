package checkpointer

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/control"
	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/internal/runner/failingrows"
	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct/internal/mirrors"
	"github.com/millrace/millrace/runners/direct/internal/scheduler"
	"github.com/millrace/millrace/runners/direct/internal/splits"
)

// memorySaver is the Saver of a job without a state directory. Its only barrier is the final one. Sinks commit after
// it, unless the job failed or a bounded input was only partly read, because a partial result could be mistaken for
// a complete one.
type memorySaver struct {
	pendingOutputs
	failures            liveFailures
	splitsToAcknowledge map[*model.Node][]source.Split // split positions to acknowledge, for sources that accept acknowledgements
	mirrors             *mirrors.Comparer              // nil unless a mirror is compared at the end
	final               *scheduler.PendingCheckpoint
}

// ErrNoDirectory is returned for all requests to a job without a state directory.
var ErrNoDirectory = errors.New("the job takes no checkpoints, because it has no state directory; set one in its options")

func (u *memorySaver) Splits(s *plan.Stage) (*splits.Assigner, error) {
	return splits.NewAssignerFromListing(u.Context, s.Head, u.Parallelism, u.Host.Now())
}

func (u *memorySaver) NewTask(cfg engine.Config) (*engine.Task, *backend.SpillConfig, error) {
	cfg.OnRowFailure = u.failures.add
	cfg.HasVerifiedState = func(*model.Node) bool { return true } // no other program has written the state
	if u.mirrors != nil {
		cfg.Taps = u.mirrors.PendingTaps()
		cfg.MaxTappedBytes = math.MaxInt // there is no checkpoint to take the rows earlier
	}
	t, err := engine.NewTask(cfg)
	return t, nil, err
}

func (u *memorySaver) StartBackground() (wait func() error) {
	done := make(chan struct{})
	if u.Stop != nil {
		go func() {
			select {
			case <-u.Stop:
				u.Steps.Stop(false)
			case <-done:
			}
		}()
	}
	var watching sync.WaitGroup
	if slices.ContainsFunc(u.Plan.Pipeline.Nodes(), plan.HasWithholdsFailures) {
		tracker := failingrows.NewJobTracker(failingrows.Policy{})
		watching.Go(func() { tracker.Warn(u.failures.remaining, u.Log, done) })
	}
	return func() error {
		close(done)
		watching.Wait()
		return nil
	}
}

func (u *memorySaver) Do(v env.ActionKind) error {
	if v == env.Stop {
		u.Steps.Stop(false)
	}
	return nil
}

func (u *memorySaver) End(err error) error {
	if err != nil && err != runners.ErrStopped {
		return err
	}
	x, failed := u.Steps.FinalCheckpoint(1)
	u.final = x
	u.collectPreparedOutput(x)
	if failed != nil {
		return failed
	}
	if err := failingrows.CheckEnd(u.failures.remaining()); err != nil {
		return err
	}
	u.splitsToAcknowledge = map[*model.Node][]source.Split{}
	for id, parts := range x.Stages {
		n := u.Plan.Stages[id].Head
		if acknowledgingSource(n) == nil {
			continue
		}
		list := slices.Concat(parts.Unread.Splits, slices.Concat(parts.Unread.Assigned...))
		for _, p := range parts.Tasks {
			if p.Unknown != nil {
				u.Log.Warn("cannot determine the read progress of a source", "source", n.Name, "error", p.Unknown)
			}
			list = append(list, p.Splits...)
		}
		u.splitsToAcknowledge[n] = list
	}
	return err
}

func (u *memorySaver) Settle(err error, left []engine.PreparedOutput) error {
	u.addPreparedOutput(left)
	if err != nil && (err != runners.ErrStopped || u.Steps.WasStoppedEarly()) {
		return u.abort(err, u.sinks())
	}
	if u.Host.Dead() {
		return err
	}
	if failed := u.commitSinks(); failed != nil {
		return failed
	}
	for _, s := range u.Plan.Stages {
		u.acknowledge(context.WithoutCancel(u.Context), s.Head, u.splitsToAcknowledge[s.Head])
	}
	if failed := u.compareMirrors(u.final, err != nil); failed != nil {
		return permanentError{failed} // another attempt would write all output again
	}
	return err
}

// commitSinks commits every sink, also without output. After a failure, it aborts the remaining ones.
func (u *memorySaver) commitSinks() error {
	call := func(n *model.Node, f func(context.Context) error) error {
		return u.runFinalSinkCall(n, commitTimeout, f)
	}
	noQuarantine := func(*model.Node) rejection.Quarantine { return rejection.Quarantine{} }

	remaining := u.sinks()
	for _, g := range u.groupsOf(u.outputOfAllSinks(), call) {
		remaining = slices.DeleteFunc(remaining, func(n *model.Node) bool { return slices.Contains(g.Sinks, n) })
		n := g.withOutput[0]
		if err := call(n, func(ctx context.Context) error { return g.commit(ctx, "", noQuarantine) }); err != nil {
			return u.abort(fmt.Errorf("%v: %s: committing: %w", n.Site, n.Name, err), remaining)
		}
	}
	return nil
}

func (*memorySaver) Ask(context.Context, control.Request) (control.Response, error) {
	return control.Response{}, ErrNoDirectory
}

func (u *memorySaver) Resume() (resumed, ended bool, err error) {
	if err := u.selectMirrors(); err != nil {
		return false, false, err
	}
	return false, false, u.openInboxes(nil, true)
}

func (*memorySaver) Load(open func() error) error     { return open() }
func (u *memorySaver) Driven() SimulatedSaver         { return u }
func (*memorySaver) Phase() env.CheckpointPhase       { return env.NoCheckpoints }
func (*memorySaver) AwaitsSources() bool              { return false }
func (*memorySaver) Finish() error                    { return nil }
func (*memorySaver) Sizes() []int64                   { return nil }
func (*memorySaver) Query(read func() error) error    { return read() }
func (*memorySaver) Shutdown(error)                   {}
func (u *memorySaver) Close() error                   { return u.inboxes.close() }
func (*memorySaver) Report(*runners.CheckpointReport) {}

func (*memorySaver) Partial() []runners.PartialReport { return nil }
