package fnapi

import (
	"fmt"
	"slices"
	"sync"
)

// A dataBlock is a received chunk of encoded elements or timers for one bundle.
type dataBlock struct {
	transform   string
	timerFamily string // timer family; "" for elements
	data        []byte
	isLast      bool // the last block of the transform or family
}

// blockOverhead is the memory for a block besides its data.
const blockOverhead = 128

func (b *dataBlock) memorySize() int { return len(b.data) + blockOverhead }

// An inputBuffer buffers the blocks from a worker's data channels until their bundles read them. Data and instructions
// use different streams, so either may arrive first. The mutex mu guards the inputBuffer and its inboxes.
//
// When the buffered bytes exceed the limit, the inputBuffer stops reading the streams, which applies backpressure to
// the runner. While any bundle is waiting for input, the limit is ignored, because that input may be queued behind data
// for other bundles.
type inputBuffer struct {
	mu              sync.Mutex
	maxBytes        int
	bufferedBytes   int
	unclaimedBytes  int // bytes buffered for bundles that have not started
	startingBundles int // number of bundles whose instruction has arrived, but that have not claimed their inbox
	blockedBundles  int // number of bundles blocked on input
	spaceAvailable  *sync.Cond
	inboxes         map[string]*bundleInbox
	endedBundles    map[string]bool // bundles that ended recently, whose data is dropped
	endedRing       []string
	endedRingPos    int
	err             error // why the worker stopped
}

// A bundleInbox queues the unread blocks of one bundle.
type bundleInbox struct {
	buffer         *inputBuffer
	id             string
	blockArrived   *sync.Cond
	blocks         []dataBlock
	dataStreamURLs []string // the streams that send to this bundle
	claimed        bool
	err            error
}

// maxEndedBundles is the number of ended bundle IDs that are retained in order to drop late data.
const maxEndedBundles = 1024

func newInputBuffer(limit int) *inputBuffer {
	in := &inputBuffer{maxBytes: limit, inboxes: map[string]*bundleInbox{}, endedBundles: map[string]bool{}, endedRing: make([]string, maxEndedBundles)}
	in.spaceAvailable = sync.NewCond(&in.mu)
	return in
}

func (in *inputBuffer) inboxFor(id string) *bundleInbox {
	inbox := in.inboxes[id]
	if inbox == nil {
		inbox = &bundleInbox{buffer: in, id: id, blockArrived: sync.NewCond(&in.mu)}
		in.inboxes[id] = inbox
	}
	return inbox
}

// addStartingBundles adds n to the number of bundles that are about to claim their inbox.
func (in *inputBuffer) addStartingBundles(n int) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.startingBundles += n
}

// claimInbox returns the inbox of a starting bundle, and marks it as in use. urls lists the data endpoints that send the
// bundle's input.
func (in *inputBuffer) claimInbox(id string, urls []string) (*bundleInbox, error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.err != nil {
		return nil, in.err
	}
	inbox := in.inboxFor(id)
	if inbox.claimed {
		return nil, fmt.Errorf("fnapi: the runner sent bundle %s again while it was still running", id)
	}
	if in.endedBundles[id] {
		delete(in.endedBundles, id) // the runner reuses the ID, so stop dropping its data
	}
	inbox.claimed, inbox.dataStreamURLs = true, append(inbox.dataStreamURLs, urls...)
	for i := range inbox.blocks {
		in.unclaimedBytes -= inbox.blocks[i].memorySize()
	}
	return inbox, nil
}

// put queues a block for bundle id, received from the data endpoint url. It waits while the inputBuffer is full.
func (in *inputBuffer) put(url, id string, b dataBlock) error {
	in.mu.Lock()
	defer in.mu.Unlock()
	for in.err == nil && in.bufferedBytes >= in.maxBytes && in.blockedBundles == 0 && !in.endedBundles[id] {
		in.spaceAvailable.Wait()
	}
	if in.err != nil || in.endedBundles[id] {
		return in.err
	}
	inbox := in.inboxFor(id)
	if !inbox.claimed {
		in.unclaimedBytes += b.memorySize()
		// The data may belong to a bundle whose stage is still being compiled.
		if in.unclaimedBytes > 2*in.maxBytes && in.startingBundles == 0 {
			return fmt.Errorf("fnapi: the runner sent %d bytes for bundles that it never began, most recently %s", in.unclaimedBytes, id)
		}
	}
	if !slices.Contains(inbox.dataStreamURLs, url) {
		inbox.dataStreamURLs = append(inbox.dataStreamURLs, url)
	}
	in.bufferedBytes += b.memorySize()
	inbox.blocks = append(inbox.blocks, b)
	inbox.blockArrived.Signal()
	return nil
}

func (inbox *bundleInbox) nextBlock() (dataBlock, error) {
	in := inbox.buffer
	in.mu.Lock()
	defer in.mu.Unlock()
	for len(inbox.blocks) == 0 && inbox.err == nil && in.err == nil {
		in.blockedBundles++
		in.spaceAvailable.Broadcast()
		inbox.blockArrived.Wait()
		in.blockedBundles--
	}
	switch {
	case in.err != nil:
		return dataBlock{}, in.err
	case len(inbox.blocks) == 0:
		return dataBlock{}, inbox.err
	}
	b := inbox.blocks[0]
	inbox.blocks[0] = dataBlock{}
	inbox.blocks = inbox.blocks[1:]
	in.bufferedBytes -= b.memorySize()
	in.spaceAvailable.Broadcast()
	return b, nil
}

// countBlocks returns the number of queued blocks that satisfy the predicate.
func (inbox *bundleInbox) countBlocks(last func(*dataBlock) bool) (n int) {
	inbox.buffer.mu.Lock()
	defer inbox.buffer.mu.Unlock()
	for i := range inbox.blocks {
		if last(&inbox.blocks[i]) {
			n++
		}
	}
	return n
}

// discardRemaining drops the rest of the bundle's input.
func (inbox *bundleInbox) discardRemaining() {
	in := inbox.buffer
	in.mu.Lock()
	defer in.mu.Unlock()
	in.removeInbox(inbox)
	delete(in.endedBundles, in.endedRing[in.endedRingPos])
	in.endedBundles[inbox.id], in.endedRing[in.endedRingPos] = true, inbox.id
	in.endedRingPos = (in.endedRingPos + 1) % maxEndedBundles
}

func (in *inputBuffer) removeInbox(inbox *bundleInbox) {
	for i := range inbox.blocks {
		in.bufferedBytes -= inbox.blocks[i].memorySize()
		if !inbox.claimed {
			in.unclaimedBytes -= inbox.blocks[i].memorySize()
		}
	}
	inbox.blocks = nil
	delete(in.inboxes, inbox.id)
	in.spaceAvailable.Broadcast()
}

// streamEnded reports err to every bundle inbox that expects input from the data endpoint url.
func (in *inputBuffer) streamEnded(url string, err error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, inbox := range in.inboxes {
		if !slices.Contains(inbox.dataStreamURLs, url) {
			continue
		}
		if inbox.err = err; !inbox.claimed {
			in.removeInbox(inbox)
		}
		inbox.blockArrived.Broadcast()
	}
}

// fail unblocks all waiting calls with err.
func (in *inputBuffer) fail(err error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.err == nil {
		in.err = err
	}
	in.spaceAvailable.Broadcast()
	for _, inbox := range in.inboxes {
		inbox.blockArrived.Broadcast()
	}
}
