package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// A SinkSpec is the FusedSpec of a sink. Its tasks prepare data, and the runner commits it.
type SinkSpec interface {
	FusedSpec
	Commit(ctx context.Context, prepared []sink.Committable) error
	Abort(ctx context.Context, prepared []sink.Committable) error
}

// WriteSpec is the SinkSpec of a [sink.Sink]. Each task is a shard.
type WriteSpec[T any] struct {
	Sink sink.Sink[T]
	// Shards is how many tasks get elements; 0 is all of them.
	Shards int
}

// Spread returns the spec of an exchange that hands the sink's elements to tasks of its own. It
// is nil if there is one already. Tasks is how many of them get elements; 0 is all.
func (s *WriteSpec[T]) Spread(tasks int) any {
	if s.Shards > 0 {
		return nil
	}
	return &ReshuffleSpec[T]{Tasks: tasks, Ordered: takesUpserts(s.Sink), Turn: spreadTurn}
}

// spreadTurn is large, since engines have a cost for each batch.
const spreadTurn = 1024

// Target names what no other sink may write to, or is "". See [sink.Exclusive].
func (s *WriteSpec[T]) Target() string {
	if e, ok := any(s.Sink).(sink.Exclusive); ok {
		return e.Target()
	}
	return ""
}

// Commit implements [SinkSpec].
func (s *WriteSpec[T]) Commit(ctx context.Context, prepared []sink.Committable) error {
	return s.Sink.Commit(ctx, prepared)
}

// Abort implements [SinkSpec].
func (s *WriteSpec[T]) Abort(ctx context.Context, prepared []sink.Committable) error {
	return s.Sink.Abort(ctx, prepared)
}

// Sweep removes what earlier attempts of owner have left, if the sink can find it. It
// returns how many things it removed.
func (s *WriteSpec[T]) Sweep(ctx context.Context, owner string) (int, error) {
	if sweeper, ok := any(s.Sink).(sink.Sweeper); ok {
		return sweeper.Sweep(ctx, owner)
	}
	return 0, nil
}

// Fuse implements [FusedSpec].
func (s *WriteSpec[T]) Fuse(op *Op, _ [][]any) any {
	w := &writer[T]{op: op, sink: s.Sink, ctx: op.Context(), out: &shardWriter{op: op, shard: op.number()}}
	if s.Shards > 0 {
		w.out.shard.Of = min(w.out.shard.Of, s.Shards)
	}
	w.out.register()
	op.OnBegin(w.begin)
	windowing, write := op.Node.Inputs[0].Windowing, Emit[T](w.write)
	if keyed, ok := any(s.Sink).(sink.Keyed[T]); ok && windowing.TakenBack != nil && takesUpserts(s.Sink) {
		write, w.upserts = upserts(op, keyed.AppendKey, write), true
	}
	return Explode(op, windowing, write)
}

func takesUpserts(s any) bool {
	c, ok := s.(sink.Changing)
	if !ok {
		return false
	}
	takes, _ := c.Changelog()
	return takes == sink.Upserts
}

type writer[T any] struct {
	op   *Op
	sink sink.Sink[T]
	out  *shardWriter
	to   sink.Writer[T]
	ctx  context.Context
	// upserts says that elements reach write through the function of that name, and so one by one.
	upserts bool
}

// A shardWriter is the part of a writer that does not depend on the type of elements.
type shardWriter struct {
	op    *Op
	shard sink.Shard
	to    interface {
		Prepare(context.Context) ([]byte, error)
		Close() error
	}
}

// register is not inlined, since Go would compile its method values for each type of elements.
//
//go:noinline
func (w *shardWriter) register() {
	w.op.OnPrepare(w.shard, w.prepare)
	w.op.OnClose(w.close)
}

// number returns the shard of the op. It is numbered among all tasks, of all stages, that
// run its node.
func (o *Op) number() sink.Shard {
	index, of := o.Instance()
	c := o.task.cfg.Stage.Copies[o.Node]
	cfg := &o.task.cfg
	shard := sink.Shard{Index: c.Index*of + index, Of: c.Of * of, Owner: cfg.Owner}
	if cfg.Resumed != nil && cfg.Resumed(o.Node) {
		shard.Resumed, shard.FirstPrepare = true, cfg.FirstPrepare
	}
	return shard
}

// begin opens the writer before the first element. So a place that cannot be written to is
// found before the work is done, and an empty result is written, too.
func (w *writer[T]) begin() error {
	shard := w.out.shard
	if shard.Index >= shard.Of {
		return nil
	}
	to, err := w.sink.Open(w.op.Context(), shard)
	if err == nil && to == nil {
		err = errors.New("the sink returned neither a writer nor an error")
	}
	if err != nil {
		return fmt.Errorf("%s: %s: opening shard %d of %d: %w", w.op.Node.Site, w.op.Node.Name, shard.Index, shard.Of, err)
	}
	w.to, w.out.to = to, to
	if all, ok := to.(sink.AllWriter[T]); ok && !w.upserts {
		w.op.writeRuns(func(values any, m *sink.Metas) error {
			n := len(m.Times)
			return all.WriteAll(w.ctx, values.([]T)[:n:n], m)
		})
	}
	return nil
}

func (w *writer[T]) write(m *model.Meta, v *T) {
	if w.op.Failed() {
		return
	}
	w.op.Enter(m, v)
	if err := w.to.Write(w.ctx, v, m); err != nil {
		w.op.Fail(m, *v, err)
		return
	}
	w.op.Counts.Written++
}

func (w *shardWriter) prepare() ([]byte, error) {
	if w.to == nil {
		return nil, nil
	}
	data, err := w.to.Prepare(w.op.Context())
	if err != nil {
		return nil, fmt.Errorf("%s: %s: preparing shard %d of %d: %w", w.op.Node.Site, w.op.Node.Name, w.shard.Index, w.shard.Of, err)
	}
	return data, nil
}

func (w *shardWriter) close() error {
	if w.to == nil {
		return nil
	}
	to := w.to
	w.to = nil
	if err := to.Close(); err != nil {
		return fmt.Errorf("%s: %s: closing shard %d of %d: %w", w.op.Node.Site, w.op.Node.Name, w.shard.Index, w.shard.Of, err)
	}
	return nil
}

// Begin calls what operators have registered with [Op.OnBegin]. The runner calls it before
// the first step.
func (t *Task) Begin() error {
	for _, op := range t.ops {
		if op.begin == nil {
			continue
		}
		if err := t.guard(op, op.begin); err != nil {
			t.err = err
			return err
		}
	}
	return nil
}

// A Prepared is what a sink of a task can commit.
type Prepared struct {
	Node *model.Node
	sink.Committable
}

// Prepare makes durable what the task's sinks were given. It returns what they can commit.
func (t *Task) Prepare() (prepared []Prepared, err error) {
	for _, op := range t.ops {
		if op.prepare == nil {
			continue
		}
		var data []byte
		err = t.guard(op, func() (err error) {
			data, err = op.prepare()
			return err
		})
		if err != nil {
			return prepared, err
		}
		if data != nil {
			prepared = append(prepared, Prepared{op.Node, sink.Committable{Shard: op.shard, Data: data}})
		}
	}
	return prepared, nil
}

// Counts calls visit with the counts so far of sources, groupings and sinks, and of all
// nodes that got elements without a window. A node with a sender and a receiver counts such
// elements at the sender, and all else at the receiver.
func (t *Task) Counts(visit func(*model.Node, Counts)) {
	for _, op := range t.ops {
		if op.Counts.Windowless > 0 {
			visit(op.Node, op.Counts)
			continue
		}
		if op.sends {
			continue
		}
		if op.Node.Class != model.Fused || op.prepare != nil {
			visit(op.Node, op.Counts)
		}
	}
}
