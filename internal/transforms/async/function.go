package async

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/util/plural"
)

// SingleElementFunc adapts fn to batches of one element.
func SingleElementFunc[T, U any](fn func(context.Context, T) (U, error)) func(context.Context, []T) ([]U, error) {
	return func(ctx context.Context, in []T) ([]U, error) {
		u, err := fn(ctx, in[0])
		return []U{u}, err
	}
}

// RequireOneResultEach wraps fn to fail unless it returns exactly one result per element.
func RequireOneResultEach[T, U any](fn func(context.Context, []T) ([]U, error)) func(context.Context, []T) ([]U, error) {
	return func(ctx context.Context, in []T) ([]U, error) {
		out, err := fn(ctx, slices.Clone(in)) // fn may reorder the slice
		if err == nil && len(out) != len(in) {
			err = resultCountError{results: len(out), elements: len(in)}
		}
		return out, err
	}
}

// A resultCountError reports that a batch function did not return one result per element.
type resultCountError struct{ results, elements int }

func (m resultCountError) Error() string {
	return fmt.Sprintf("the function returned %s for %s; it must return exactly one result per element, in the same order", plural.Format(m.results, "result"), plural.Format(m.elements, "element"))
}

// NotCausedByElement prevents the runner from quarantining the element, which did not cause the error.
func (resultCountError) NotCausedByElement() {}

// A panicError is the error for a recovered panic.
type panicError struct{ error }

// Panicked marks the error as a panic.
func (panicError) Panicked() {}
