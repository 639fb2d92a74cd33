package engine

import (
	"context"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// An Interceptor sees every element between two transforms. It is for tests, and disables element batches. Tasks call its
// methods concurrently while they are built.
type Interceptor interface {
	// WrapInput returns the Emit to call in place of emit, which takes the input of a fused transform or of an exchange.
	WrapInput(op *Op, port int, emit any) any
	// WatchOutput returns the function that sees an output's elements before their consumers do, or nil.
	WatchOutput(op *Op, port int) func(m *model.Meta, v any)
}

// A SideInputWatcher is an [Interceptor] that also sees the values of side inputs. The engine never modifies those that it
// passes here.
type SideInputWatcher interface {
	WatchSideInput(op *Op, value any)
}

// SideInputWatcher returns the job's interceptor if it is such a watcher, and otherwise nil.
func (o *Op) SideInputWatcher() SideInputWatcher {
	w, _ := o.task.interceptor().(SideInputWatcher)
	return w
}

type interceptorKey struct{}

// WithInterceptor returns the context for a job that uses i.
func WithInterceptor(ctx context.Context, i Interceptor) context.Context {
	return context.WithValue(ctx, interceptorKey{}, i)
}

func (t *Task) interceptor() (i Interceptor) {
	if t.cfg.Context != nil {
		i, _ = t.cfg.Context.Value(interceptorKey{}).(Interceptor)
	}
	return i
}

func (o *Op) interceptInput(port int, emit any) any {
	if i := o.task.interceptor(); i != nil {
		return i.WrapInput(o, port, emit)
	}
	return emit
}

func (o *Op) interceptOutput(port int, emits []any) []any {
	i := o.task.interceptor()
	if i == nil {
		return emits
	}
	o.consumers = append(o.consumers, &Op{task: o.task, Node: o.Node}) // a consumer that accepts no batches
	if watch := i.WatchOutput(o, port); watch != nil {
		return append([]any{Probe(watch)}, emits...)
	}
	return emits
}

// RunFused runs the fused transform n outside a job. The function feed passes elements to it, and watch sees its output.
// Elements are passed as pointers.
func RunFused(ctx context.Context, n *model.Node, feed func(emit func(*model.Meta, any)), watch func(port int, v any)) error {
	t := &Task{cfg: Config{Context: ctx, Stage: &plan.Stage{Head: n}, Of: 1, KeyGroups: 1}, lateThreshold: model.MinTimestamp}
	op := t.op(n)
	outs := make([][]any, len(n.Outputs))
	for port := range outs {
		outs[port] = []any{Probe(func(_ *model.Meta, v any) { watch(port, v) })}
	}
	defer t.Close()
	return t.callWithRecover(op, func() error {
		emit := UntypedEmit(n.Spec.(FusedSpec).Fuse(op, outs))
		if err := t.Begin(); err != nil {
			return err
		}
		feed(emit)
		return t.err
	})
}
