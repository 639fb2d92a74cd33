package checkpointer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/commit"
	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/util/stalls"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct/internal/scheduler"
)

// pendingOutputs holds an attempt's pending external effects: prepared but uncommitted sink output, and ended splits to
// acknowledge.
//
// Because pending output is kept here, an abandoned or failed checkpoint loses nothing. Its state changes are in the
// store, and the next checkpoint includes both those changes and the pending output.
type pendingOutputs struct {
	Config
	Attempt
	jobState *JobState
	// notCheckpointed is output that is in no durable checkpoint. It is aborted if the job ends.
	notCheckpointed map[*model.Node][]sink.Committable
	// pendingCommit is output in a checkpoint that is or may be durable. It is committed with the next checkpoint or
	// on restore, and never aborted.
	pendingCommit map[*model.Node][]sink.Committable
	commitFailed  map[*model.Node]bool           // sinks whose pending commit has failed
	endedSplits   map[*model.Node][]source.Split // finished splits that are not yet acknowledged to their sources

	inboxes inboxLogs
}

func newPendingOutputs(h *JobState, a Attempt) pendingOutputs {
	return pendingOutputs{
		Config: h.Config, Attempt: a, jobState: h,
		notCheckpointed: map[*model.Node][]sink.Committable{}, pendingCommit: map[*model.Node][]sink.Committable{},
		commitFailed: map[*model.Node]bool{}, endedSplits: map[*model.Node][]source.Split{},
	}
}

// collectPreparedOutput collects the output from the task snapshots of x.
func (o *pendingOutputs) collectPreparedOutput(x *scheduler.PendingCheckpoint) {
	for id, parts := range x.Stages {
		head := o.Plan.Stages[id].Head
		for _, p := range parts.Tasks {
			if p != nil {
				o.addPreparedOutput(p.Prepared)
				o.endedSplits[head] = append(o.endedSplits[head], p.Ended...)
			}
		}
	}
}

func (o *pendingOutputs) addPreparedOutput(list []engine.PreparedOutput) {
	for _, p := range list {
		o.notCheckpointed[p.Node] = append(o.notCheckpointed[p.Node], p.Committable)
	}
}

// reportPreparedBytes tells the scheduler how much memory the pending output takes.
func (o *pendingOutputs) reportPreparedBytes() {
	total := 0
	for _, n := range o.sinks() {
		for _, c := range o.committablesFor(n) {
			total += len(c.Data)
		}
	}
	o.Steps.SetPreparedOutputBytes(int64(total))
}

// markPendingCommit moves notCheckpointed to pendingCommit.
func (o *pendingOutputs) markPendingCommit() {
	for n, prepared := range o.notCheckpointed {
		o.pendingCommit[n] = append(o.pendingCommit[n], prepared...)
	}
	clear(o.notCheckpointed)
}

// committablesFor returns the prepared output that sink n will commit with the next checkpoint.
func (o *pendingOutputs) committablesFor(n *model.Node) []sink.Committable {
	return sortByShard(slices.Concat(o.pendingCommit[n], o.notCheckpointed[n]))
}

// sortByShard sorts by shard, keeping chronological order within each shard.
func sortByShard(list []sink.Committable) []sink.Committable {
	slices.SortStableFunc(list, func(a, b sink.Committable) int { return a.Shard.Index - b.Shard.Index })
	return list
}

// sinks lists the sinks, in the order of the pipeline.
func (o *pendingOutputs) sinks() []*model.Node {
	return slices.DeleteFunc(slices.Clone(o.Plan.Pipeline.Nodes()), func(n *model.Node) bool {
		_, isSink := n.Spec.(engine.SinkSpec)
		return !isSink
	})
}

// sinkNamed returns the sink of that name, or nil.
func (o *pendingOutputs) sinkNamed(name string) *model.Node {
	for _, n := range o.sinks() {
		if n.Name == name {
			return n
		}
	}
	return nil
}

// abort makes the sinks discard the prepared output that no durable checkpoint contains. It is called after the job has
// ended, and returns the job's error err joined with any errors from the sinks.
func (o *pendingOutputs) abort(err error, sinks []*model.Node) error {
	if o.Host.Dead() {
		return err
	}
	for _, n := range sinks {
		failed := o.runFinalSinkCall(commitGracePeriod, func(ctx context.Context) error {
			return n.Spec.(engine.SinkSpec).Abort(ctx, sortByShard(o.notCheckpointed[n]))
		})
		if failed != nil {
			err = JoinShutdownError(err, fmt.Errorf("%v: %s: removing uncommitted output: %w", n.Site, n.Name, failed))
		}
	}
	return err
}

// commitSinks commits the output that the sinks prepared for m.
func (d *directorySaver) commitSinks(ctx context.Context, m *checkpoint.Manifest) error {
	return d.rejected.CommitAll(len(m.Sinks), func(i int, scope rejection.Scope) error {
		s := m.Sinks[i]
		n := d.sinkNamed(s.Name)
		var lost func() string
		if !d.commitFailed[n] && !d.AllowDropped {
			lost = func() string { return d.deletedOutputMessage(m) }
		}
		err := d.commitSink(rejection.WithQuarantine(ctx, d.rejected.Of(m.ID, n, scope)), m, n, s.Prepared, false, lost)
		if err == nil {
			delete(d.pendingCommit, n)
			delete(d.commitFailed, n)
			return nil
		}
		d.commitFailed[n] = true
		if IsPermanent(err) {
			err = errors.Join(err, d.store.RecordLostSinkOutput(m.ID, s.Name))
		}
		return fmt.Errorf("%v: %s: committing: %w", n.Site, n.Name, err)
	})
}

// commitSink commits the output that sink n prepared for m. If the lost argument is nil, this commit may be a retry, so
// missing output is assumed to be already committed and consumed. Otherwise missing output is an error, and lost()
// supplies the explanation. The relocated flag means that the output was prepared for another location, where this sink
// cannot find it.
func (d *directorySaver) commitSink(ctx context.Context, m *checkpoint.Manifest, n *model.Node, prepared []sink.Committable, relocated bool, lost func() string) error {
	d.jobState.Commits.recordCommitStart(n.Name)
	ctx = stalls.WithProgress(ctx, func() { d.jobState.Commits.recordCommitProgress(n.Name) })
	err := d.commitWithTimeout(ctx, n.Name, func(ctx context.Context) error {
		return engine.CallWithRecover(func() error { return n.Spec.(engine.SinkSpec).Commit(ctx, prepared) })
	})
	d.jobState.Commits.recordCommitResult(n.Name, err)
	switch outcome, missing := commit.Classify(err, commit.Attempt{First: lost != nil, AllowLoss: d.AllowDropped, Relocated: relocated}); outcome {
	case commit.OutputLost:
		if commit.MayFindOutputLater(err) {
			err = missing // omit the advice to look for the output at this location
		}
		if lost == nil {
			lost = func() string { return d.deletedOutputMessage(m) }
		}
		return permanentError{fmt.Errorf("%w; %s", err, lost())}
	case commit.OutputLossAccepted:
		d.Log.Warn("prepared output is missing, and is discarded as allowed", "sink", n.Name, "things", len(missing.Things), "what", err)
		return nil
	case commit.AssumedCommitted:
		d.Log.Warn("prepared output is missing; assuming that it was committed and then consumed by its readers", "sink", n.Name, "things", len(missing.Things), "what", missing,
			"to do", "nothing, if its readers consumed it. Otherwise it is lost; to regenerate it, stop and "+d.rollbackAdvice(m, "if it still exists"))
		return nil
	}
	return err
}

// deletedOutputMessage returns the error text for output of m that was deleted before its first commit.
func (d *directorySaver) deletedOutputMessage(m *checkpoint.Manifest) string {
	return fmt.Sprintf("it was removed before it was committed, and is lost. To regenerate it, %s. Or allow it to be lost (-allow-dropped-state, or millrace.Options.AllowDroppedState)", d.rollbackAdvice(m, "which still exists"))
}

// rollbackAdvice returns advice on how to regenerate the output of m. The caveat is a phrase about the
// previous checkpoint to include in the advice, such as "if it still exists".
func (d *directorySaver) rollbackAdvice(m *checkpoint.Manifest, caveat string) string {
	if before, newer := d.store.FindFallbackCheckpoint(m.ID); newer != nil {
		return fmt.Sprintf("remove %s and start from checkpoint %d, %s; other results since then are duplicated", strings.Join(newer, " and "), before, caveat)
	}
	return fmt.Sprintf("roll back to an earlier checkpoint. The state directory has none, but the checkpoint storage may: start with another state directory and -restore URL#NUMBER. "+
		"If there is none, remove the state directory %s to start from scratch; all results are then emitted again", d.Dir)
}

// recommitSinks commits the output that the sinks prepared for the restored checkpoint.
func (d *directorySaver) recommitSinks() error {
	from := d.restorePlan.From
	return d.rejected.CommitAll(len(from.Sinks), func(i int, scope rejection.Scope) error {
		s := from.Sinks[i]
		n := d.sinkNamed(s.Name)
		if n == nil { // the pipeline no longer has the sink, and AllowDropped is set
			return nil
		}
		var lost func() string
		relocated := false
		switch previous := d.restorePlan.PreviousDestination(n); {
		case d.AllowDropped:
		case previous != "":
			relocated = true
			lost = func() string {
				return fmt.Sprintf("it was prepared for %s, and may not be committed there: start once with that output; or allow it to be lost (-allow-dropped-state, or millrace.Options.AllowDroppedState)", previous)
			}
		case slices.Contains(d.store.SinksWithLostOutput(), n.Name):
			lost = func() string { return d.deletedOutputMessage(from) }
		}
		ctx := rejection.WithQuarantine(d.Context, d.rejected.Of(from.ID, n, scope))
		if err := d.commitSink(ctx, from, n, s.Prepared, relocated, lost); err != nil {
			return fmt.Errorf("%v: %s: committing the output prepared for checkpoint %d: %w", n.Site, n.Name, from.ID, err)
		}
		return nil
	})
}

// An uncommittedOutputSweeper is a sink spec that can remove the uncommitted output of earlier attempts.
type uncommittedOutputSweeper interface {
	Sweep(ctx context.Context, owner string) (int, error)
}

// removeUncommittedOutput removes the uncommitted output of earlier attempts. It does nothing if the store skipped a corrupt
// checkpoint, because repairing that checkpoint needs its prepared output.
func (d *directorySaver) removeUncommittedOutput() error {
	if len(d.store.Skipped()) > 0 {
		return nil
	}
	for _, n := range d.Plan.Pipeline.Nodes() {
		s, ok := n.Spec.(uncommittedOutputSweeper)
		if !ok {
			continue
		}
		removed := 0
		err := engine.CallWithRecover(func() (err error) {
			removed, err = s.Sweep(d.Context, d.store.ID())
			return err
		})
		if err != nil {
			return fmt.Errorf("%v: %s: removing uncommitted output of earlier attempts: %w", n.Site, n.Name, err)
		}
		if removed > 0 {
			d.Log.Info("removed uncommitted output of earlier attempts", "sink", n.Name, "things", removed)
		}
	}
	return nil
}

// Sink commits have timeouts, because a hung sink would block the next checkpoint and the end of the job.

// commitGracePeriod is how long sinks may keep committing after the job has failed or was cancelled.
const commitGracePeriod = 10 * time.Second

// commitTimeout limits a sink's commit in a job without checkpoints.
const commitTimeout = 10 * time.Minute

// commitContext returns the context for the commits after a durable checkpoint. It is cancelled commitGracePeriod after
// the job fails or is cancelled, so that sinks can finish.
func (d *directorySaver) commitContext() (context.Context, context.CancelFunc) {
	ctx := context.WithoutCancel(d.Context)
	if d.Host.Driver != nil {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(d.Context, func() {
		grace := time.NewTimer(commitGracePeriod)
		defer grace.Stop()
		select {
		case <-grace.C:
			cancel(fmt.Errorf("the sink commit did not finish within %v after the job ended; the job ended with: %w", commitGracePeriod, context.Cause(d.Context)))
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// commitWithTimeout calls commit with the checkpoint timeout, and logs warnings while it is slow.
func (d *directorySaver) commitWithTimeout(ctx context.Context, sink string, commit func(context.Context) error) error {
	if d.Host.Driver != nil {
		return commit(ctx)
	}
	done, warned := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(warned)
		d.warnWhileCommitIsSlow(done, sink)
	}()
	err := callWithTimeout(ctx, d.Timeout, " (-checkpoint-timeout, or millrace.Options.CheckpointTimeout)", commit)
	close(done)
	<-warned
	return err
}

// runFinalSinkCall calls f, which commits or aborts a sink at the end of the job, with the given timeout.
func (o *pendingOutputs) runFinalSinkCall(limit time.Duration, f func(context.Context) error) error {
	guarded := func(ctx context.Context) error { return engine.CallWithRecover(func() error { return f(ctx) }) }
	ctx := context.WithoutCancel(o.Context)
	if o.Host.Driver != nil {
		return guarded(ctx)
	}
	return callWithTimeout(ctx, limit, "", guarded)
}

// callWithTimeout calls f with a timeout. The option argument names the setting that controls the timeout, and is
// appended to the error message.
func callWithTimeout(ctx context.Context, limit time.Duration, option string, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("timed out after %v%s", limit, option))
	defer cancel()
	err := f(ctx)
	if cause := context.Cause(ctx); err != nil && cause != nil && !errors.Is(err, cause) {
		err = fmt.Errorf("%w: %w", cause, err)
	}
	return err
}

// warnWhileCommitIsSlow logs warnings about a slow commit until done is closed.
func (d *directorySaver) warnWhileCommitIsSlow(done <-chan struct{}, sink string) {
	start, pause := time.Now(), slowCheckpointThreshold
	long := time.NewTimer(pause)
	defer long.Stop()
	for {
		select {
		case <-done:
			return
		case <-long.C:
			d.Log.Warn("a sink's commit is slow", "sink", sink, "age", time.Since(start).Round(time.Millisecond), "time-out", d.Timeout,
				"to do", "check that the system it writes to responds and keeps up; no other checkpoint starts meanwhile")
			pause *= 2
			long.Reset(pause)
		}
	}
}
