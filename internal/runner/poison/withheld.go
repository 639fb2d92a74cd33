package poison

import "context"

type withheldRowsKey struct{}

// WithWithheldRows returns a context for a run on saved results that lack the rows on which the program fails. A replay of
// the stored tables must omit those rows too.
func WithWithheldRows(ctx context.Context) context.Context {
	return context.WithValue(ctx, withheldRowsKey{}, true)
}

// HasWithheldRows reports whether ctx is derived from a result of [WithWithheldRows].
func HasWithheldRows(ctx context.Context) bool { return ctx.Value(withheldRowsKey{}) != nil }
