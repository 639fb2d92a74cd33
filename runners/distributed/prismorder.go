package distributed

import (
	"bytes"
	"slices"
	"strings"
	"sync"

	"github.com/millrace/millrace/internal/runner/fnapi"
)

// Prism runs several bundles of a Flatten at once, so a block can overtake an earlier block of the same sender. A side
// input would then be complete without its rows, or a retraction would precede its row.
//
// Prism has one worker per job and retries no bundle, so the worker can restore the order in memory. It keeps each block
// until it arrives. When a block arrives, those that it has overtaken are processed first, and are skipped later.

// isPrismStage recognizes Prism by the IDs of its stages, because no API names the engine.
func isPrismStage(d *fnapi.Descriptor) bool { return strings.HasPrefix(d.Proto.GetId(), "stage-") }

// A blockChannel is the path of blocks from one transform to one key group.
type blockChannel struct {
	collection string
	group      int
}

// blocksInTransit holds the blocks that a worker has sent and not yet received. The zero value is empty.
type blocksInTransit struct {
	mu sync.Mutex
	// channelByTime has the channel of each block that has not arrived. A block's timestamp is unique in its worker.
	channelByTime map[int64]blockChannel
	// unprocessed has the blocks of each channel in the order of sending.
	unprocessed map[blockChannel][]timedBlock
}

func (t *blocksInTransit) add(channel blockChannel, at int64, value []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.channelByTime == nil {
		t.channelByTime = map[int64]blockChannel{}
		t.unprocessed = map[blockChannel][]timedBlock{}
	}
	t.channelByTime[at] = channel
	t.unprocessed[channel] = append(t.unprocessed[channel], timedBlock{at, bytes.Clone(value)})
}

// arrive returns the blocks to process in place of an element that has arrived.
func (t *blocksInTransit) arrive(element timedBlock) []timedBlock {
	t.mu.Lock()
	defer t.mu.Unlock()
	channel, isBlock := t.channelByTime[element.at]
	if !isBlock { // Prism has created it, like the tick of a TestStream
		return []timedBlock{element}
	}
	delete(t.channelByTime, element.at)

	queue := t.unprocessed[channel]
	for i, block := range queue {
		if block.at == element.at {
			due := slices.Clone(queue[:i+1])
			clear(queue[:i+1])
			t.unprocessed[channel] = queue[i+1:]
			return due
		}
	}
	return nil // a later block has overtaken it
}

// receive passes an input element of the bundle to the consumers of a collection.
func (r *bundleContext) receive(collection string, at int64, value []byte) error {
	if !r.isOnPrism {
		return r.emit(collection, at, value)
	}
	for _, block := range r.w.inTransit.arrive(timedBlock{at, value}) {
		if err := r.emit(collection, block.at, block.value); err != nil {
			return err
		}
	}
	return nil
}
