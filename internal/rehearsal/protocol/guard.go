package protocol

import (
	"context"
	"errors"
	"os"
)

// Env is the environment variable that names the directory. Unlike an argument, it reaches the runners whatever a
// program does with its command line, and child processes inherit it.
const Env = "MILLRACE_REHEARSAL"

// Dir is the directory of the rehearsal that this process takes part in, or "". It is read before main starts, because
// a program may change its environment.
var Dir = os.Getenv(Env)

// Refusal is the error text of [CheckJob]. The rehearse command refuses to start an executable that does not contain
// this text, because its runners would run real jobs. The text must therefore never change.
const Refusal = "the job was not started, because this process is part of \"millrace rehearse\" (" + Env + " is set) and the job would have real effects; " +
	"only the pipeline of millrace.Main, local.Main or their Program types can be rehearsed"

type isolatedKey struct{}

// WithIsolatedJob returns the context for a job whose pipeline has no external effects.
func WithIsolatedJob(ctx context.Context) context.Context {
	return context.WithValue(ctx, isolatedKey{}, true)
}

// CheckJob returns an error if a job with this context must not start. Every runner calls it first.
func CheckJob(ctx context.Context) error {
	if Dir != "" && ctx.Value(isolatedKey{}) == nil {
		return errors.New(Refusal)
	}
	return nil
}
