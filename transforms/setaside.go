package transforms

// A runner that sets elements aside asks errors for these methods.

// Blameless says that the element is not the cause.
func (noDeadLetter) Blameless() {}

// Blameless says that no single element is known to be the cause.
func (miscount) Blameless() {}

// A panicked is the error of a panic that a verb has recovered from.
type panicked struct{ error }

// Panicked says that the error was a panic.
func (panicked) Panicked() {}
