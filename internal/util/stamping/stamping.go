// Package stamping lets a task quarantine elements whose event time function panics.
//
// Event time functions run inside a source's reader, before the task receives the element. The task therefore passes a
// [Gate] to the reader in the context of Open, which works even if the source is wrapped by another source. Invariant:
// without a Gate, the event time function is called directly.
package stamping

import (
	"context"

	"github.com/millrace/millrace/model"
)

// A Gate brackets each call of an event time function. Only the goroutine that calls Read may use it.
type Gate interface {
	// Admit reports whether the event time function may be called for the element that v points to. It returns false if
	// the element has been quarantined. A panic between Admit and Leave is attributed to the element.
	Admit(v any) bool
	Leave()
}

type gateContextKey struct{}

// WithGate returns a context that carries g.
func WithGate(ctx context.Context, g Gate) context.Context {
	return context.WithValue(ctx, gateContextKey{}, g)
}

// GateFromContext returns the Gate in ctx, or nil.
func GateFromContext(ctx context.Context) Gate {
	g, _ := ctx.Value(gateContextKey{}).(Gate)
	return g
}

// CallEventTimeFunc returns the event time at(*v), calling the function between the gate's Admit and Leave. If admitted
// is false, the element is quarantined and the reader must skip it. The gate may be nil.
func CallEventTimeFunc[T any](gate Gate, at func(T) model.Timestamp, v *T) (t model.Timestamp, admitted bool) {
	if gate == nil {
		return at(*v), true
	}
	if !gate.Admit(v) {
		return model.NoTimestamp, false
	}
	t = at(*v)
	gate.Leave()
	return t, true
}

// PeekEventTime returns at(*v), or NoTimestamp if at panics. It is for readers that look ahead: the panic recurs when the
// element is read, where it can be attributed to the element.
func PeekEventTime[T any](at func(T) model.Timestamp, v *T) (t model.Timestamp) {
	t = model.NoTimestamp
	defer func() { _ = recover() }()
	return at(*v)
}
