// Package onerelease tells a sink that no process of an earlier release shares its job. The sink may then prepare output
// in its latest form. During a rolling deployment of Kafka workers, an older worker may have to commit that output.
package onerelease

import "context"

type contextKey struct{}

// Declare returns the context for the sinks of a job that runs in one process.
func Declare(ctx context.Context) context.Context { return context.WithValue(ctx, contextKey{}, true) }

// IsDeclared reports whether ctx derives from a result of [Declare].
func IsDeclared(ctx context.Context) bool { return ctx.Value(contextKey{}) != nil }
