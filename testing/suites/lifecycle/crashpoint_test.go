package lifecycle_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
)

// A crashPoint specifies when a process kills itself: when an event occurs for the nth time, or after a number of
// elements. A nil crashPoint never kills the process.
type crashPoint struct {
	mu   sync.Mutex
	left map[string]int // for each event, the occurrences remaining until the crash
}

// These are the events at which a process can kill itself.
const (
	atElement   = "element"
	atLater     = "later" // an element is read after a checkpoint has become durable
	atPrepare   = "prepare"
	atCommit    = "commit"    // the checkpoint is durable, but its output is not visible yet
	atCommitted = "committed" // the output is visible, but the commit is not recorded yet
)

// drawCrashPoint picks a random crash point for the ith process. Every second process survives until a checkpoint is
// durable.
func drawCrashPoint(i int) string {
	if i%2 == 0 {
		return fmt.Sprint("0 ", 1+rand.IntN(gateElements), " ", atLater)
	}
	at, n := atElement, 1+rand.IntN(2*gateElements)
	if rand.IntN(2) == 0 {
		at, n = []string{atPrepare, atCommit, atCommitted}[rand.IntN(3)], 1+rand.IntN(3)
	}
	return fmt.Sprint(2*gateElements+1+rand.IntN(gateElements), " ", n, " ", at)
}

// parseCrashPoint parses a result of drawCrashPoint. It returns nil for "".
func parseCrashPoint(s string) (*crashPoint, error) {
	if s == "" {
		return nil, nil
	}
	var at string
	var elements, n int
	if _, err := fmt.Sscan(s, &elements, &n, &at); err != nil {
		return nil, err
	}
	p := &crashPoint{left: map[string]int{atElement: elements}}
	p.left[at] = n
	return p, nil
}

// read records that an element was read.
func (p *crashPoint) read() {
	p.reach(atElement)
	if isDurable.Load() && !waitingForSpill.Load() {
		p.reach(atLater)
	}
}

// reach kills the process if it has reached its crash point.
func (p *crashPoint) reach(at string) {
	if p == nil {
		return
	}
	p.mu.Lock()
	p.left[at]--
	due := p.left[at] == 0
	p.mu.Unlock()
	if !due {
		return
	}
	self, err := os.FindProcess(os.Getpid())
	if err == nil {
		err = self.Kill()
	}
	if err != nil {
		panic(err)
	}
	select {} // block until the kill takes effect
}

// barrierGatedSource is a source for crash tests. It pauses after reading many elements without a barrier, which ensures that
// checkpoints are taken mid-input even on a fast machine.
type barrierGatedSource struct {
	source.Source[string]
	closed <-chan struct{} // the source emits no more elements once this channel is closed
}

const gateElements = 10_000

// sinceBarrier is the number of elements read since a sink's last Prepare call.
var sinceBarrier atomic.Int64

// isDurable means that there is a checkpoint to resume from.
var isDurable atomic.Bool

// Acknowledges implements [source.Acknowledging].
func (g barrierGatedSource) Acknowledges() bool { return true }

// Acknowledge implements [source.Acknowledging]. It is called after each checkpoint.
func (g barrierGatedSource) Acknowledge(context.Context, []source.Split) error {
	isDurable.Store(true)
	return nil
}

func (g barrierGatedSource) Open(ctx context.Context, s source.Split) (source.Reader[string], error) {
	r, err := g.Source.Open(ctx, s)
	return gatedReader{r, g.closed}, err
}

type gatedReader struct {
	source.Reader[string]
	closed <-chan struct{}
}

// TrySplit implements [source.Splitter].
func (r gatedReader) TrySplit(fraction float64) (source.Split, bool, error) {
	return r.Reader.(source.Splitter).TrySplit(fraction)
}

func (r gatedReader) Read(ctx context.Context, limit int, emit func(*string, model.Timestamp)) (source.Status, error) {
	if os.Getenv(crashPipeline) != "" && sinceBarrier.Load() >= gateElements {
		return source.Status{ResumeAfter: time.Millisecond}, nil
	}
	select {
	case <-r.closed:
		return source.Status{ResumeAfter: time.Millisecond}, nil
	default:
	}
	return r.Reader.Read(ctx, limit, func(v *string, t model.Timestamp) {
		sinceBarrier.Add(1)
		emit(v, t)
	})
}

// crashInjectingSink is a sink that kills the process at the configured crash point.
type crashInjectingSink struct {
	sink.Sink[string]
	point *crashPoint
}

func (k crashInjectingSink) Open(ctx context.Context, s sink.Shard) (sink.Writer[string], error) {
	w, err := k.Sink.Open(ctx, s)
	return killingWriter{w, k.point}, err
}

func (k crashInjectingSink) Commit(ctx context.Context, prepared []sink.Committable) error {
	k.point.reach(atCommit)
	err := k.Sink.Commit(ctx, prepared)
	k.point.reach(atCommitted)
	return err
}

func (k crashInjectingSink) Sweep(ctx context.Context, owner string) (int, error) {
	return k.Sink.(sink.Sweeper).Sweep(ctx, owner)
}

type killingWriter struct {
	sink.Writer[string]
	point *crashPoint
}

func (w killingWriter) Prepare(ctx context.Context) ([]byte, error) {
	sinceBarrier.Store(0)
	w.point.reach(atPrepare)
	return w.Writer.Prepare(ctx)
}
