// Package commit classifies the errors of a sink's Commit, for all runners.
//
// The invariant: output that is known to be lost fails the job, unless the user has allowed the loss.
package commit

import (
	"errors"

	"github.com/millrace/millrace/model/sink"
)

// An Attempt describes a call of Commit.
type Attempt struct {
	// First is set if it is certain that no earlier Commit call has committed the same output.
	First bool
	// AllowLoss is set by -allow-dropped-state.
	AllowLoss bool
	// Relocated is set if the output was prepared when the sink had a different destination, so that the current sink
	// will never find the output.
	Relocated bool
}

// An Outcome classifies the result of a Commit call.
type Outcome int

const (
	// Committed means that the output is committed.
	Committed Outcome = iota
	// Failed means that the commit failed, but a retry may succeed.
	Failed
	// OutputLost means that output was deleted before its commit. Retrying cannot help.
	OutputLost
	// OutputLossAccepted means that output was lost, and the user has allowed the loss.
	OutputLossAccepted
	// AssumedCommitted means that the output is missing, but is assumed to have been committed earlier and then deleted by its
	// consumers.
	AssumedCommitted
)

// temporarilyMissingOutputError marks the error of a sink that may find its output later, for example once a disk is mounted.
type temporarilyMissingOutputError interface{ Misplaced() }

// Classify returns the outcome of a Commit call that returned err, and which output is missing, if any.
func Classify(err error, a Attempt) (Outcome, *sink.MissingOutputError) {
	missing, ok := errors.AsType[*sink.MissingOutputError](err)
	switch {
	case err == nil:
		return Committed, nil
	case !ok, MayFindOutputLater(err) && !a.AllowLoss && !a.Relocated:
		return Failed, missing
	case !missing.Lost && !a.First:
		return AssumedCommitted, missing
	case a.AllowLoss:
		return OutputLossAccepted, missing
	}
	return OutputLost, missing
}

// MayFindOutputLater reports whether the sink may find the missing output later.
func MayFindOutputLater(err error) bool { return errors.As(err, new(temporarilyMissingOutputError)) }
