package transforms

// A runner that quarantines poison elements uses the marker methods in this file to classify errors.

// NotCausedByElement prevents the runner from quarantining the element, which did not cause the error.
func (noDeadLetterError) NotCausedByElement() {}

// NotCausedByElement marks the error as not attributable to a single element.
func (resultCountError) NotCausedByElement() {}

// A panicError is the error for a recovered panic.
type panicError struct{ error }

// Panicked marks the error as a panic.
func (panicError) Panicked() {}
