package keygroup

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
)

// This file bounds the duration of a step, which is one call of [Group.ProcessRecordAt]. A record can hold thousands of
// elements, so slow user code needs several steps for one record, and the key group commits between them.
//
// Invariant: the key group starts no other record until the current one is complete, so no watermark overtakes its
// elements.

// targetStepTime is the duration after which a step processes no further elements.
const targetStepTime = 250 * time.Millisecond

// An inputPosition is the position of the next element in the key group's partition.
type inputPosition struct {
	Offset int64
	// Frames is the number of processed frames of the record at Offset, and Rows is the number of processed elements of
	// the next frame.
	Frames, Rows int
}

// MarshalJSON encodes a position between records as a number. Any other position is an array, which a version that
// would process the whole record again cannot decode.
func (p inputPosition) MarshalJSON() ([]byte, error) {
	if p.Frames == 0 && p.Rows == 0 {
		return json.Marshal(p.Offset)
	}
	return json.Marshal([]int64{p.Offset, int64(p.Frames), int64(p.Rows)})
}

func (p *inputPosition) UnmarshalJSON(b []byte) error {
	if b[0] != '[' {
		return json.Unmarshal(b, &p.Offset)
	}
	var fields [3]int64
	err := json.Unmarshal(b, &fields)
	*p = inputPosition{fields[0], int(fields[1]), int(fields[2])}
	return err
}

// errStepEnded ends a step in the middle of a record.
var errStepEnded = errors.New("the step has reached its time limit")

// processBlockInParts processes a block until it is complete or the step has taken too long. A step always processes
// at least one part. The parts of a stage start at one element, and grow as far as their measured duration allows.
func (g *Group) processBlockInParts(s *stage, as translatedStage, data []byte) error {
	for {
		if g.stepTime >= targetStepTime {
			return errStepEnded
		}
		if g.openBlock.Rows == 0 {
			if err := g.decodeOpenBlock(s, as, data); err != nil {
				return err
			}
		}
		if err := g.processPart(s, &g.openBlock); err != nil {
			return err
		}
		g.next.Rows = g.openBlock.Done
		if g.next.Rows == g.openBlock.Rows {
			g.openBlock = blocks.DecodedBlock{}
			return nil
		}
	}
}

// decodeOpenBlock decodes the block at the input position.
func (g *Group) decodeOpenBlock(s *stage, as translatedStage, data []byte) (err error) {
	g.host.Enter(s.ID)
	g.openBlock, err = s.task.DecodeBlock(data, as.coders)
	if err != nil {
		return err
	}
	g.openBlock.Done = g.next.Rows
	if g.next.Rows < 0 || g.next.Rows > g.openBlock.Rows {
		return MarkPermanent(fmt.Errorf("%w: the position %+v is outside its block", changelog.ErrCorrupt, g.next))
	}
	return nil
}

// processPart processes the next part of a block, and adds its duration to the step.
func (g *Group) processPart(s *stage, b *blocks.DecodedBlock) error {
	start, from := g.host.Clock(), b.Done
	err := g.runTask(s, func(t *blocks.Task) error {
		return t.ProcessPart(b, max(1, s.partSize, g.batchSizeForRateLimits(s)))
	})
	elapsed := g.host.Clock().Sub(start)
	g.stepTime += elapsed
	s.adaptPartSize(b.Done-from, elapsed)
	return err
}

// RemainingFraction returns the unprocessed fraction of the last step's record, estimated from the sizes of its blocks.
func (g *Group) RemainingFraction() float64 { return g.remainingFraction }

// remainingBlockFraction returns the unprocessed fraction of the block at which the step has ended.
func (g *Group) remainingBlockFraction() float64 {
	if g.openBlock.Rows == 0 {
		return 1
	}
	return 1 - float64(g.openBlock.Done)/float64(g.openBlock.Rows)
}

// adaptPartSize sets the size of the stage's next part from the duration of the last. The size at most doubles, because a
// few elements say little about the cost of the others.
func (s *stage) adaptPartSize(rows int, elapsed time.Duration) {
	size := int(min(time.Duration(rows)*targetStepTime/max(elapsed, 1), time.Duration(2*rows)))
	if elapsed <= targetStepTime { // a fast, small block is no reason to lower the size
		size = max(size, s.partSize)
	}
	s.partSize = size
}
