package plan

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/usercode"
)

// This file serves a person who waits for a query: it ends the query promptly, and locates a failing row.

// An Interrupt makes running queries fail at their next row. A runner checks for cancellation only between elements, and
// one element of generate_series or of a join can yield billions of rows. A nil Interrupt is never raised.
type Interrupt struct{ raised, hasEnough atomic.Bool }

// ErrInterrupted is the failure of a query whose [Interrupt] was raised.
var ErrInterrupted = errors.New("the query was interrupted")

// Raise interrupts the queries. It may be called from any goroutine.
func (i *Interrupt) Raise() { i.raised.Store(true) }

func (i *Interrupt) check() {
	if i != nil && i.raised.Load() {
		failInterrupted()
	}
}

// SkipRest makes joins and generators end without an error, because no further row of any query is needed. It may be
// called from any goroutine.
func (i *Interrupt) SkipRest() { i.hasEnough.Store(true) }

// errSkipped unwinds a transform after [Interrupt.SkipRest].
var errSkipped = errors.New("the remaining rows were skipped")

// checkStep is like check, but also ends the step of a transform after SkipRest. That transform must defer endSkippedStep.
func (i *Interrupt) checkStep() {
	i.check()
	if i != nil && i.hasEnough.Load() {
		panic(errSkipped)
	}
}

// endSkippedStep recovers from the panic with which checkStep skips the rest of a step.
func (i *Interrupt) endSkippedStep() {
	if i == nil || !i.hasEnough.Load() { // other panics keep their stack
		return
	}
	if recovered := recover(); recovered != nil && recovered != errSkipped {
		panic(recovered)
	}
}

// failInterrupted is separate from check, so that check is inlined.
//
//go:noinline
func failInterrupted() { panic(usercode.Failure{Err: ErrInterrupted}) }

// A RowFailure is the failure of an expression on a row that comes directly from a file, or that is part of a batch.
type RowFailure struct {
	Err error
	// Locate, if set, returns the position of the row, such as orders.csv:12, or "". It may read the input again.
	Locate func(context.Context) string
	// IsOfBatch is set if the failing element is not a row. Row then describes the row, or is "" if that is unknown.
	IsOfBatch bool
	Row       string
}

func (f *RowFailure) Error() string { return f.Err.Error() }
func (f *RowFailure) Unwrap() error { return f.Err }

// locatingFailedRows returns a function like apply, whose errors are of type [RowFailure].
func (in Input) locatingFailedRows(apply func(unsafe.Pointer, *Pair) bool) func(unsafe.Pointer, *Pair) bool {
	return func(element unsafe.Pointer, out *Pair) bool {
		returned := false
		defer func() {
			if !returned {
				panic(in.withLocation(recover(), element))
			}
		}()
		keep := apply(element, out)
		returned = true
		return keep
	}
}

// withLocation returns the value of a panic, with the means to locate the element if an expression has failed.
func (in Input) withLocation(recovered any, element unsafe.Pointer) any {
	failure, ok := recovered.(usercode.Failure)
	if !ok {
		return recovered
	}
	row := value.Row(strings.Clone(string(*(*value.Row)(element))))
	locate := func(ctx context.Context) string { return in.Locate(ctx, row) }
	return usercode.Failure{Err: &RowFailure{Err: failure.Err, Locate: locate}}
}
