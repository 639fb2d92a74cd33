package compat

import "context"

// This file describes the runs of the direct runner that are steps of the command millrace upgrade.

// An Application is the Kafka application whose saved state the direct runner works on. It is zero for an ordinary job.
type Application struct {
	Name string
	// IsOldProgram is set if this program has just saved the state, so that nothing has been edited.
	IsOldProgram bool
}

type applicationKey struct{}

// WithApplication returns a context for a run on the saved state of a.
func WithApplication(ctx context.Context, a Application) context.Context {
	return context.WithValue(ctx, applicationKey{}, a)
}

// ApplicationOf returns the application in ctx, or the zero Application.
func ApplicationOf(ctx context.Context) Application {
	a, _ := ctx.Value(applicationKey{}).(Application)
	return a
}
