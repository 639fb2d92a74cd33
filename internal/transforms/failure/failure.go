// Package failure has the errors by which a user's function tells a transform how to treat a failure. Connectors and runners
// recognize them by their marker methods.
//
// Invariant: such an error has the text of the error that it wraps.
package failure

// A PermanentError is not retried.
type PermanentError struct{ error }

// Permanent wraps err in a [PermanentError].
func Permanent(err error) error { return PermanentError{err} }

func (e PermanentError) Unwrap() error { return e.error }

// Permanent implements model.PermanentError.
func (PermanentError) Permanent() bool { return true }

// A NoDeadLetterError fails the job even if the transform has dead letters.
type NoDeadLetterError struct{ error }

// NoDeadLetter wraps err in a [NoDeadLetterError].
func NoDeadLetter(err error) error { return NoDeadLetterError{err} }

func (e NoDeadLetterError) Unwrap() error { return e.error }

// NoDeadLetter is a marker method by which connectors recognize an error that must not produce a dead letter.
func (NoDeadLetterError) NoDeadLetter() {}

// NotCausedByElement prevents the runner from quarantining the element, which did not cause the error.
func (NoDeadLetterError) NotCausedByElement() {}
