package fnapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	fnpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/fnexecution_v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// A Handler compiles the stages that a runner sends.
type Handler interface {
	// Compile prepares a stage. It is called once per descriptor. Some runners send one descriptor per task, and
	// others one for all tasks of a worker.
	Compile(d *Descriptor) (Processor, error)
}

// A Processor processes the bundles of one stage, possibly concurrently.
type Processor interface {
	// Process processes a bundle to the end of its input. After an error or a panic, the runner retries the bundle
	// from the previous state.
	Process(b *Bundle) error
	// Close is called when the worker ends, after all its bundles.
	Close() error
}

// Options are the settings of a worker.
type Options struct {
	// ID is the worker ID assigned by the runner.
	ID string
	// Control, Logging and Status are the runner's endpoints. Logging and Status are "" if the runner lacks the
	// service.
	Control, Logging, Status string
	Handler                  Handler
	Security                 Security
	// Dial opens connections; nil means TCP.
	Dial Dialer
	// Log receives the records that cannot be sent to the runner; nil drops them.
	Log slog.Handler
	// OnStart, if set, receives a handler that sends records to the runner's log while the worker runs.
	OnStart func(slog.Handler)
	// InputLimit limits the bytes of buffered input; 0 means 64 MiB.
	InputLimit int
	// Now returns the time; nil uses the machine's clock.
	Now func() time.Time
	// runnerHost is the host of the runner process that requested this worker. If it is not "", it replaces localhost in the
	// runner's endpoints.
	runnerHost string
}

const defaultInputLimit = 64 << 20

// A worker is one SDK harness, identified by its worker ID. It stops when its control stream ends.
type worker struct {
	opts       Options
	ctx        context.Context // context of all gRPC calls, with the worker ID in its metadata
	cancel     context.CancelCauseFunc
	goroutines sync.WaitGroup // all goroutines except the one that calls Run
	input      *inputBuffer
	metrics    metricIDs
	logs       *logForwarder
	control    *controlStream

	mu           sync.Mutex
	conns        map[string]*grpc.ClientConn
	dataStreams  map[string]*dataStream
	stateStreams map[string]*stateStream
	stages       map[string]*stage
	bundles      map[string]*Bundle
	// finalizers holds the pending finalization callbacks, by bundle ID.
	finalizers map[string]bundleFinalizer
}

// Run runs one worker until ctx is done or the runner stops it; neither is an error. All of the worker's goroutines
// have exited when Run returns.
func Run(ctx context.Context, o Options) error {
	if o.InputLimit == 0 {
		o.InputLimit = defaultInputLimit
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	ctx, cancel := withoutDeadline(withWorkerID(ctx, o.ID))
	w := &worker{opts: o, ctx: ctx, cancel: cancel, input: newInputBuffer(o.InputLimit),
		conns: map[string]*grpc.ClientConn{}, dataStreams: map[string]*dataStream{}, stateStreams: map[string]*stateStream{},
		stages: map[string]*stage{}, bundles: map[string]*Bundle{}, finalizers: map[string]bundleFinalizer{}}
	w.logs = newLogForwarder(w)
	if o.OnStart != nil {
		o.OnStart(&logHandler{forwarder: w.logs})
	}
	err := w.serve()
	w.fail(io.EOF) // abandon work in progress
	w.goroutines.Wait()
	w.logs.close()
	return errors.Join(err, w.close())
}

// withoutDeadline returns a context that ends with parent, but has no deadline. gRPC would send the deadline to the
// runner, and Prism panics if it expires there.
func withoutDeadline(parent context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(parent))
	stop := context.AfterFunc(parent, func() { cancel(context.Cause(parent)) })
	return ctx, func(cause error) {
		stop()
		cancel(cause)
	}
}

// withWorkerID returns a context that adds the worker ID to the metadata of outgoing gRPC calls.
func withWorkerID(ctx context.Context, id string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, "worker_id", id)
}

// errStopped is returned by calls in a worker that has been stopped.
var errStopped = errors.New("fnapi: the runner has stopped this worker")

func (w *worker) serve() error {
	conn, err := w.connWithLock(w.opts.Control)
	if err != nil {
		return err
	}
	stream, err := fnpb.NewBeamFnControlClient(conn).Control(w.ctx)
	if err != nil {
		return fmt.Errorf("fnapi: worker %s cannot reach the runner at %s: %w", w.opts.ID, w.opts.Control, err)
	}
	w.control = &controlStream{stream: stream, client: fnpb.NewBeamFnControlClient(conn)}
	w.serveStatus()
	for {
		request, err := stream.Recv()
		if err == nil {
			w.dispatch(request)
			continue
		}
		if cause := context.Cause(w.ctx); cause != nil {
			return ignoreError(cause, context.Canceled)
		}
		if errors.Is(err, io.EOF) || status.Code(err) == codes.Canceled {
			return nil
		}
		return fmt.Errorf("fnapi: worker %s lost its connection to the runner at %s: %w", w.opts.ID, w.opts.Control, err)
	}
}

// ignoreError returns nil if err matches ignored, and err otherwise.
func ignoreError(err, ignored error) error {
	if errors.Is(err, ignored) {
		return nil
	}
	return err
}

// fail stops the worker with err, unless it has already stopped.
func (w *worker) fail(err error) {
	w.cancel(err)
	w.input.fail(errStopped)
}

// conn returns the connection to url. The caller holds w.mu.
func (w *worker) conn(url string) (*grpc.ClientConn, error) {
	if c := w.conns[url]; c != nil {
		return c, nil
	}
	c, err := w.opts.Security.Dial(w.opts.resolveEndpoint(url), w.opts.Dial)
	if err != nil {
		return nil, fmt.Errorf("fnapi: connecting to %q: %w", url, err)
	}
	w.conns[url] = c
	return c, nil
}

func (w *worker) connWithLock(url string) (*grpc.ClientConn, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.conn(url)
}

func (w *worker) close() error {
	var errs []error
	for _, s := range w.stages {
		if s.processor != nil {
			errs = append(errs, s.processor.Close())
		}
	}
	for _, c := range w.conns {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}
