package stalls

import "context"

type progressContextKey struct{}

// WithProgress returns the context for a sink's commit. Each [ReportProgress] with that context calls record, possibly
// concurrently.
func WithProgress(ctx context.Context, record func()) context.Context {
	return context.WithValue(ctx, progressContextKey{}, record)
}

// ReportProgress reports that a commit has delivered part of its output, so that it is not diagnosed as hung.
func ReportProgress(ctx context.Context) {
	if record, ok := ctx.Value(progressContextKey{}).(func()); ok {
		record()
	}
}
