package fnapi

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	fnpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/fnexecution_v1"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// logForwarder sends log records to the runner's logging service. It never blocks a bundle: if the queue is full,
// records are dropped and their number is logged.
type logForwarder struct {
	w       *worker
	queue   chan *fnpb.LogEntry // nil if the runner has no logging service
	closing chan struct{}
	closed  chan struct{}
	dropped atomic.Int64
}

const (
	logQueueSize = 1024
	logBatchSize = 100 // records per message
)

func newLogForwarder(w *worker) *logForwarder {
	l := &logForwarder{w: w, closing: make(chan struct{}), closed: make(chan struct{})}
	if w.opts.Logging == "" {
		close(l.closed)
		return l
	}
	l.queue = make(chan *fnpb.LogEntry, logQueueSize)
	go l.run()
	return l
}

// close flushes the queued records, if the stream is still open.
func (l *logForwarder) close() {
	close(l.closing)
	<-l.closed
}

func (l *logForwarder) run() {
	defer close(l.closed)
	// A worker's last records are often the most important, so the stream outlives the worker's context.
	ctx, cancel := context.WithCancel(context.WithoutCancel(l.w.ctx))
	defer cancel()
	stream, err := l.open(ctx)
	if err != nil {
		l.logLocally(slog.LevelWarn, "cannot connect to the runner's logging service", slog.Any("error", err))
		return
	}
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		for {
			if _, err := stream.Recv(); err != nil { // log control messages have no content
				return
			}
		}
	}()
	l.send(stream, closed)
	_ = stream.CloseSend()
	select {
	case <-closed:
	case <-time.After(logCloseTimeout):
	}
}

// logCloseTimeout is how long to wait for the runner to close the logging stream.
const logCloseTimeout = time.Second

func (l *logForwarder) open(ctx context.Context) (fnpb.BeamFnLogging_LoggingClient, error) {
	conn, err := l.w.connWithLock(l.w.opts.Logging)
	if err != nil {
		return nil, err
	}
	return fnpb.NewBeamFnLoggingClient(conn).Logging(ctx)
}

func (l *logForwarder) send(stream fnpb.BeamFnLogging_LoggingClient, streamClosed chan struct{}) {
	for {
		var first *fnpb.LogEntry
		select {
		case <-streamClosed:
			return
		case first = <-l.queue:
		case <-l.closing:
			if len(l.queue) == 0 {
				return
			}
			first = <-l.queue
		}
		list := []*fnpb.LogEntry{first}
		for len(l.queue) > 0 && len(list) < logBatchSize {
			list = append(list, <-l.queue)
		}
		if n := l.dropped.Swap(0); n > 0 {
			list = append(list, &fnpb.LogEntry{Severity: fnpb.LogEntry_Severity_WARN, Timestamp: timestamppb.New(l.w.opts.Now()),
				Message: strconv.FormatInt(n, 10) + " log records were dropped because the runner's logging service could not keep up"})
		}
		if stream.Send(&fnpb.LogEntry_List{LogEntries: list}) != nil {
			return
		}
	}
}

// logLocally writes to the log of this process.
func (l *logForwarder) logLocally(level slog.Level, message string, attrs ...slog.Attr) {
	if h := l.w.opts.Log; h != nil && h.Enabled(l.w.ctx, level) {
		r := slog.NewRecord(l.w.opts.Now(), level, message, 0)
		r.AddAttrs(attrs...)
		_ = h.Handle(l.w.ctx, r)
	}
}

// Logger returns a logger whose records the runner associates with the transform and the bundle.
func (b *Bundle) Logger(transform string) *slog.Logger {
	if b.worker.logs.queue == nil && b.worker.opts.Log != nil {
		return slog.New(b.worker.opts.Log).With("worker", b.worker.opts.ID, "bundle", b.id, "transform", transform)
	}
	return slog.New(&logHandler{forwarder: b.worker.logs, bundle: b.id, transform: transform})
}

// A logHandler converts slog records to Beam log entries.
type logHandler struct {
	forwarder         *logForwarder
	bundle, transform string
	attrs             []slog.Attr
	group             string
}

// Enabled implements [slog.Handler].
func (h *logHandler) Enabled(_ context.Context, level slog.Level) bool {
	return h.forwarder.queue != nil && level >= slog.LevelInfo
}

// WithAttrs implements [slog.Handler].
func (h *logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	c := *h
	c.attrs = slices.Clone(h.attrs)
	for _, a := range attrs {
		c.attrs = append(c.attrs, slog.Attr{Key: h.group + a.Key, Value: a.Value})
	}
	return &c
}

// WithGroup implements [slog.Handler].
func (h *logHandler) WithGroup(name string) slog.Handler {
	c := *h
	c.group += name + "."
	return &c
}

// Handle implements [slog.Handler].
func (h *logHandler) Handle(_ context.Context, r slog.Record) error {
	e := &fnpb.LogEntry{
		Severity: beamLogSeverity(r.Level), Timestamp: timestamppb.New(r.Time), Message: r.Message,
		InstructionId: h.bundle, TransformId: h.transform,
	}
	if r.PC != 0 {
		f, _ := runtime.CallersFrames([]uintptr{r.PC}).Next()
		e.LogLocation = fmt.Sprintf("%s:%d", f.File, f.Line)
	}
	data := map[string]*structpb.Value{}
	for _, a := range h.attrs {
		data[a.Key] = structpb.NewStringValue(a.Value.String())
	}
	r.Attrs(func(a slog.Attr) bool {
		data[h.group+a.Key] = structpb.NewStringValue(a.Value.String())
		return true
	})
	if len(data) > 0 {
		e.CustomData = &structpb.Struct{Fields: data}
	}

	// Flink prints only the message.
	for _, key := range slices.Sorted(maps.Keys(data)) {
		e.Message += fmt.Sprintf(" %s=%q", key, data[key].GetStringValue())
	}
	select {
	case h.forwarder.queue <- e:
	default:
		h.forwarder.dropped.Add(1)
	}
	return nil
}

func beamLogSeverity(l slog.Level) fnpb.LogEntry_Severity_Enum {
	switch {
	case l >= slog.LevelError:
		return fnpb.LogEntry_Severity_ERROR
	case l >= slog.LevelWarn:
		return fnpb.LogEntry_Severity_WARN
	case l >= slog.LevelInfo:
		return fnpb.LogEntry_Severity_INFO
	}
	return fnpb.LogEntry_Severity_DEBUG
}
