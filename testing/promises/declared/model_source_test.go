package declared

// What 15d1c06 offered in package model/source.

import (
	"context"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"time"
)

var _ source.Acknowledging
var _ func(_ source.Acknowledging, ctx context.Context, left []source.Split) error = source.Acknowledging.Acknowledge
var _ func(source.Acknowledging) bool = source.Acknowledging.Acknowledges

type modelSourceStub1 struct{}

func (modelSourceStub1) Acknowledge(ctx context.Context, left []source.Split) error { panic(0) }
func (modelSourceStub1) Acknowledges() bool                                         { panic(0) }

var _ source.Acknowledging = modelSourceStub1{} // a user's own
var _ source.Aligned
var _ func(source.Aligned) time.Duration = source.Aligned.MaxDrift

type modelSourceStub2 struct{}

func (modelSourceStub2) MaxDrift() time.Duration { panic(0) }

var _ source.Aligned = modelSourceStub2{} // a user's own
var _ func(v any) (found string, ok bool) = source.As[string]
var _ func(d time.Duration) source.Watermarks = source.BoundedOutOfOrderness
var _ source.CaughtUp
var _ func(source.CaughtUp) (ago time.Duration, known bool) = source.CaughtUp.CaughtUp

type modelSourceStub3 struct{}

func (modelSourceStub3) CaughtUp() (ago time.Duration, known bool) { panic(0) }

var _ source.CaughtUp = modelSourceStub3{} // a user's own
var _ source.Clocked
var _ func(_ source.Clocked, now model.Timestamp) = source.Clocked.AdvanceProcessingTime

type modelSourceStub4 struct{}

func (modelSourceStub4) AdvanceProcessingTime(now model.Timestamp) { panic(0) }

var _ source.Clocked = modelSourceStub4{} // a user's own
var _ source.Concurrent
var _ func(source.Concurrent) = source.Concurrent.Concurrent

type modelSourceStub5 struct{}

func (modelSourceStub5) Concurrent() { panic(0) }

var _ source.Concurrent = modelSourceStub5{} // a user's own
var _ source.Corrected
var _ func(_ source.Corrected, by time.Duration) = source.Corrected.SetAhead

type modelSourceStub6 struct{}

func (modelSourceStub6) SetAhead(by time.Duration) { panic(0) }

var _ source.Corrected = modelSourceStub6{} // a user's own
var _ source.Described
var _ func(source.Described) string = source.Described.Describe

type modelSourceStub7 struct{}

func (modelSourceStub7) Describe() string { panic(0) }

var _ source.Described = modelSourceStub7{} // a user's own
var _ *error = &source.ErrChanged
var _ source.Forgetful
var _ func(source.Forgetful) string = source.Forgetful.Forgets

type modelSourceStub8 struct{}

func (modelSourceStub8) Forgets() string { panic(0) }

var _ source.Forgetful = modelSourceStub8{} // a user's own
var _ source.Growing
var _ func(_ source.Growing, ctx context.Context, known func(id string) bool) ([]source.Split, error) = source.Growing.NewSplits
var _ func(source.Growing) time.Duration = source.Growing.RefreshEvery

type modelSourceStub9 struct{}

func (modelSourceStub9) NewSplits(ctx context.Context, known func(id string) bool) ([]source.Split, error) {
	panic(0)
}
func (modelSourceStub9) RefreshEvery() time.Duration { panic(0) }

var _ source.Growing = modelSourceStub9{} // a user's own
var _ source.Idling
var _ func(source.Idling) time.Duration = source.Idling.IdleAfter

type modelSourceStub10 struct{}

func (modelSourceStub10) IdleAfter() time.Duration { panic(0) }

var _ source.Idling = modelSourceStub10{} // a user's own
var _ source.Lockstep
var _ func(source.Lockstep) = source.Lockstep.Lockstep

type modelSourceStub11 struct{}

func (modelSourceStub11) Lockstep() { panic(0) }

var _ source.Lockstep = modelSourceStub11{} // a user's own
var _ func() source.Watermarks = source.Manual
var _ func() source.Watermarks = source.Monotonic
var _ source.Movable
var _ func(_ source.Movable, s source.Split) (source.Split, error) = source.Movable.Moved
var _ func(source.Movable) bool = source.Movable.Moves

type modelSourceStub12 struct{}

func (modelSourceStub12) Moved(s source.Split) (source.Split, error) { panic(0) }
func (modelSourceStub12) Moves() bool                                { panic(0) }

var _ source.Movable = modelSourceStub12{} // a user's own
var _ source.Periodic
var _ func(source.Periodic) error = source.Periodic.Validate
var _ func(source.Periodic) string = source.Periodic.Describe
var _ func(source.Periodic) string = source.Periodic.String
var _ func(source.Periodic) bool = source.Periodic.Bounded
var _ func(source.Periodic, context.Context, int) ([]source.Split, error) = source.Periodic.Splits
var _ func(_ source.Periodic, _ context.Context, s source.Split) (source.Reader[model.Timestamp], error) = source.Periodic.Open
var _ = func(a, b source.Periodic) bool { return a == b }
var _ = func(x source.Periodic) source.Periodic {
	var f0 time.Duration = x.Interval
	var f1 time.Time = x.Start
	var f2 time.Time = x.End
	return source.Periodic{Interval: f0, Start: f1, End: f2}
}
var _ source.Progress
var _ = func(a, b source.Progress) bool { return a == b }
var _ = func(x source.Progress) source.Progress {
	var f0 int64 = x.Done
	var f1 int64 = x.Total
	return source.Progress{Done: f0, Total: f1}
}
var _ source.Reader[string]
var _ func(source.Reader[string]) error = source.Reader[string].Close
var _ func(source.Reader[string]) source.Split = source.Reader[string].Position
var _ func(source.Reader[string]) source.Progress = source.Reader[string].Progress
var _ func(_ source.Reader[string], ctx context.Context, max int, emit func(v *string, t model.Timestamp)) (source.Status, error) = source.Reader[string].Read
var _ func(source.Reader[string]) model.Timestamp = source.Reader[string].Watermark

type modelSourceStub13 struct{}

func (modelSourceStub13) Close() error              { panic(0) }
func (modelSourceStub13) Position() source.Split    { panic(0) }
func (modelSourceStub13) Progress() source.Progress { panic(0) }
func (modelSourceStub13) Read(ctx context.Context, max int, emit func(v *string, t model.Timestamp)) (source.Status, error) {
	panic(0)
}
func (modelSourceStub13) Watermark() model.Timestamp { panic(0) }

var _ source.Reader[string] = modelSourceStub13{} // a user's own
var _ source.Sequence
var _ func(source.Sequence) error = source.Sequence.Validate
var _ func(source.Sequence) string = source.Sequence.String
var _ func(source.Sequence) string = source.Sequence.Describe
var _ func(source.Sequence) bool = source.Sequence.Bounded
var _ func(_ source.Sequence, _ context.Context, hint int) ([]source.Split, error) = source.Sequence.Splits
var _ func(_ source.Sequence, _ context.Context, split source.Split) (source.Reader[int64], error) = source.Sequence.Open
var _ = func(a, b source.Sequence) bool { return a == b }
var _ = func(x source.Sequence) source.Sequence {
	var f0 int64 = x.From
	var f1 int64 = x.To
	var f2 bool = x.Endless
	var f3 int64 = x.Count
	var f4 time.Duration = x.Per
	var f5 time.Time = x.Start
	return source.Sequence{From: f0, To: f1, Endless: f2, Count: f3, Per: f4, Start: f5}
}
var _ source.Source[string]
var _ func(source.Source[string]) bool = source.Source[string].Bounded
var _ func(_ source.Source[string], ctx context.Context, s source.Split) (source.Reader[string], error) = source.Source[string].Open
var _ func(_ source.Source[string], ctx context.Context, hint int) ([]source.Split, error) = source.Source[string].Splits

type modelSourceStub14 struct{}

func (modelSourceStub14) Bounded() bool { panic(0) }
func (modelSourceStub14) Open(ctx context.Context, s source.Split) (source.Reader[string], error) {
	panic(0)
}
func (modelSourceStub14) Splits(ctx context.Context, hint int) ([]source.Split, error) { panic(0) }

var _ source.Source[string] = modelSourceStub14{} // a user's own
var _ source.Split
var _ = func(x source.Split) source.Split {
	var f0 string = x.ID
	var f1 []byte = x.Position
	var f2 int64 = x.Size
	return source.Split{ID: f0, Position: f1, Size: f2}
}
var _ source.Splitter
var _ func(_ source.Splitter, fraction float64) (residual source.Split, ok bool, err error) = source.Splitter.TrySplit

type modelSourceStub15 struct{}

func (modelSourceStub15) TrySplit(fraction float64) (residual source.Split, ok bool, err error) {
	panic(0)
}

var _ source.Splitter = modelSourceStub15{} // a user's own
var _ source.Status
var _ = func(a, b source.Status) bool { return a == b }
var _ = func(x source.Status) source.Status {
	var f0 bool = x.Done
	var f1 time.Duration = x.ResumeAfter
	return source.Status{Done: f0, ResumeAfter: f1}
}
var _ source.Tailing
var _ func(source.Tailing) bool = source.Tailing.Tails

type modelSourceStub16 struct{}

func (modelSourceStub16) Tails() bool { panic(0) }

var _ source.Tailing = modelSourceStub16{} // a user's own
var _ source.Timekeeper
var _ func(source.Timekeeper) model.Timestamp = source.Timekeeper.Now

type modelSourceStub17 struct{}

func (modelSourceStub17) Now() model.Timestamp { panic(0) }

var _ source.Timekeeper = modelSourceStub17{} // a user's own
var _ source.Validator
var _ func(source.Validator) error = source.Validator.Validate

type modelSourceStub18 struct{}

func (modelSourceStub18) Validate() error { panic(0) }

var _ source.Validator = modelSourceStub18{} // a user's own
var _ source.Waking
var _ func(_ source.Waking, wake func()) = source.Waking.WakeBy

type modelSourceStub19 struct{}

func (modelSourceStub19) WakeBy(wake func()) { panic(0) }

var _ source.Waking = modelSourceStub19{} // a user's own
var _ func(delay time.Duration) source.Watermarks = source.WallTime
var _ source.Watermarks
var _ func(_ source.Watermarks, d time.Duration) source.Watermarks = source.Watermarks.IdleAfter
var _ func(_ source.Watermarks, d time.Duration) source.Watermarks = source.Watermarks.FollowClock
var _ func(_ source.Watermarks, d time.Duration) source.Watermarks = source.Watermarks.MaxAhead
var _ func(_ source.Watermarks, d time.Duration) source.Watermarks = source.Watermarks.MaxDrift
var _ func(source.Watermarks) error = source.Watermarks.Validate
var _ func(source.Watermarks) string = source.Watermarks.String
var _ = func(a, b source.Watermarks) bool { return a == b }
var _ func(src source.Source[string], at func(string) model.Timestamp, w source.Watermarks) source.Source[string] = source.WithEventTime[string]
var _ func(src source.Source[string], w source.Watermarks) source.Source[string] = source.WithWatermarks[string]
