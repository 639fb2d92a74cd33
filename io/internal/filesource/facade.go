package filesource

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/util/timestats"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// Go compiles every method promoted into a generic type again for each type argument, including unexported ones:
// four times for an embedded pointer and twice for a value. The generic types here therefore embed, by value, a
// facade with only the methods that runners need. In this package, go:noinline prevents inlining into generic code.

// A facade is embedded in a [Source] and forwards the methods that runners need to [Files].
type facade struct{ Files *Files }

func (f *facade) Validate() error                         { return f.Files.Validate() }
func (f *facade) String() string                          { return f.Files.String() }
func (f *facade) Describe() string                        { return f.Files.Describe() }
func (f *facade) Continues(previous string) (bool, error) { return f.Files.Continues(previous) }
func (f *facade) Finds(file string) bool                  { return f.Files.Finds(file) }
func (f *facade) Moves() bool                             { return f.Files.Moves() }
func (f *facade) Bounded() bool                           { return f.Files.Bounded() }
func (f *facade) Repeats() bool                           { return f.Files.Repeats() }
func (f *facade) Forgets() string                         { return f.Files.Forgets() }

func (f *facade) Newer(ctx context.Context, listed, checkpointed time.Time) []string {
	return f.Files.Newer(ctx, listed, checkpointed)
}

// External implements [source.External].
func (f *facade) External() {}

func (f *facade) DeclareMetrics(p *model.Pipeline) { f.Files.declareMetrics(p) }

func (f *facade) ZeroTimeIsMissing() bool { return f.Files.ZeroTimeIsMissing }
func (f *facade) DisorderOption() string  { return f.Files.DisorderOption() }
func (f *facade) DisorderBound() (timestats.OutOfOrdernessBound, bool) {
	return f.Files.DisorderBound()
}

func (f *facade) Moved(split source.Split) (source.Split, error) { return f.Files.Moved(split) }
func (f *facade) Fold(splits []source.Split) []source.Split      { return f.Files.Fold(splits) }

func (f *facade) Unfold(ctx context.Context, splits []source.Split) ([][]source.Split, error) {
	return f.Files.Unfold(ctx, splits)
}

func (f *facade) Splits(ctx context.Context, hint int) ([]source.Split, error) {
	return f.Files.Splits(ctx, hint)
}

// A followerFacade is embedded in a followReader and forwards the methods that runners need to the fileFollower.
type followerFacade struct{ f *fileFollower }

func (r *followerFacade) AdvanceProcessingTime(now model.Timestamp) { r.f.AdvanceProcessingTime(now) }
func (r *followerFacade) SetAhead(by time.Duration)                 { r.f.SetAhead(by) }
func (r *followerFacade) MayLackRows() bool                         { return r.f.hasUnreadableData() }
func (r *followerFacade) CaughtUp() (time.Duration, bool)           { return r.f.CaughtUp() }
func (r *followerFacade) MarkBacklog(context.Context) error         { r.f.markBacklog(); return nil }
func (r *followerFacade) BacklogRead() bool                         { return r.f.isBacklogRead() }
func (r *followerFacade) Watermark() model.Timestamp                { return r.f.Watermark() }
func (r *followerFacade) Position() source.Split                    { return r.f.Position() }
func (r *followerFacade) Progress() source.Progress                 { return r.f.Progress() }
func (r *followerFacade) Close() error                              { return r.f.Close() }
