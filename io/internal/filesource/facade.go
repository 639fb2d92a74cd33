package filesource

import (
	"context"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// Go compiles every method promoted into a generic type again for each type argument, including unexported ones:
// four times for an embedded pointer and twice for a value. The generic types here therefore embed, by value, a
// facade with only the methods that callers look up directly. [source.As] finds all others through Unwrap. In this
// package, go:noinline prevents inlining into generic code.

// A facade is embedded in a [Source] and forwards to [Files].
type facade struct{ Files *Files }

// Unwrap lets [source.As] find the optional interfaces that Files implements.
func (f *facade) Unwrap() any { return f.Files }

func (f *facade) Bounded() bool           { return f.Files.Bounded() }
func (f *facade) ZeroTimeIsMissing() bool { return f.Files.ZeroTimeIsMissing }

//go:noinline
func (f *facade) String() string { return f.Files.String() }

//go:noinline
func (f *facade) Splits(ctx context.Context, hint int) ([]source.Split, error) {
	return f.Files.Splits(ctx, hint)
}

// A wrapper without Unwrap forwards the following methods by a type assertion, so that its job can be restored.

//go:noinline
func (f *facade) Describe() string { return f.Files.Describe() }

//go:noinline
func (f *facade) Moves() bool { return f.Files.Moves() }

//go:noinline
func (f *facade) Moved(split source.Split) (source.Split, error) { return f.Files.Moved(split) }

//go:noinline
func (f *facade) Newer(ctx context.Context, listed, checkpointed time.Time) []string {
	return f.Files.Newer(ctx, listed, checkpointed)
}

// A liveReader is the [source.Reader] of input that arrives while it is read: followed files or standard input. They
// share one type, because each generic type is compiled for each element type.
type liveReader[T any] struct {
	liveFacade
	emit func(*T, model.Timestamp) // of the current Read
}

func (r *liveReader[T]) Read(ctx context.Context, max int, emit func(*T, model.Timestamp)) (source.Status, error) {
	r.emit = emit
	return r.core.read(ctx, max)
}

// A liveCore is the non-generic part of a liveReader. It emits elements through closures that it was opened with.
type liveCore interface {
	read(ctx context.Context, max int) (source.Status, error)
	Position() source.Split
	Watermark() model.Timestamp
	Progress() source.Progress
	Close() error
}

// A liveFacade is embedded in a liveReader and forwards to its core.
type liveFacade struct{ core liveCore }

// Unwrap lets [source.As] find the optional interfaces that the core implements.
func (r *liveFacade) Unwrap() any { return r.core }

func (r *liveFacade) Position() source.Split     { return r.core.Position() }
func (r *liveFacade) Watermark() model.Timestamp { return r.core.Watermark() }
func (r *liveFacade) Progress() source.Progress  { return r.core.Progress() }
func (r *liveFacade) Close() error               { return r.core.Close() }
