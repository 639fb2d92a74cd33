package checkpointer

import (
	"context"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// This file acknowledges source positions. A source may delete acknowledged input, so a position is acknowledged only
// once its checkpoint would survive any failure, including the loss of the machine if uploads are enabled.

// A pendingAcknowledgement holds the source positions of a committed checkpoint that are not yet acknowledged,
// including the splits that ended since the previous checkpoint.
type pendingAcknowledgement struct {
	id          uint64
	sources     []checkpoint.Source
	endedSplits map[*model.Node][]source.Split
}

// acknowledgingSource returns n's source if it accepts acknowledgements, or nil.
func acknowledgingSource(n *model.Node) source.Acknowledging {
	if spec, ok := n.Spec.(engine.SourceSpec); ok {
		return engine.AcknowledgingSourceOf(spec)
	}
	return nil
}

// acknowledge reports the processed positions of splits to the source n. Errors are only logged, because correctness
// does not depend on acknowledgements.
func (o *pendingOutputs) acknowledge(ctx context.Context, n *model.Node, splits []source.Split) (ok bool) {
	if len(splits) == 0 {
		return true
	}
	err := engine.CallWithRecover(func() error { return acknowledgingSource(n).Acknowledge(ctx, splits) })
	if err != nil {
		o.Log.Warn("a source could not acknowledge its processed position", "source", n.Name, "error", err,
			"to do", "nothing if this is transient: the next checkpoint retries")
	}
	return err == nil
}

// maxUnacknowledged bounds the checkpoints that wait for an upload.
const maxUnacknowledged = 100

// acknowledgeSources acknowledges the source positions in m, or queues them until m is uploaded.
func (d *directorySaver) acknowledgeSources(ctx context.Context, m *checkpoint.Manifest) {
	next := pendingAcknowledgement{m.ID, m.Sources, d.endedSplits}
	d.endedSplits = map[*model.Node][]source.Split{}
	if n := len(d.unacknowledged); n == maxUnacknowledged {
		next.mergeEndedSplits(d.unacknowledged[n-1])
		d.unacknowledged = d.unacknowledged[:n-1]
	}
	d.unacknowledged = append(d.unacknowledged, next)
	d.acknowledgeUploadedCheckpoint(ctx)
}

// mergeEndedSplits adds the ended splits of an earlier checkpoint to u.
func (u pendingAcknowledgement) mergeEndedSplits(earlier pendingAcknowledgement) {
	for n, splits := range earlier.endedSplits {
		u.endedSplits[n] = slices.Concat(splits, u.endedSplits[n])
	}
}

// acknowledgeUploadedCheckpoint acknowledges the source positions of the newest queued checkpoint that has been
// uploaded, or of the newest one if uploads are disabled.
func (d *directorySaver) acknowledgeUploadedCheckpoint(ctx context.Context) {
	ready := len(d.unacknowledged)
	if uploads := d.jobState.uploads; uploads != nil {
		uploaded := uploads.status().Checkpoint
		for ready > 0 && d.unacknowledged[ready-1].id > uploaded {
			ready--
		}
	}
	if ready == 0 {
		return
	}
	newest := d.unacknowledged[ready-1]
	for _, earlier := range slices.Backward(d.unacknowledged[:ready-1]) {
		newest.mergeEndedSplits(earlier)
	}
	failed := false
	for _, s := range d.Plan.Stages {
		splits := newest.endedSplits[s.Head]
		if i := slices.IndexFunc(newest.sources, func(src checkpoint.Source) bool { return src.Name == s.Head.Name }); i >= 0 {
			splits = slices.Concat(splits, newest.sources[i].Splits)
		}
		if acknowledgingSource(s.Head) == nil || d.acknowledge(ctx, s.Head, splits) {
			delete(newest.endedSplits, s.Head)
		} else {
			failed = true
		}
	}
	if failed { // keep the checkpoint's finished splits, to retry the acknowledgement
		ready--
	}
	d.unacknowledged = slices.Delete(d.unacknowledged, 0, ready)
}
