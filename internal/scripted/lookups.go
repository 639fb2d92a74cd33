package scripted

import "context"

// A Fetch replaces the query of a lookup. It returns the result of [Input.Load] for the rows that the table has now.
type Fetch func(context.Context) (any, error)

type fetchKey struct{ lookup any }

// WithFetch returns the context of a job in which f replaces the query of the given [Input.Lookup].
func WithFetch(ctx context.Context, lookup any, f Fetch) context.Context {
	return context.WithValue(ctx, fetchKey{lookup}, f)
}

// FetchOf returns the function that a lookup must call instead of its server, or nil. The context of every transform has it,
// so a lookup need not be a source.
func FetchOf(ctx context.Context, lookup any) Fetch {
	f, _ := ctx.Value(fetchKey{lookup}).(Fetch)
	return f
}
