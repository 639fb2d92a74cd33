package keygroup

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
)

// This file spares elements encoding and Kafka if their keys have not changed since the previous stage, as after
// OrderByTime. All blocks of such a stage are own blocks: their key group sends them to itself. It processes them at the end
// of the step, so one commit batch has the state of both stages. Watermarks still travel through Kafka, and so follow them.
//
// Any own block may instead be sent like the others. Nothing is therefore stored, and slow user code does not delay a commit.
//
// Invariant: an own block is not processed while an earlier one for its stage may be in the partition. The key group's
// acknowledgements show when none is, because they follow the blocks of their commit batch, and also return to it.

// maxOwnRows limits the elements that wait in memory for the end of a step.
const maxOwnRows = 32 << 10

// ownBlocks holds the own blocks of the current step, in order.
type ownBlocks struct {
	queue []ownBlock
	rows  int

	// sentAck is at least the offset of each acknowledgement that the key group has sent, under any owner. returnedAck is
	// the offset of the last one that this owner has received.
	sentAck, returnedAck int64
}

type ownBlock struct {
	blocks.Block
	from *stage
}

// ownBlockRoute is the part of a stage that decides whether it gets own blocks through Kafka.
type ownBlockRoute struct {
	// isShuffled is set once a block for the stage has gone to another key group. The parts of an update that changes
	// its key should then arrive in one transaction.
	isShuffled bool
	// ackBeforeBlock is the sentAck at the time when an own block last went to the partition.
	ackBeforeBlock int64
}

// mayKeepBlocks reports whether own blocks between two stages can ever stay in the key group.
func (g *Group) mayKeepBlocks(from, to *plan.Stage) bool {
	switch {
	case from.Head.Class == model.Source: // the flow control of sources counts the bytes that they send
		return false
	case engine.IsRedistributionOnly(to.Head): // users add a Reshuffle to get a commit between two stages, and sinks buffer encoded blocks
		return false
	case engine.HasSideInputs(to.Head): // the epochs of loads must precede the elements
		return false
	}

	// Quarantine needs the same element to fail again, but the sending stage may compute a different one after a restart.
	return g.plan.NewPoisonFilter == nil
}

// keepBlock queues an own block for [Group.processOwnBlocks].
func (g *Group) keepBlock(from *stage, b blocks.Block) error {
	g.own.queue = append(g.own.queue, ownBlock{b, from})
	g.own.rows += b.Rows
	for g.own.rows > maxOwnRows {
		if err := g.sendOwnBlock(g.own.pop()); err != nil {
			return err
		}
	}
	return nil
}

func (o *ownBlocks) pop() ownBlock {
	b := o.queue[0]
	clear(o.queue[:1])
	o.queue = o.queue[1:]
	o.rows -= b.Rows
	return b
}

// processOwnBlocks processes or sends the queued blocks, and those that they cause.
func (g *Group) processOwnBlocks() error {
	for len(g.own.queue) > 0 {
		if err := g.processOwnBlock(g.own.pop()); err != nil {
			return err
		}
	}
	return nil
}

// processOwnBlock processes as much of b as it may, and sends the rest.
func (g *Group) processOwnBlock(b ownBlock) error {
	for b.Decoded.Done < b.Rows {
		if !g.mayProcessNow(b) {
			return g.sendOwnBlock(b)
		}
		if err := g.activateSender(b.from, g.index); err != nil {
			return err
		}
		if err := g.processPart(g.stages[b.Stage], b.Decoded); err != nil {
			return err
		}
	}
	return nil
}

func (g *Group) mayProcessNow(b ownBlock) bool {
	route := g.stages[b.Stage].ownBlockRoute
	switch {
	case route.isShuffled:
		return false
	case g.own.returnedAck <= route.ackBeforeBlock: // the block could overtake an earlier one
		return false
	case b.from.lastBroadcastWatermark.completeness == lacking: // the block could overtake its notice; see heldoutput.go
		return false
	}
	return g.stepTime < targetStepTime && !g.NeedsCommit()
}

// sendOwnBlock sends the unprocessed elements of b through Kafka.
func (g *Group) sendOwnBlock(b ownBlock) (err error) {
	to := g.stages[b.Stage]
	b.Rows -= b.Decoded.Done
	b.Data, err = to.task.EncodeRest(b.Decoded)
	if err != nil {
		return err
	}
	to.ownBlockRoute.ackBeforeBlock = g.own.sentAck
	g.sendBlock(b.from, b.Block)
	return nil
}
