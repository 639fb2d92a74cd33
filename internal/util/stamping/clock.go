package stamping

import "context"

type scriptedClockKey struct{}

// WithScriptedClock marks the context of a reader whose processing time is set by a test script.
func WithScriptedClock(ctx context.Context) context.Context {
	return context.WithValue(ctx, scriptedClockKey{}, true)
}

// IsClockScripted reports whether ctx comes from [WithScriptedClock].
func IsClockScripted(ctx context.Context) bool { return ctx.Value(scriptedClockKey{}) != nil }
