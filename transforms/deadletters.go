package transforms

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/transforms/failure"
	"github.com/millrace/millrace/model"
)

// A DeadLetter is an element for which a function failed at every attempt.
type DeadLetter[T any] struct {
	Element T
	// Cause is the text of the last error, possibly several lines. For a panic it begins with "panic: ", and for
	// [Async] it includes the attempt number.
	Cause    string
	Attempts int
}

// DeadLetters collects the elements for which a function fails, so that the job continues without them. [TryMap],
// [Async] and [AsyncBatches] accept it, as do message.Read for invalid messages and message.Write for the elements that
// a sink rejects. Pass its To as an option, and then read its Collection:
//
//	var bad transforms.DeadLetters[string]
//	orders := transforms.TryMap(lines, parse, bad.To())
//	transforms.Write(bad.Collection(), quarantine)
//
// T is the transform's input type. An element becomes a dead letter, with its timestamp and window, if the last attempt
// to process it fails or panics. No dead letter is produced for an error marked with [NoDeadLetter], or for an error
// that occurs after the job is cancelled. Attempt counts are not checkpointed, so the count restarts at zero for an
// element that is replayed.
//
// Several transforms can share a DeadLetters if their inputs have the same type and windows, as two sources of
// messages do. Build all of them before calling Collection.
//
// In reports and checkpoints, the option changes the transform's default name (see [model.Name]) to
// TryMapWithDeadLetters, AsyncWithDeadLetters or AsyncBatchesWithDeadLetters.
//
// A [DoFn] does not accept DeadLetters, because output emitted before a failure cannot be undone.
type DeadLetters[T any] struct {
	output deadLetterOutput
	merged model.PCollection[DeadLetter[T]] // the result of Collection
}

// To returns the option that sends dead letters to l. [TryMap] then makes one attempt per element; [Async] and
// [AsyncBatches] use the Attempts of their [Calls].
func (l *DeadLetters[T]) To() model.Option {
	return model.Requesting(deadLetterRequest{to: &l.output, element: reflect.TypeFor[T](), attempts: 1})
}

// AfterAttempts is like [DeadLetters.To], but makes [TryMap] call its function up to n times for each element. There is
// no backoff between attempts; if a delay is needed, the function itself must wait.
func (l *DeadLetters[T]) AfterAttempts(n int) model.Option {
	return model.Requesting(deadLetterRequest{to: &l.output, element: reflect.TypeFor[T](), attempts: n})
}

// Collection returns the dead letters of all transforms that were given l. Call it after they have been built.
func (l *DeadLetters[T]) Collection() model.PCollection[DeadLetter[T]] {
	if l.output.last == nil {
		panic("millrace: DeadLetters is not attached to a transform; pass its To() as an option before calling Collection")
	}
	if !l.output.collected {
		var all []model.PCollection[DeadLetter[T]]
		for s := l.output.last; s != nil; s = s.previous {
			all = append(all, model.OutputOf[DeadLetter[T]](s.pipeline, s.node, 1))
		}
		if l.output.collected, l.merged = true, all[0]; len(all) > 1 {
			slices.Reverse(all)
			l.merged = Flatten(all...)
		}
	}
	return l.merged
}

// A deadLetterOutput lists the transforms that a DeadLetters is attached to. The list is linked so that DeadLetters is
// comparable.
type deadLetterOutput struct {
	last      *deadLetterSender
	collected bool // Collection was called, so the letters of a further transform would be lost
}

// A deadLetterSender is a transform with dead letters. Its node is nil after a construction error.
type deadLetterSender struct {
	pipeline *model.Pipeline
	node     *model.Node
	previous *deadLetterSender
}

// A deadLetterRequest holds the settings of a DeadLetters option in non-generic form.
type deadLetterRequest struct {
	to       *deadLetterOutput
	element  reflect.Type
	attempts int
}

// Refuse returns the construction error for a transform that does not accept DeadLetters. It implements
// [model.Request].
func (r deadLetterRequest) Refuse(p *model.Pipeline) error {
	r.attach(p, nil)
	return errors.New("this transform does not accept transforms.DeadLetters; pass the option to TryMap, Async, AsyncBatches or message.Write")
}

// attach binds the DeadLetters to transform n.
func (r deadLetterRequest) attach(p *model.Pipeline, n *model.Node) {
	r.to.last = &deadLetterSender{p, n, r.to.last}
}

// addWithDeadLetters adds the transform defined by d. If the user passed a DeadLetters option, it attaches the
// transform's second output to that DeadLetters.
func addWithDeadLetters(p *model.Pipeline, d model.Definition, element reflect.Type, requests []deadLetterRequest) *model.Node {
	if len(requests) > 1 {
		d.Err = errors.Join(d.Err, errors.New("more than one DeadLetters option; pass only one"))
	}
	for _, r := range requests {
		switch {
		case r.to.collected:
			d.Err = errors.Join(d.Err, errors.New("the Collection of the DeadLetters was already taken, and would lack this transform's dead letters; call Collection after building all transforms that share the DeadLetters, or declare another one"))
		case r.element != element:
			d.Err = errors.Join(d.Err, fmt.Errorf("the DeadLetters has element type %v, but the input has %v; declare a transforms.DeadLetters[%[2]v]", r.element, element))
		case r.to.last != nil && r.to.last.node != nil:
			other := r.to.last
			if requireSameWindows(model.OutputOf[struct{}](other.pipeline, other.node, 1), d.Inputs[0]) != nil {
				d.Err = errors.Join(d.Err, fmt.Errorf("the DeadLetters is shared with the transform at %v, whose input has different windows; declare another DeadLetters for this transform", other.node.Site))
			}
		}
	}
	n := p.Add(d)
	for _, r := range requests {
		r.attach(p, n)
	}
	return n
}

// tryMapDeadLetters implements [TryMap] with a DeadLetters.
func tryMapDeadLetters[T, U any](c model.PCollection[T], requests []deadLetterRequest, fn func(context.Context, T) (U, error), opts []model.Option) model.PCollection[U] {
	attempts := requests[0].attempts
	err := checkFunctionNotNil(fn == nil)
	if attempts < 1 {
		err = errors.Join(err, fmt.Errorf("the number of attempts is %d; it must be at least 1", attempts))
	}
	p := c.Pipeline()
	n := addWithDeadLetters(p, model.Definition{
		Kind:    "TryMapWithDeadLetters", // checkpoints store this name, so it must not change
		Label:   "TryMap",
		Class:   model.Fused,
		Spec:    deadLetterSpec[T, U]{attempts, fn},
		Inputs:  inputList(c),
		Outputs: []reflect.Type{reflect.TypeFor[U](), reflect.TypeFor[DeadLetter[T]]()},
		Err:     err,
		Appends: true,
		Instead: "if the function is deterministic, pass the option model.WithRetractions(); otherwise insert transforms.Changes",
		Options: withRecordedFunction(fn, opts),
	}, reflect.TypeFor[T](), requests)
	return model.OutputOf[U](p, n, 0)
}

// NoDeadLetter marks an error that is not caused by the element, such as a service outage. If the last attempt
// returns it, the job fails even if the transform has a [DeadLetters]. It returns nil if err is nil.
func NoDeadLetter(err error) error {
	if err == nil {
		return nil
	}
	return failure.NoDeadLetter(err)
}

// Permanent marks an error as not retryable, such as one for a nonexistent address. [Async], [AsyncBatches] and
// [TryMap] with [DeadLetters.AfterAttempts] make no further attempt, and a job that fails with it is not restarted.
// It returns nil if err is nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return failure.Permanent(err)
}

// deadLetterSpec is the FusedSpec of a TryMap with dead letters.
type deadLetterSpec[T, U any] struct {
	attempts int
	fn       func(context.Context, T) (U, error)
}

// Fuse returns a task's function that maps each element or emits it as a dead letter. It implements engine.FusedSpec.
func (d deadLetterSpec[T, U]) Fuse(op *engine.Op, outs [][]any) any {
	next, dead := engine.CollectOutput(op, engine.Tee[U](outs[0])), engine.Tee[DeadLetter[T]](outs[1])
	var u U
	var letter DeadLetter[T]
	return engine.AcceptBatches(op, func(m *model.Meta, v *T) {
		if op.Failed() {
			return
		}
		op.Enter(m, v)
		var err error
		attempts := 0
		for attempts < d.attempts && (err == nil || !errors.As(err, new(failure.PermanentError))) {
			attempts++
			if u, err = d.invokeWithRecover(op.Context(), *v); err == nil {
				next(m, &u)
				return
			}
			if errors.Is(err, ErrSkip) {
				op.Counts.Skipped++
				return
			}
			if op.Context().Err() != nil { // cancellation may have caused the error
				op.Fail(m, *v, err)
				return
			}
		}
		if errors.As(err, new(failure.NoDeadLetterError)) {
			op.Fail(m, *v, err)
			return
		}
		letter = DeadLetter[T]{*v, err.Error(), attempts}
		dead(m, &letter)
	})
}

// invokeWithRecover calls the function, and turns a panic into an error.
func (d deadLetterSpec[T, U]) invokeWithRecover(ctx context.Context, v T) (u U, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("panic: %v", r)
		}
	}()
	return d.fn(ctx, v)
}
