package keygroup

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/sinkwriter"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/commit"
	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
)

// This file implements two-phase commit for sinks. A sink's elements are buffered in the changelog, in encoded form.
// Periodically, the key group passes them to a sink writer, and records the prepared output in its next [CommitBatch].
// The sink commits that output once the Kafka transaction with the batch has committed. If the worker dies between the
// two commits, the key group's next owner finds the prepared output in the changelog.
//
// Key group 0 writes to the sink before any other key group does, because only its writer detects and replaces existing
// output from another job.

// A sinkBuffer buffers the elements for a sink.
type sinkBuffer struct {
	sink                 *model.Node
	bypassesShuffle      bool
	blocks               blockBuffer
	overflow             *Overflow // nil unless a large change has moved earlier blocks there
	saved                savedSinkState
	nextFlushAt          model.Timestamp // the time of the next flush; MaxTimestamp until the next commit batch sets it
	lossErr              error           // reports lost sink output; returned only once the changelog has recorded the loss
	hasUncommittedWrites bool            // the sink has written since the last committed batch
	counts               map[*model.Node]engine.Counts
	quarantine           *sinkQuarantine
	postponed            *postponedCommit // nil unless a row of the prepared output conflicts with other rows
}

// A savedSinkState is a sink's state in the changelog, apart from its blocks.
type savedSinkState struct {
	Written bool `json:"written,omitempty"`
	// Number is the value of [sink.Shard.FirstPrepare] that the last writer was given.
	Number   uint64             `json:"number,omitempty"`
	Prepared []savedCommittable `json:"prepared,omitempty"`
	// Lost records that some prepared output was missing at its first commit. Output that is missing only at a repeated
	// commit is not lost, because readers may have consumed it.
	Lost bool `json:"lost,omitempty"`
}

type savedCommittable struct {
	Index        int    `json:"index"`
	Of           int    `json:"of"`
	Resumed      bool   `json:"resumed,omitempty"`
	FirstPrepare uint64 `json:"firstPrepare,omitempty"`
	Owner        string `json:"owner"`
	Data         []byte `json:"data"`
}

// A sinkBuffer is flushed when it reaches sinkBufferFlushBytes. At maxSinkBufferBytes, it pauses the sources of its key group.
const sinkBufferFlushBytes, maxSinkBufferBytes = 16 << 20, 32 << 20

func (g *Group) openSinkBuffer(s *stage, n *model.Node, local bool) error {
	quarantine, err := g.openSinkQuarantine(s, n)
	if err != nil {
		return err
	}
	sp := &sinkBuffer{sink: n, quarantine: quarantine, bypassesShuffle: local, blocks: restoreBlockBuffer(g.changelog.takeRestoredValue(s.valueName("spool"))), nextFlushAt: model.MaxTimestamp, counts: map[*model.Node]engine.Counts{}}
	if s.sinkBuf = sp; sp.blocks.size > 0 { // flush restored elements now, or a key group that moves often would never write them
		sp.nextFlushAt = model.MinTimestamp
	}
	if err := g.changelog.readValue(s.valueName("sink"), &sp.saved); err != nil || sp.saved.Written || g.index > 0 {
		return err
	}
	t, err := g.plan.NewSinkTask(g.host.Context, s.ID, 0, blocks.Attempt{Owner: g.host.Owner}) // detect an invalid output location early
	if err != nil {
		return err
	}
	return t.Close()
}

// hasAtLeast reports whether the buffer has the given number of bytes, which must not exceed maxSinkBufferBytes.
func (sp *sinkBuffer) hasAtLeast(bytes int) bool {
	return sp.overflow != nil || sp.blocks.size >= bytes
}

func (g *Group) isSinkBufferFull() bool {
	return slices.ContainsFunc(g.stages, func(s *stage) bool { return s.sinkBuf != nil && s.sinkBuf.hasAtLeast(maxSinkBufferBytes) })
}

// sinkInputWatermark returns the input watermark of a sink's buffer.
func (g *Group) sinkInputWatermark(s *stage) model.Timestamp {
	w := model.MaxTimestamp
	for _, f := range s.Feeds {
		from := g.stages[f.From.ID]
		if s.sinkBuf.bypassesShuffle {
			w = min(w, from.outputWatermark.Watermark)
			continue
		}
		for _, m := range from.watermarksByKeyGroup {
			w = min(w, m.Watermark)
		}
	}
	return w
}

func (g *Group) flushSinkBuffer(s *stage, last bool) error {
	sp, inputEnded := s.sinkBuf, g.sinkInputWatermark(s) == model.MaxTimestamp
	needsFlush := sp.hasAtLeast(1) || !sp.saved.Written
	if needsFlush && sp.nextFlushAt == model.MaxTimestamp {
		sp.nextFlushAt = g.now.Add(g.plan.CommitEvery)
	}
	canFlush := g.ownershipConfirmed && sp.saved.Prepared == nil && (g.index == 0 || s.watermarksByKeyGroup[0].sinkHasCommitted)
	isDue := inputEnded || last || g.now >= sp.nextFlushAt || sp.hasAtLeast(sinkBufferFlushBytes)
	if needsFlush && (canFlush && isDue || g.mayExtendCommit(s)) && !g.mustHoldOutput() {
		if err := g.writeToSink(s); err != nil {
			return err
		}
		g.changelog.entry.Set(s.valueName("spool"), nil)
		sp.blocks, sp.nextFlushAt = blockBuffer{}, model.MaxTimestamp
	}
	if sp.overflow != nil { // the sink cannot be written yet, so the changelog must have the blocks
		if err := sp.reloadOverflow(); err != nil {
			return err
		}
	}
	g.changelog.entry.Append(s.valueName("spool"), sp.blocks.takeUnloggedBytes()...)
	g.changelog.writeValue(s.valueName("sink"), sp.saved)
	committed := sp.saved.Written && sp.saved.Prepared == nil
	if committed && inputEnded && sp.blocks.size == 0 {
		s.outputWatermark = s.outputWatermark.merge(finalWatermarkStatus)
	}
	s.outputWatermark.sinkHasCommitted = s.outputWatermark.sinkHasCommitted || committed && g.index == 0
	return nil
}

// writeToSink hands the blocks to a writer, which prepares them.
func (g *Group) writeToSink(s *stage) (err error) {
	sp := s.sinkBuf
	sp.hasUncommittedWrites = true
	if sp.saved.Written { // base the sequence number on the clock, so that it exceeds those of uncommitted writers
		sp.saved.Number = max(sp.saved.Number+1, uint64(max(0, g.now))/1000)
	}
	t, err := g.plan.NewSinkTask(g.host.Context, s.ID, g.index, blocks.Attempt{Resumed: sp.saved.Written || g.index > 0, FirstPrepare: sp.saved.Number, Owner: g.host.Owner})
	if err != nil {
		return err
	}
	defer func() { g.failedElement, err = t.EngineTask().FailedElement(), errors.Join(err, t.Close()) }()
	write := func(chunk []byte) error { return g.writeBufferChunkToSink(sp, t, chunk) }
	if err := sp.consumeOverflow(write); err != nil {
		return err
	}
	for _, chunk := range sp.blocks.chunks {
		if err := write(chunk); err != nil {
			return err
		}
	}
	result, err := t.FinishBundle()
	for _, p := range result.Prepared {
		sp.saved.Prepared = append(sp.saved.Prepared, savedCommittable{p.Shard.Index, p.Shard.Of, p.Shard.Resumed, p.Shard.FirstPrepare, p.Shard.Owner, p.Data})
	}
	sp.saved.Written, g.quarantined = true, append(g.quarantined, result.Quarantined...)
	addTaskCounts(sp.counts, t)
	return err
}

// writeBufferChunkToSink passes the blocks in a chunk to a writer.
func (g *Group) writeBufferChunkToSink(sp *sinkBuffer, t *blocks.Task, chunk []byte) error {
	for len(chunk) > 0 {
		var b []byte
		if b, chunk, _ = changelog.DecodeLengthPrefixed(chunk); len(b) < 8+2 {
			return MarkPermanent(fmt.Errorf("%w: elements for %s cannot be read", changelog.ErrCorrupt, sp.sink.Name))
		}
		version, err := g.stageTranslationFor(binary.BigEndian.Uint64(b))
		if err != nil {
			return err
		}
		as := version[binary.BigEndian.Uint16(b[8:])]
		if as.err != nil {
			return as.err
		}
		if err := t.ProcessBlockWithCoders(b[8+2:], as.coders); err != nil {
			return err
		}
	}
	return nil
}

// commitSink commits the prepared output that the changelog records for a sink. Like removeUncommittedOutput, it runs
// only after this owner has committed a transaction for the key group, because until then another worker may still own
// the key group.
func (g *Group) commitSink(s *stage) error {
	sp := s.sinkBuf
	if sp.lossErr != nil {
		return sp.lossErr
	}
	if sp.postponed != nil && !g.hasCommitToRetry(s) {
		return nil
	}
	if sp.saved.Prepared != nil || !g.ownershipConfirmed {
		g.dirty, g.commitImmediately = true, g.commitImmediately || !g.ownershipConfirmed || g.index == 0 && !s.outputWatermark.sinkHasCommitted || g.sinkInputWatermark(s) == model.MaxTimestamp
	}
	var list []sink.Committable
	for _, p := range sp.saved.Prepared {
		list = append(list, sink.Committable{Shard: sink.Shard{Index: p.Index, Of: p.Of, Resumed: p.Resumed, FirstPrepare: p.FirstPrepare, Owner: p.Owner}, Data: p.Data})
	}
	if list != nil {
		err := g.handleCommitError(sp, g.commitOrPostpone(sp, list))
		if err != nil || sp.lossErr != nil || sp.postponed != nil {
			return err
		}
		sp.saved.Prepared, sp.saved.Lost = nil, false
		sp.quarantine.clear()
		g.host.Servers.RecordCommit(sp.sink.Name)
		outage.FromContext(g.host.Context).End(sp.sink.Name)
	}
	return nil
}

// removeUncommittedOutput removes the output that earlier owners prepared in transactions that never committed.
func (g *Group) removeUncommittedOutput(s *stage) error {
	sp := s.sinkBuf
	for _, owner := range g.previousOwners {
		if _, err := sp.sink.Spec.(uncommittedOutputSweeper).Sweep(g.host.Context, owner); err != nil {
			return sinkwriter.Errorf(sp.sink, "removing uncommitted output of an earlier worker: %w", err)
		}
	}
	return nil
}

// DiscardUncommittedOutput removes the sink output written since the key group's last committed transaction. The caller
// must ensure that this output is never committed. The key group's next owner also removes such output, but a paused
// worker may resume and write more after that cleanup.
func (g *Group) DiscardUncommittedOutput(ctx context.Context) error {
	return engine.CallWithRecover(func() (all error) {
		for _, s := range g.stages {
			if s.sinkBuf != nil && s.sinkBuf.hasUncommittedWrites { // earlier prepared output is committed, or survives a sweep; see rejection.Row.Conflicts
				_, err := s.sinkBuf.sink.Spec.(uncommittedOutputSweeper).Sweep(ctx, g.host.Owner)
				all = errors.Join(all, err)
			}
		}
		return all
	})
}

type uncommittedOutputSweeper interface {
	Sweep(ctx context.Context, owner string) (int, error)
}

// handleCommitError classifies an error from a sink's Commit, and returns the error if the key group must fail
// immediately. Lost output is first recorded in the changelog, and fails the key group afterwards.
func (g *Group) handleCommitError(sp *sinkBuffer, err error) error {
	if err == nil {
		return nil
	}
	err = sinkwriter.Errorf(sp.sink, "committing: %w", err)
	switch outcome, missing := commit.Classify(err, commit.Attempt{First: g.ownershipConfirmed || sp.saved.Lost, AllowLoss: g.plan.AllowLost}); outcome {
	case commit.Failed:
		return err
	case commit.OutputLossAccepted:
		warncode.OutputLost.Report(ctxlog.WithLogger(g.host.Context, g.plan.Log), sp.sink.Name).Warn("prepared output is missing; continuing without it because -allow-dropped-state is set", "sink", sp.sink.Name, "what", missing)
	case commit.OutputLost:
		sp.lossErr = MarkPermanent(fmt.Errorf("%w; the prepared output was removed before it was committed, and is lost: allow the loss (-allow-dropped-state), or start from scratch under another -app", err))
		if sp.saved.Lost {
			return sp.lossErr
		}
		sp.saved.Lost, g.commitImmediately = true, true
	default:
		log := warncode.OutputUnconfirmed.Report(ctxlog.WithLogger(g.host.Context, g.plan.Log), sp.sink.Name)
		log.Warn("prepared output is missing; assuming that it was committed and then consumed by its readers", "sink", sp.sink.Name, "what", missing)
	}
	return nil
}
