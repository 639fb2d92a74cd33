package sinkwriter

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// WriteSpec is the SinkSpec of a [sink.Sink]. Each task is a shard.
type WriteSpec struct {
	// Shards is the number of tasks that receive elements; 0 means all.
	Shards int

	sink      untypedSink
	fuse      func(out *shardWriter) any
	reshuffle func() *engine.ReshuffleSpec
	appendKey func(dst []byte, v any) []byte // must be called only if the sink is a [sink.Keyed]
	// substitute is nil except after Redirect.
	substitute Substitute
}

// An untypedSink is the part of a [sink.Sink] that does not depend on the type of elements.
type untypedSink interface {
	Commit(ctx context.Context, prepared []sink.Committable) error
	Abort(ctx context.Context, prepared []sink.Committable) error
}

// NewWriteSpec returns the spec of s.
//
//go:noinline
func NewWriteSpec[T any](s sink.Sink[T]) *WriteSpec {
	return &WriteSpec{
		sink:      s,
		fuse:      func(out *shardWriter) any { return newSinkEmit(s, out) },
		reshuffle: func() *engine.ReshuffleSpec { return engine.NewReshuffleSpec[T]() },
		appendKey: func(dst []byte, v any) []byte { return s.(sink.Keyed[T]).AppendKey(dst, v.(*T)) },
	}
}

// UpsertKey returns the function that appends the key of an element, or nil if the sink does not take upserts.
func (s *WriteSpec) UpsertKey() func(dst []byte, v any) []byte {
	if !acceptsUpserts(s.sink) {
		return nil
	}
	return s.appendKey
}

// TakesUpserts reports whether an element replaces the previous one with the same key.
func (s *WriteSpec) TakesUpserts() bool { return acceptsUpserts(s.sink) }

// Spread returns the spec of a reshuffle that moves the sink into its own stage, or nil if the sink is already in its
// own stage. The tasks argument is the number of sink tasks that receive elements; 0 means all.
func (s *WriteSpec) Spread(tasks int) any {
	if s.Shards > 0 {
		return nil
	}
	spread := s.reshuffle()
	spread.Tasks, spread.Ordered, spread.Turn = tasks, acceptsUpserts(s.sink), sinkRecordsPerTask
	return spread
}

// sinkRecordsPerTask is the number of consecutive records that the round-robin reshuffle before a sink sends to each
// task. It is large because portable runners have a high per-batch cost.
const sinkRecordsPerTask = 1024

// Target returns the destination that no other sink may write to, or "". See [sink.Exclusive].
func (s *WriteSpec) Target() string {
	if e, ok := s.sink.(sink.Exclusive); ok {
		return e.Target()
	}
	return ""
}

// Commit implements [engine.SinkSpec].
func (s *WriteSpec) Commit(ctx context.Context, prepared []sink.Committable) error {
	return s.sink.Commit(ctx, prepared)
}

// Abort implements [engine.SinkSpec].
func (s *WriteSpec) Abort(ctx context.Context, prepared []sink.Committable) error {
	return s.sink.Abort(ctx, prepared)
}

// Sweep removes the uncommitted output of earlier writers with the given [sink.Shard.Owner], and returns the number of
// items removed. It does nothing unless the sink is a [sink.Sweeper].
func (s *WriteSpec) Sweep(ctx context.Context, owner string) (int, error) {
	if sweeper, ok := s.sink.(sink.Sweeper); ok {
		return sweeper.Sweep(ctx, owner)
	}
	return 0, nil
}

// Fuse implements [engine.FusedSpec]. It returns the Emit that writes elements to the task's shard.
func (s *WriteSpec) Fuse(op *engine.Op, _ [][]any) any {
	out := &shardWriter{op: op, shard: op.SinkShard(), substitute: s.substitute}
	if s.Shards > 0 {
		out.shard.Of = min(out.shard.Of, s.Shards)
	}
	out.upserts = op.Node.Inputs[0].Windowing.TakenBack != nil && acceptsUpserts(s.sink)
	out.net = newNetWriter(out, s, op.Node.Inputs[0].Type)
	op.OnPrepare(out.shard, out.prepare)
	op.OnClose(out.close)
	op.OnBegin(out.begin)
	return s.fuse(out)
}

// newSinkEmit returns the Emit that writes to out's shard of s.
//
//go:noinline
func newSinkEmit[T any](s sink.Sink[T], out *shardWriter) engine.Emit[T] {
	op, ctx := out.op, out.op.Context()
	keyed, hasKeys := s.(sink.Keyed[T])
	oneByOne := hasKeys && out.upserts
	var to sink.Writer[T]
	out.open = func() (_ untypedWriter, err error) {
		if to, err = s.Open(ctx, out.shard); err != nil {
			return nil, err
		}
		if all, ok := to.(sink.AllWriter[T]); ok && !oneByOne && out.net == nil {
			op.EnableBatchWrites(func(values any, m *sink.Metas) error {
				n := len(m.Times)
				return all.WriteAll(ctx, values.([]T)[:n:n], m)
			})
		}
		return to, nil
	}
	write := engine.Emit[T](func(m *model.Meta, v *T) {
		if op.Failed() {
			return
		}
		op.Enter(m, v)
		if err := to.Write(ctx, v, m); err != nil {
			if !engine.QuarantineIfRejected(op, m, v, err) {
				op.Fail(m, *v, err)
			}
			return
		}
		op.Counts.Written++
	})
	if out.substitute != nil {
		write = engine.Tee[T](out.redirect())
	}
	switch {
	case out.net != nil:
		toSink := write
		out.net.write = func(m *model.Meta, v any) { toSink(m, v.(*T)) }
		write = func(m *model.Meta, v *T) { out.net.add(m, v) }
	case oneByOne:
		write = convertToUpserts(op, keyed.AppendKey, write)
	}
	return engine.ExplodeWindows(op, op.Node.Inputs[0].Windowing, write)
}

func acceptsUpserts(s any) bool {
	c, ok := s.(sink.Changing)
	if !ok {
		return false
	}
	mode, _ := c.Changelog()
	return mode == sink.Upserts
}

// A shardWriter opens, pre-commits and closes the writer of one sink shard. It does not depend on the type of elements.
type shardWriter struct {
	op      *engine.Op
	shard   sink.Shard
	upserts bool // the sink takes upserts, and its input has retractions
	open    func() (untypedWriter, error)
	writer  untypedWriter
	net     *netWriter // nil unless the sink receives only net changes
	// configErr is a mistake that was found while the task was built. It is reported when the task begins.
	configErr  error
	substitute Substitute // nil except in a test
}

// An untypedWriter is the part of a [sink.Writer] that does not depend on the type of elements.
type untypedWriter interface {
	Prepare(context.Context) ([]byte, error)
	Close() error
}

// begin opens the writer before the first element arrives. An unwritable destination therefore fails the job early, and
// the sink produces output even if it receives no elements.
func (w *shardWriter) begin() error {
	if w.configErr != nil {
		return fmt.Errorf("%s: %s: %w", w.op.Node.Site, w.op.Node.Name, w.configErr)
	}
	if w.shard.Index >= w.shard.Of {
		return nil
	}
	to, err := w.open()
	if err == nil && to == nil {
		err = errors.New("the sink returned neither a writer nor an error")
	}
	if err != nil {
		return Errorf(w.op.Node, "opening shard %d of %d: %w", w.shard.Index, w.shard.Of, err)
	}
	w.writer = to
	if buffer, ok := to.(engine.SinkBuffer); ok {
		w.op.CountSinkBuffer(buffer)
	}
	return nil
}

func (w *shardWriter) prepare() ([]byte, error) {
	if w.writer == nil {
		return nil, nil
	}
	if w.net != nil {
		if err := w.net.flush(); err != nil {
			return nil, err
		}
	}

	if to, ok := w.writer.(interface{ SetWatermark(model.Timestamp) }); ok {
		to.SetWatermark(w.op.SentWatermark())
	}
	data, err := w.writer.Prepare(w.op.Context())
	if err != nil {
		return nil, Errorf(w.op.Node, "preparing shard %d of %d: %w", w.shard.Index, w.shard.Of, err)
	}
	return data, nil
}

func (w *shardWriter) close() error {
	if w.writer == nil {
		return nil
	}
	to := w.writer
	w.writer = nil
	err := to.Close()
	if w.net != nil {
		err = errors.Join(err, w.net.buffer.Close())
	}
	if err != nil {
		return Errorf(w.op.Node, "closing shard %d of %d: %w", w.shard.Index, w.shard.Of, err)
	}
	return nil
}

// Repeats returns the reason why the sink's commits are not idempotent, or "" if they are.
func (s *WriteSpec) Repeats() string {
	if r, ok := s.sink.(sink.Repeating); ok {
		return r.Repeats()
	}
	return ""
}

// Writes returns the underlying sink, for checking optional interfaces.
func (s *WriteSpec) Writes() any { return s.sink }

// Immediate reports whether the sink writes without waiting for a commit when the job has no state directory.
func (s *WriteSpec) Immediate() bool {
	i, ok := s.sink.(sink.Immediate)
	return ok && i.Immediate()
}

// NetsChangelog reports whether the sink may discard all but the last change of each key in a commit.
func (s *WriteSpec) NetsChangelog() bool {
	net, ok := s.sink.(interface{ WritesNetChanges() bool })
	return ok && net.WritesNetChanges()
}
