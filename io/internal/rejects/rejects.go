// Package rejects sends the elements that a message sink cannot write to dead letters.
//
// Invariant: the checking step is stateless, and exists only if dead letters are requested. It is named after its Write,
// so it does not change the generated name of another transform.
package rejects

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
)

// A Checker is a sink that can determine in advance that it cannot write an element.
type Checker[T any] interface {
	// CheckElement returns the reason why v cannot be written, or nil. An error that v did not cause must be marked with
	// [transforms.NoDeadLetter]. CheckElement is called concurrently.
	CheckElement(ctx context.Context, v T) error
}

// Write is [transforms.Write], but accepts a [transforms.DeadLetters] if s is a [Checker].
func Write[T any](c model.PCollection[T], s sink.Sink[T], opts []model.Option) {
	requests, others := model.PartRequests[model.Request](opts)
	checker, ok := s.(Checker[T])
	if !ok || len(requests) == 0 || c.Pipeline() == nil {
		transforms.Write(c, s, opts...)
		return
	}
	checkOpts := append(c.Pipeline().Beside("Write", " check", others), preserveKeyUniqueness)
	for _, r := range requests {
		checkOpts = append(checkOpts, model.Requesting(r))
	}
	if allowsRetractions(others) {
		checkOpts = append(checkOpts, model.WithRetractions())
	}
	accepted := transforms.TryMap(c, func(ctx context.Context, v T) (T, error) { return v, checker.CheckElement(ctx, v) }, checkOpts...)
	transforms.Write(accepted, s, others...)
}

// preserveKeyUniqueness stops [transforms.Write] from adding a stage that tracks the rows of each key because of the
// check. In a job that has state, that stage would lack the rows that were already written.
func preserveKeyUniqueness(d *model.Definition) { d.Traits.KeepsKeys, d.Traits.KeepsAll = true, true }

// allowsRetractions reports whether opts include [model.WithRetractions].
func allowsRetractions(opts []model.Option) bool {
	d := model.Definition{Appends: true}
	for _, o := range opts {
		if o != nil {
			o(&d)
		}
	}
	return !d.Appends
}

// CausedByElement reports whether err is an error without the mark of [transforms.NoDeadLetter].
func CausedByElement(err error) bool {
	var marked interface{ NoDeadLetter() }
	return err != nil && !errors.As(err, &marked)
}

// WithRemedy adds the remedy of dead letters to the error with which a writer rejects an element.
func WithRemedy(err error) error {
	if !CausedByElement(err) {
		return err
	}
	return fmt.Errorf("%w; to continue without such elements, write with message.Write and pass it a transforms.DeadLetters", err)
}
