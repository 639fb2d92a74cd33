package fnapi

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	fnpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/fnexecution_v1"
)

// A Bundle is one attempt to process a bundle of input chosen by the runner. It succeeds or fails as a whole. The
// goroutine that runs [Processor.Process] owns the Bundle; other goroutines may call only methods documented as safe
// for that.
type Bundle struct {
	ctx        context.Context
	worker     *worker
	id         string
	desc       *Descriptor
	cacheToken []byte

	inbox              *bundleInbox
	openInputs         map[logicalStream]bool // inputs whose end has not arrived
	currentPort        *Port                  // the port of the current block, if it has elements
	currentTimerFamily *TimerFamily           // the timer family of the current block, if it has timers
	unreadBytes        []byte                 // the unread bytes of the current block
	blockOffset        int                    // offset in the current block of the first unread byte
	input              Input
	readPos            readPosition

	sentMessages       int   // output messages sent
	sentBytes          int64 // output bytes sent
	outputs            map[string]*Output
	timerOutputs       map[logicalStream]*timerOutput
	residuals          []*fnpb.DelayedBundleApplication
	pendingStateWrites sync.WaitGroup // unacknowledged state writes
	pendingStateReads  sync.WaitGroup // unanswered state reads
	stateWriteErr      atomic.Pointer[stateError]
	onEnd              []func(error)
	finalize           func() error
	finalizeDeadline   time.Time
	metrics            bundleMetrics
}

// A logicalStream is a logical data stream with its own is_last marker: the elements of a port, or a timer family.
type logicalStream struct{ transform, timerFamily string }

// An Input is an element or a fired timer. Its slices are valid until the bundle ends.
type Input struct {
	// Transform is the ID of the element's input port, or of the timer's transform.
	Transform string
	// Family is the family of the timer, or "" for an element.
	Family string
	// Time and Value are set for an element.
	Time  int64
	Value []byte
	// Timer is set for a timer that fired.
	Timer Timer
}

func newBundle(ctx context.Context, w *worker, id string, d *Descriptor, r *fnpb.ProcessBundleRequest) *Bundle {
	b := &Bundle{ctx: ctx, worker: w, id: id, desc: d,
		openInputs: map[logicalStream]bool{}, outputs: map[string]*Output{}, timerOutputs: map[logicalStream]*timerOutput{}}
	for _, t := range r.GetCacheTokens() {
		if t.GetUserState() != nil {
			b.cacheToken = t.GetToken()
		}
	}
	for id := range d.In {
		b.openInputs[logicalStream{transform: id}] = true
	}
	for _, f := range d.Timers {
		b.openInputs[logicalStream{f.Transform, f.Family}] = true
		b.timerOutputs[logicalStream{f.Transform, f.Family}] = &timerOutput{b: b, family: f}
	}
	for id, p := range d.Out {
		b.outputs[id] = &Output{b: b, port: p}
	}
	b.readPos.splittable = len(d.In) == 1 && len(d.Timers) == 0 // see "Splitting" in the package documentation
	b.metrics.init(b)
	return b
}

func (b *Bundle) open(embedded *fnpb.Elements) error {
	urls := b.desc.dataURLs()
	inbox, err := b.worker.input.claimInbox(b.id, urls)
	if err != nil {
		return err
	}
	b.inbox = inbox
	if err := b.worker.input.deliver("", embedded); err != nil {
		return err
	}
	for _, url := range urls {
		if _, err := b.worker.dataStreamFor(url); err != nil {
			return err
		}
	}
	return nil
}

// Context returns a context that is canceled when the worker stops.
func (b *Bundle) Context() context.Context { return b.ctx }

// ID returns the bundle's instruction ID.
func (b *Bundle) ID() string { return b.id }

// Descriptor returns the descriptor of the stage.
func (b *Bundle) Descriptor() *Descriptor { return b.desc }

// CacheToken returns the runner's cache token for user state. Two bundles of a stage have the same token if and only
// if no other worker has written the stage's user state between them. Without a token, nothing may be cached across
// bundles.
func (b *Bundle) CacheToken() (token []byte, ok bool) { return b.cacheToken, len(b.cacheToken) > 0 }

// Next waits for the next element or timer, and returns it. The result is valid until the next call. At the end of the
// bundle's input, Next returns io.EOF.
func (b *Bundle) Next() (*Input, error) {
	b.readPos.finishElement()
	for {
		for len(b.unreadBytes) > 0 {
			ok, err := b.readInput()
			if err != nil || ok {
				return &b.input, err
			}
		}
		if len(b.openInputs) == 0 {
			return nil, io.EOF
		}
		if err := b.nextBlock(); err != nil {
			return nil, err
		}
	}
}

func (b *Bundle) nextBlock() error {
	got, err := b.inbox.nextBlock()
	if err != nil {
		return err
	}
	from := logicalStream{got.transform, got.timerFamily}
	if !b.openInputs[from] {
		return fmt.Errorf("fnapi: the runner sent input for transform %q, timers %q of bundle %s, but that stream is unknown or already closed", got.transform, got.timerFamily, b.id)
	}
	if got.isLast {
		delete(b.openInputs, from)
	}
	b.unreadBytes, b.blockOffset, b.currentPort, b.currentTimerFamily = got.data, 0, nil, nil
	if got.timerFamily == "" {
		b.currentPort = b.desc.In[got.transform]
		return nil
	}
	b.currentTimerFamily = b.timerOutputs[from].family
	return nil
}

// readInput decodes the next element or timer from the current dataBlock. It returns false if the input must be
// skipped: a cleared timer, or an element that a split has moved out of the bundle.
func (b *Bundle) readInput() (bool, error) {
	if b.currentTimerFamily != nil {
		b.input = Input{Transform: b.currentTimerFamily.Transform, Family: b.currentTimerFamily.Family}
		n, err := readTimer(b.unreadBytes, b.currentTimerFamily.keyLen, &b.input.Timer)
		if err == nil && n == 0 {
			err = errTruncated
		}
		if err != nil {
			return false, &wireError{"a timer of " + b.currentTimerFamily.Transform, b.blockOffset, err}
		}
		b.skipInputBytes(n)
		return !b.input.Timer.Clear, nil
	}
	ms, n, err := readElementHeader(b.unreadBytes)
	if err != nil {
		return false, &wireError{"an element of " + b.currentPort.Transform, b.blockOffset, err}
	}
	k, err := b.currentPort.encodedLen(b.unreadBytes[n:])
	if err != nil {
		return false, &wireError{"an element of " + b.currentPort.Transform, b.blockOffset + n, err}
	}
	b.input = Input{Transform: b.currentPort.Transform, Time: ms, Value: b.unreadBytes[n : n+k : n+k]}
	b.skipInputBytes(n + k)
	if !b.readPos.advance() {
		return false, nil
	}
	b.metrics.countInputElement(b.currentPort)
	return true, nil
}

func (b *Bundle) skipInputBytes(n int) {
	b.unreadBytes, b.blockOffset = b.unreadBytes[n:], b.blockOffset+n
}

// Closed reports, without blocking, whether the runner has sent all elements of the bundle. Long-running element
// processing should poll it.
func (b *Bundle) Closed() bool {
	open := 0
	for s := range b.openInputs {
		if s.timerFamily == "" {
			open++
		}
	}
	return open == b.inbox.countBlocks(func(c *dataBlock) bool { return c.isLast && c.timerFamily == "" })
}

// OnEnd registers f to be called when the bundle ends, before the response is sent. The error is nil on success.
// After a failure, all cached state is invalid.
func (b *Bundle) OnEnd(f func(error)) { b.onEnd = append(b.onEnd, f) }

// OnFinalize registers f to be called once the runner has made the bundle's results durable. Runners without bundle
// finalization never call it. The callback expires at deadline.
func (b *Bundle) OnFinalize(deadline time.Time, f func() error) {
	b.finalizeDeadline, b.finalize = deadline, f
}

// A BundleApplication is residual work on an element, to be done by another bundle.
type BundleApplication struct {
	// Transform and Input identify the element's destination.
	Transform, Input string
	Time             int64
	Value            []byte
	Bounded          bool
	// Watermarks are lower bounds for the times of future elements, by output.
	Watermarks map[string]int64
	// After is the requested delay before resuming.
	After time.Duration
}

// Resume returns unfinished work to the runner as a residual.
func (b *Bundle) Resume(a *BundleApplication) { b.residuals = append(b.residuals, a.toDelayedProto()) }

// finish waits for pending state writes, then flushes and closes the outputs.
func (b *Bundle) finish() error {
	b.pendingStateWrites.Wait()
	if err := b.stateWriteErr.Load(); err != nil {
		return err
	}
	for _, t := range b.timerOutputs {
		if err := t.send(true); err != nil {
			return err
		}
	}
	for _, o := range b.outputs {
		if err := o.send(true); err != nil {
			return err
		}
	}
	return nil
}

func (b *Bundle) notifyEnded(err error) {
	b.pendingStateWrites.Wait() // so that no state write fails after the bundle has ended
	b.pendingStateReads.Wait()  // a failed bundle may have prefetched state, and the runner rejects requests of ended bundles
	for _, f := range b.onEnd {
		f(err)
	}
}
