package usercode

// A Failure is a panic value with which this library's own code fails a transform from a function that cannot return an
// error. The job reports Err as if the function had returned it, without a stack trace.
type Failure struct{ Err error }

func (f Failure) Error() string { return f.Err.Error() }

func (f Failure) Unwrap() error { return f.Err }
