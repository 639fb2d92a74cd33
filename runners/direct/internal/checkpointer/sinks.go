package checkpointer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/sinkwriter"
	"github.com/millrace/millrace/internal/runner/commit"
	"github.com/millrace/millrace/internal/sinkcontract/linked"
	"github.com/millrace/millrace/internal/sinkcontract/pending"
	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/warncode"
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
	notCheckpointed map[*model.Node][]pending.Output
	// pendingCommit is output in a checkpoint that is or may be durable. It is committed with the next checkpoint or
	// on restore, and never aborted.
	pendingCommit map[*model.Node][]pending.Output
	commitFailed  map[*model.Node]bool           // sinks whose pending commit has failed
	endedSplits   map[*model.Node][]source.Split // finished splits that are not yet acknowledged to their sources

	// spilledOutput holds the output beyond maxResidentOutputBytes.
	spilledOutput pending.SpillFile

	inboxes *inboxLogs // shared by the attempts
}

func newPendingOutputs(h *JobState, a Attempt) pendingOutputs {
	return pendingOutputs{
		Config: h.Config, Attempt: a, jobState: h, inboxes: &h.inboxes,
		notCheckpointed: map[*model.Node][]pending.Output{}, pendingCommit: map[*model.Node][]pending.Output{},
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
				p.Prepared = nil // the snapshot would keep spilled output in memory
				o.endedSplits[head] = append(o.endedSplits[head], p.Ended...)
			}
		}
	}
}

func (o *pendingOutputs) addPreparedOutput(list []engine.PreparedOutput) {
	for _, p := range list {
		o.notCheckpointed[p.Node] = append(o.notCheckpointed[p.Node], pending.InMemory(p.Committable))
	}
	o.spillOutput()
}

// maxResidentOutputBytes is the prepared output of a sink that stays in memory. A sink prepares many times for one commit
// while checkpoints are postponed, as during a snapshot.
const maxResidentOutputBytes = 8 << 20

// tempDir returns the directory for temporary files, or "" if the job has none on a disk.
func (c Config) tempDir() string {
	if c.FS != nil && !checkpoint.IsLocalDisk(c.FS) {
		return ""
	}
	return c.Dir
}

// spillOutput moves large output to a file, if its sink can read it in parts.
func (o *pendingOutputs) spillOutput() {
	for n, list := range o.notCheckpointed {
		if o.tempDir() == "" || linked.Of(n) == nil || residentBytes(o.committablesFor(n)) <= maxResidentOutputBytes {
			continue
		}
		for i := range list {
			if list[i].Section != nil {
				continue
			}
			if err := o.spilledOutput.Move(&list[i], o.tempDir()); err != nil {
				o.Log.Warn("cannot move uncommitted output to the state directory, so it stays in memory", "sink", n.Name, "error", err)
				return
			}
		}
	}
}

func residentBytes(list []pending.Output) (total int) {
	for _, o := range list {
		total += len(o.Data)
	}
	return total
}

// reportPreparedBytes tells the scheduler how much memory the pending output takes.
func (o *pendingOutputs) reportPreparedBytes() {
	total := 0
	for _, n := range o.sinks() {
		total += residentBytes(o.committablesFor(n))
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
func (o *pendingOutputs) committablesFor(n *model.Node) []pending.Output {
	return sortByShard(slices.Concat(o.pendingCommit[n], o.notCheckpointed[n]))
}

// sortByShard sorts by shard, keeping chronological order within each shard.
func sortByShard(list []pending.Output) []pending.Output {
	slices.SortStableFunc(list, func(a, b pending.Output) int { return a.Shard.Index - b.Shard.Index })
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
		if linked.Of(n) != nil { // it needs no Abort, and its output may not fit in memory
			continue
		}
		failed := o.runFinalSinkCall(n, commitGracePeriod, func(ctx context.Context) error {
			prepared, err := pending.LoadAll(sortByShard(o.notCheckpointed[n]))
			if err != nil {
				return err
			}
			return n.Spec.(engine.SinkSpec).Abort(ctx, prepared)
		})
		if failed != nil {
			err = JoinShutdownError(err, fmt.Errorf("%v: %s: removing uncommitted output: %w", n.Site, n.Name, failed))
		}
	}
	return err
}

// commitSinks commits the output that the sinks prepared for m.
func (d *directorySaver) commitSinks(ctx context.Context, m *checkpoint.Manifest) error {
	groups := d.groupsIn(ctx, m)
	outages, otherFailures := 0, 0
	err := d.rejected.CommitAll(len(groups), func(i int, scope rejection.Scope) error {
		n := groups[i].withOutput[0]
		var lost func() string
		if !d.commitFailed[n] && !d.AllowDropped {
			lost = func() string { return d.deletedOutputMessage(m) }
		}
		err := d.commitGroup(ctx, m, groups[i], scope, false, lost)
		if err == nil {
			d.releaseCommitted(groups[i])
			return nil
		}
		d.commitFailed[n] = true
		if d.isSinkOutage(n.Name, err) {
			outages++
		} else {
			otherFailures++
		}
		if IsPermanent(err) {
			err = errors.Join(err, d.store.RecordLostSinkOutput(m.ID, n.Name))
		}
		return sinkwriter.Errorf(n, "committing: %w", err)
	})
	if err != nil && outages > 0 && otherFailures == 0 {
		return unavailableSinksError{err, m}
	}
	return err
}

// releaseCommitted discards the output that a group has committed.
func (o *pendingOutputs) releaseCommitted(g sinkGroup) {
	for _, n := range g.withOutput {
		delete(o.pendingCommit, n)
		delete(o.commitFailed, n)
	}
	if len(o.pendingCommit) == 0 && len(o.notCheckpointed) == 0 {
		o.spilledOutput.Reset()
	}
}

// commitGroup commits the output that group g prepared for m. If the lost argument is nil, this commit may be a retry, so
// missing output is assumed to be already committed and consumed. Otherwise missing output is an error, and lost()
// supplies the explanation. The relocated flag means that the output was prepared for another location, where this sink
// cannot find it.
func (d *directorySaver) commitGroup(ctx context.Context, m *checkpoint.Manifest, g sinkGroup, scope rejection.Scope, relocated bool, lost func() string) error {
	n := g.withOutput[0]
	quarantineOf := func(n *model.Node) rejection.Quarantine { return d.rejected.Of(m.ID, n, scope) }
	ctx = d.jobState.OutagePolicy.CommitContext(ctx, n.Name)
	err := d.caller(ctx)(n, func(ctx context.Context) error { return g.commit(ctx, d.tempDir(), quarantineOf) })
	d.recordSinkAvailability(g, err)
	for _, member := range g.withOutput {
		d.jobState.Commits.recordCommitResult(member.Name, err)
	}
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
		warncode.OutputLost.Report(d.Context, n.Name).Warn("prepared output is missing, and is discarded as allowed", "sink", n.Name, "things", len(missing.Things), "what", err)
		return nil
	case commit.AssumedCommitted:
		warncode.OutputUnconfirmed.Report(d.Context, n.Name).Warn("prepared output is missing; assuming that it was committed and then consumed by its readers", "sink", n.Name, "things", len(missing.Things), "what", missing,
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
	groups := d.groupsIn(d.Context, from)
	return d.rejected.CommitAll(len(groups), func(i int, scope rejection.Scope) error {
		n := groups[i].withOutput[0]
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
		if err := d.commitGroup(d.Context, from, groups[i], scope, relocated, lost); err != nil {
			return sinkwriter.Errorf(n, "committing the output prepared for checkpoint %d: %w", from.ID, err)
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
			return sinkwriter.Errorf(n, "removing uncommitted output of earlier attempts: %w", err)
		}
		if isSweeper(n) {
			d.jobState.Servers.RecordContact(n.Name)
		}
		if removed > 0 {
			d.Log.Info("removed uncommitted output of earlier attempts", "sink", n.Name, "things", removed)
		}
	}
	return nil
}

// isSweeper reports whether the Sweep of n's spec calls the sink.
func isSweeper(n *model.Node) bool {
	spec, ok := n.Spec.(interface{ Writes() any })
	if ok {
		_, ok = spec.Writes().(sink.Sweeper)
	}
	return ok
}
