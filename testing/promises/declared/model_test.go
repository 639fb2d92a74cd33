package declared

// What 15d1c06 offered in package model.

import (
	"github.com/millrace/millrace/model"
	"reflect"
	"time"
)

var _ model.PaneMode = model.Accumulating
var _ = map[bool]int{false: 0, model.Accumulating == 2: 1} // its value
var _ func(p *model.Pipeline, d model.Definition) model.PCollection[string] = model.Add1[string]
var _ model.BuildError
var _ func(*model.BuildError) string = (*model.BuildError).Error
var _ func(*model.BuildError) error = (*model.BuildError).Unwrap
var _ = func(a, b model.BuildError) bool { return a == b }
var _ = func(x model.BuildError) model.BuildError {
	var f0 model.Site = x.Site
	var f1 string = x.Transform
	var f2 error = x.Err
	return model.BuildError{Site: f0, Transform: f1, Err: f2}
}
var _ model.Class
var _ = func(x uint8) model.Class { return model.Class(x) }
var _ model.Collection
var _ = func(x model.Collection) model.Collection {
	var f0 int = x.ID
	var f1 *model.Node = x.Producer
	var f2 int = x.Port
	var f3 reflect.Type = x.Type
	var f4 *model.Windowing = x.Windowing
	var f5 bool = x.Unbounded
	var f6 bool = x.Late
	var f7 []model.Consumer = x.Consumers
	return model.Collection{ID: f0, Producer: f1, Port: f2, Type: f3, Windowing: f4, Unbounded: f5, Late: f6, Consumers: f7}
}
var _ model.Combiner[string, int, float64]
var _ func(model.Combiner[string, int, float64], int, string) int = model.Combiner[string, int, float64].Add
var _ func(model.Combiner[string, int, float64], int, int) int = model.Combiner[string, int, float64].Merge
var _ func(model.Combiner[string, int, float64]) int = model.Combiner[string, int, float64].New
var _ func(model.Combiner[string, int, float64], int) float64 = model.Combiner[string, int, float64].Result

type modelStub1 struct{}

func (modelStub1) Add(int, string) int { panic(0) }
func (modelStub1) Merge(int, int) int  { panic(0) }
func (modelStub1) New() int            { panic(0) }
func (modelStub1) Result(int) float64  { panic(0) }

var _ model.Combiner[string, int, float64] = modelStub1{} // a user's own
var _ model.Consumer
var _ = func(a, b model.Consumer) bool { return a == b }
var _ = func(x model.Consumer) model.Consumer {
	var f0 *model.Node = x.Node
	var f1 int = x.Port
	return model.Consumer{Node: f0, Port: f1}
}
var _ model.Definition
var _ = func(x model.Definition) model.Definition {
	var f0 string = x.Kind
	var f1 model.Class = x.Class
	var f2 string = x.Detail
	var f3 any = x.Spec
	var f4 []model.Input = x.Inputs
	var f5 []model.Input = x.Sides
	var f6 []reflect.Type = x.Outputs
	var f7 *model.Windowing = x.Windowing
	var f8 bool = x.Unbounded
	var f9 error = x.Err
	var f10 []model.Option = x.Options
	var f11 string = x.Name
	var f12 bool = x.TakesLate
	var f13 bool = x.EachPane
	var f14 bool = x.Settles
	var f15 bool = x.Appends
	var f16 string = x.Instead
	return model.Definition{Kind: f0, Class: f1, Detail: f2, Spec: f3, Inputs: f4, Sides: f5, Outputs: f6, Windowing: f7, Unbounded: f8, Err: f9, Options: f10, Name: f11, TakesLate: f12, EachPane: f13, Settles: f14, Appends: f15, Instead: f16}
}
var _ model.PaneMode = model.Discarding
var _ = map[bool]int{false: 0, model.Discarding == 1: 1} // its value
var _ model.DropReason
var _ func(model.DropReason) string = model.DropReason.String
var _ = func(x uint8) model.DropReason { return model.DropReason(x) }
var _ model.TimestampCombiner = model.Earliest
var _ = map[bool]int{false: 0, model.Earliest == 1: 1} // its value
var _ model.Timing = model.Early
var _ = map[bool]int{false: 0, model.Early == 1: 1} // its value
var _ model.Element[string]
var _ = func(a, b model.Element[string]) bool { return a == b }
var _ = func(x model.Element[string]) model.Element[string] {
	var f0 model.Meta = x.Meta
	var f1 string = x.Value
	return model.Element[string]{Meta: f0, Value: f1}
}
var _ model.ElementAware
var _ func(_ model.ElementAware, dst []model.Window, t model.Timestamp) []model.Window = model.ElementAware.AssignWindows
var _ func(model.ElementAware) string = model.ElementAware.ElementType
var _ func(model.ElementAware) string = model.ElementAware.String
var _ func(model.ElementAware) error = model.ElementAware.Validate

type modelStub2 struct{}

func (modelStub2) AssignWindows(dst []model.Window, t model.Timestamp) []model.Window { panic(0) }
func (modelStub2) ElementType() string                                                { panic(0) }
func (modelStub2) String() string                                                     { panic(0) }
func (modelStub2) Validate() error                                                    { panic(0) }

var _ model.ElementAware = modelStub2{} // a user's own
var _ model.ElementWindowFn[string]
var _ func(_ model.ElementWindowFn[string], dst []model.Window, v string, t model.Timestamp) []model.Window = model.ElementWindowFn[string].AssignElementWindows
var _ func(_ model.ElementWindowFn[string], dst []model.Window, t model.Timestamp) []model.Window = model.ElementWindowFn[string].AssignWindows
var _ func(model.ElementWindowFn[string]) string = model.ElementWindowFn[string].String
var _ func(model.ElementWindowFn[string]) error = model.ElementWindowFn[string].Validate

type modelStub3 struct{}

func (modelStub3) AssignElementWindows(dst []model.Window, v string, t model.Timestamp) []model.Window {
	panic(0)
}
func (modelStub3) AssignWindows(dst []model.Window, t model.Timestamp) []model.Window { panic(0) }
func (modelStub3) String() string                                                     { panic(0) }
func (modelStub3) Validate() error                                                    { panic(0) }

var _ model.ElementWindowFn[string] = modelStub3{} // a user's own
var _ model.Timestamp = model.EndOfGlobalWindow
var _ = map[bool]int{false: 0, model.EndOfGlobalWindow == 9223371950454775000: 1} // its value
var _ model.TimestampCombiner = model.EndOfWindow
var _ = map[bool]int{false: 0, model.EndOfWindow == 0: 1} // its value
var _ model.Class = model.Exchange
var _ = map[bool]int{false: 0, model.Exchange == 3: 1} // its value
var _ model.PaneBehavior = model.FireAlways
var _ = map[bool]int{false: 0, model.FireAlways == 1: 1} // its value
var _ func(name string) model.Option = model.FormerName
var _ model.Class = model.Fused
var _ = map[bool]int{false: 0, model.Fused == 2: 1} // its value
var _ func(p *model.Pipeline, late []model.Option, dropped func() model.PCollection[model.LateElement[string]]) bool = model.GiveLate[string]
var _ *model.Window = &model.GlobalWindow
var _ model.PaneBehavior = model.IfNotEmpty
var _ = map[bool]int{false: 0, model.IfNotEmpty == 0: 1} // its value
var _ model.Input
var _ func(model.Input) *model.Collection = model.Input.Collection
var _ func(model.Input) *model.Pipeline = model.Input.Pipeline

type modelStub4 struct{}

func (modelStub4) Collection() *model.Collection { panic(0) }
func (modelStub4) Pipeline() *model.Pipeline     { panic(0) }

var _ model.Input = modelStub4{} // a user's own
var _ model.Inverter[string, int]
var _ func(model.Inverter[string, int], int, string) int = model.Inverter[string, int].Subtract

type modelStub5 struct{}

func (modelStub5) Subtract(int, string) int { panic(0) }

var _ model.Inverter[string, int] = modelStub5{} // a user's own
var _ model.KV[string, int]
var _ func(model.KV[string, int]) string = model.KV[string, int].String
var _ func(model.KV[string, int]) any = model.KV[string, int].AnyKey
var _ = func(a, b model.KV[string, int]) bool { return a == b }
var _ = func(x model.KV[string, int]) model.KV[string, int] {
	var f0 string = x.Key
	var f1 int = x.Value
	return model.KV[string, int]{Key: f0, Value: f1}
}
var _ func(k string, v int) model.KV[string, int] = model.KVOf[string, int]
var _ model.Timing = model.Late
var _ = map[bool]int{false: 0, model.Late == 3: 1} // its value
var _ model.LateData[string]
var _ func(*model.LateData[string]) model.Option = (*model.LateData[string]).To
var _ func(*model.LateData[string]) model.PCollection[model.LateElement[string]] = (*model.LateData[string]).Collection
var _ = func(a, b model.LateData[string]) bool { return a == b }
var _ model.LateElement[string]
var _ = func(a, b model.LateElement[string]) bool { return a == b }
var _ = func(x model.LateElement[string]) model.LateElement[string] {
	var f0 string = x.Value
	var f1 model.Timestamp = x.Timestamp
	var f2 model.Window = x.Window
	var f3 model.Timestamp = x.Watermark
	var f4 model.DropReason = x.Reason
	var f5 bool = x.Retraction
	return model.LateElement[string]{Value: f0, Timestamp: f1, Window: f2, Watermark: f3, Reason: f4, Retraction: f5}
}
var _ model.TimestampCombiner = model.Latest
var _ = map[bool]int{false: 0, model.Latest == 2: 1} // its value
var _ model.Timestamp = model.MaxTimestamp
var _ = map[bool]int{false: 0, model.MaxTimestamp == 9223372036854775000: 1} // its value
var _ model.MergingWindowFn
var _ func(_ model.MergingWindowFn, dst []model.Window, t model.Timestamp) []model.Window = model.MergingWindowFn.AssignWindows
var _ func(_ model.MergingWindowFn, windows []model.Window, into []model.Window) = model.MergingWindowFn.MergeWindows
var _ func(model.MergingWindowFn) string = model.MergingWindowFn.String
var _ func(model.MergingWindowFn) error = model.MergingWindowFn.Validate

type modelStub6 struct{}

func (modelStub6) AssignWindows(dst []model.Window, t model.Timestamp) []model.Window { panic(0) }
func (modelStub6) MergeWindows(windows []model.Window, into []model.Window)           { panic(0) }
func (modelStub6) String() string                                                     { panic(0) }
func (modelStub6) Validate() error                                                    { panic(0) }

var _ model.MergingWindowFn = modelStub6{} // a user's own
var _ model.Meta
var _ = func(a, b model.Meta) bool { return a == b }
var _ = func(x model.Meta) model.Meta {
	var f0 model.Timestamp = x.Timestamp
	var f1 model.Window = x.Window
	var f2 model.Pane = x.Pane
	return model.Meta{Timestamp: f0, Window: f1, Pane: f2}
}
var _ model.Timestamp = model.MinTimestamp
var _ = map[bool]int{false: 0, model.MinTimestamp == -9223372036854775000: 1} // its value
var _ func(name string) model.Option = model.Name
var _ func(t model.Trigger) *model.TriggerTree = model.NewTriggerTree
var _ *model.Pane = &model.NoPane
var _ model.Node
var _ = func(x model.Node) model.Node {
	var f0 int = x.ID
	var f1 string = x.Kind
	var f2 string = x.Name
	var f3 model.Class = x.Class
	var f4 string = x.Detail
	var f5 []*model.Collection = x.Inputs
	var f6 []*model.Collection = x.Outputs
	var f7 any = x.Spec
	var f8 model.Site = x.Site
	return model.Node{ID: f0, Kind: f1, Name: f2, Class: f3, Detail: f4, Inputs: f5, Outputs: f6, Spec: f7, Site: f8}
}
var _ model.Numbered
var _ = func(a, b model.Numbered) bool { return a == b }
var _ = func(x model.Numbered) model.Numbered {
	var f0 string = x.Name
	var f1 string = x.Base
	return model.Numbered{Name: f0, Base: f1}
}
var _ model.Timing = model.OnTime
var _ = map[bool]int{false: 0, model.OnTime == 2: 1} // its value
var _ model.Option
var _ = func(x func(*model.Definition)) model.Option { return model.Option(x) }
var _ func(p *model.Pipeline, n *model.Node, port int) model.PCollection[string] = model.OutputOf[string]
var _ model.OverlapMerging
var _ func(_ model.OverlapMerging, dst []model.Window, t model.Timestamp) []model.Window = model.OverlapMerging.AssignWindows
var _ func(_ model.OverlapMerging, windows []model.Window, into []model.Window) = model.OverlapMerging.MergeWindows
var _ func(model.OverlapMerging) = model.OverlapMerging.MergesOverlapping
var _ func(model.OverlapMerging) string = model.OverlapMerging.String
var _ func(model.OverlapMerging) error = model.OverlapMerging.Validate

type modelStub7 struct{}

func (modelStub7) AssignWindows(dst []model.Window, t model.Timestamp) []model.Window { panic(0) }
func (modelStub7) MergeWindows(windows []model.Window, into []model.Window)           { panic(0) }
func (modelStub7) MergesOverlapping()                                                 { panic(0) }
func (modelStub7) String() string                                                     { panic(0) }
func (modelStub7) Validate() error                                                    { panic(0) }

var _ model.OverlapMerging = modelStub7{} // a user's own
var _ model.PCollection[string]
var _ func(model.PCollection[string]) *model.Pipeline = model.PCollection[string].Pipeline
var _ func(model.PCollection[string]) *model.Collection = model.PCollection[string].Collection
var _ = func(a, b model.PCollection[string]) bool { return a == b }
var _ model.Pane
var _ func(model.Pane) string = model.Pane.String
var _ = func(a, b model.Pane) bool { return a == b }
var _ = func(x model.Pane) model.Pane {
	var f0 int64 = x.Index
	var f1 int64 = x.NonSpeculativeIndex
	var f2 model.Timing = x.Timing
	var f3 bool = x.First
	var f4 bool = x.Last
	var f5 bool = x.Retraction
	return model.Pane{Index: f0, NonSpeculativeIndex: f1, Timing: f2, First: f3, Last: f4, Retraction: f5}
}
var _ model.PaneBehavior
var _ = func(x uint8) model.PaneBehavior { return model.PaneBehavior(x) }
var _ model.PaneMode
var _ func(model.PaneMode) string = model.PaneMode.String
var _ = func(x uint8) model.PaneMode { return model.PaneMode(x) }
var _ func(opts []model.Option) (late []model.Option, others []model.Option) = model.PartLate
var _ model.PermanentError
var _ func(model.PermanentError) string = model.PermanentError.Error
var _ func(model.PermanentError) bool = model.PermanentError.Permanent

type modelStub8 struct{}

func (modelStub8) Error() string   { panic(0) }
func (modelStub8) Permanent() bool { panic(0) }

var _ model.PermanentError = modelStub8{} // a user's own
var _ model.Pipeline
var _ func(*model.Pipeline) []model.Renaming = (*model.Pipeline).Renamings
var _ func(*model.Pipeline) error = (*model.Pipeline).Err
var _ func(*model.Pipeline) []*model.Node = (*model.Pipeline).Nodes
var _ func(*model.Pipeline) []*model.Collection = (*model.Pipeline).Collections
var _ func(_ *model.Pipeline, d model.Definition) *model.Node = (*model.Pipeline).Add
var _ func(_ *model.Pipeline, site model.Site, transform string, err error) = (*model.Pipeline).Fail
var _ func(*model.Pipeline) []model.Numbered = (*model.Pipeline).Numbered
var _ func(_ *model.Pipeline, kind string, opts []model.Option) string = (*model.Pipeline).ScopeName
var _ func(_ *model.Pipeline, name string, build func()) = (*model.Pipeline).InScope
var _ func(_ *model.Pipeline, spec func(*model.Node) any) *model.Pipeline = (*model.Pipeline).Spread
var _ model.Renaming
var _ = func(x model.Renaming) model.Renaming {
	var f0 string = x.Name
	var f1 []string = x.Was
	var f2 bool = x.Composite
	return model.Renaming{Name: f0, Was: f1, Composite: f2}
}
var _ model.PaneMode = model.Retracting
var _ = map[bool]int{false: 0, model.Retracting == 3: 1} // its value
var _ model.Site
var _ func(model.Site) string = model.Site.String
var _ = func(a, b model.Site) bool { return a == b }
var _ = func(x model.Site) model.Site {
	var f0 string = x.File
	var f1 int = x.Line
	return model.Site{File: f0, Line: f1}
}
var _ model.SlicingWindowFn
var _ func(_ model.SlicingWindowFn, dst []model.Window, t model.Timestamp) []model.Window = model.SlicingWindowFn.AssignWindows
var _ func(_ model.SlicingWindowFn, t model.Timestamp) model.Window = model.SlicingWindowFn.Slice
var _ func(_ model.SlicingWindowFn, dst []model.Window, s model.Window) []model.Window = model.SlicingWindowFn.SliceWindows
var _ func(model.SlicingWindowFn) string = model.SlicingWindowFn.String
var _ func(model.SlicingWindowFn) error = model.SlicingWindowFn.Validate
var _ func(_ model.SlicingWindowFn, dst []model.Window, w model.Window) []model.Window = model.SlicingWindowFn.WindowSlices

type modelStub9 struct{}

func (modelStub9) AssignWindows(dst []model.Window, t model.Timestamp) []model.Window { panic(0) }
func (modelStub9) Slice(t model.Timestamp) model.Window                               { panic(0) }
func (modelStub9) SliceWindows(dst []model.Window, s model.Window) []model.Window     { panic(0) }
func (modelStub9) String() string                                                     { panic(0) }
func (modelStub9) Validate() error                                                    { panic(0) }
func (modelStub9) WindowSlices(dst []model.Window, w model.Window) []model.Window     { panic(0) }

var _ model.SlicingWindowFn = modelStub9{} // a user's own
var _ model.Class = model.Source
var _ = map[bool]int{false: 0, model.Source == 1: 1} // its value
var _ model.SourceError
var _ func(*model.SourceError) string = (*model.SourceError).Error
var _ func(*model.SourceError) error = (*model.SourceError).Unwrap
var _ = func(a, b model.SourceError) bool { return a == b }
var _ = func(x model.SourceError) model.SourceError {
	var f0 string = x.Transform
	var f1 model.Site = x.Site
	var f2 string = x.Split
	var f3 error = x.Err
	return model.SourceError{Transform: f0, Site: f1, Split: f2, Err: f3}
}
var _ model.Timestamp
var _ func(model.Timestamp) time.Time = model.Timestamp.Time
var _ func(_ model.Timestamp, d time.Duration) model.Timestamp = model.Timestamp.Add
var _ func(_ model.Timestamp, u model.Timestamp) time.Duration = model.Timestamp.Sub
var _ func(model.Timestamp) string = model.Timestamp.String
var _ func(model.Timestamp) ([]byte, error) = model.Timestamp.MarshalText
var _ func(_ *model.Timestamp, text []byte) error = (*model.Timestamp).UnmarshalText
var _ = func(x int64) model.Timestamp { return model.Timestamp(x) }
var _ model.TimestampCombiner
var _ func(model.TimestampCombiner) string = model.TimestampCombiner.String
var _ = func(x uint8) model.TimestampCombiner { return model.TimestampCombiner(x) }
var _ func(t time.Time) model.Timestamp = model.TimestampOf
var _ model.Timing
var _ func(model.Timing) string = model.Timing.String
var _ = func(x uint8) model.Timing { return model.Timing(x) }
var _ model.DropReason = model.TooLate
var _ = map[bool]int{false: 0, model.TooLate == 3: 1} // its value
var _ model.Trigger
var _ func(_ model.Trigger, lateness time.Duration) bool = model.Trigger.Finishes
var _ func(model.Trigger, *model.TriggerContext) = model.Trigger.OnElement
var _ func(model.Trigger, *model.TriggerContext) = model.Trigger.OnFire
var _ func(_ model.Trigger, c *model.TriggerContext, from []model.TriggerCell) = model.Trigger.OnMerge
var _ func(model.Trigger, *model.TriggerContext) bool = model.Trigger.ShouldFire
var _ func(model.Trigger) string = model.Trigger.String
var _ func(model.Trigger) []model.Trigger = model.Trigger.Subtriggers
var _ func(model.Trigger) error = model.Trigger.Validate

type modelStub10 struct{}

func (modelStub10) Finishes(lateness time.Duration) bool                      { panic(0) }
func (modelStub10) OnElement(*model.TriggerContext)                           { panic(0) }
func (modelStub10) OnFire(*model.TriggerContext)                              { panic(0) }
func (modelStub10) OnMerge(c *model.TriggerContext, from []model.TriggerCell) { panic(0) }
func (modelStub10) ShouldFire(*model.TriggerContext) bool                     { panic(0) }
func (modelStub10) String() string                                            { panic(0) }
func (modelStub10) Subtriggers() []model.Trigger                              { panic(0) }
func (modelStub10) Validate() error                                           { panic(0) }

var _ model.Trigger = modelStub10{} // a user's own
var _ model.TriggerCell
var _ = func(a, b model.TriggerCell) bool { return a == b }
var _ = func(x model.TriggerCell) model.TriggerCell {
	var f0 bool = x.Finished
	var f1 int64 = x.Count
	var f2 model.Timestamp = x.At
	return model.TriggerCell{Finished: f0, Count: f1, At: f2}
}
var _ model.TriggerContext
var _ func(*model.TriggerContext) *model.TriggerCell = (*model.TriggerContext).Cell
var _ func(_ *model.TriggerContext, i int) *model.TriggerContext = (*model.TriggerContext).Sub
var _ func(_ *model.TriggerContext, cells []model.TriggerCell, i int) []model.TriggerCell = (*model.TriggerContext).SubCells
var _ func(*model.TriggerContext) = (*model.TriggerContext).Reset
var _ func(_ *model.TriggerContext, t model.Timestamp) = (*model.TriggerContext).WakeAtEventTime
var _ func(_ *model.TriggerContext, t model.Timestamp) = (*model.TriggerContext).WakeAtProcessingTime
var _ func(*model.TriggerContext) bool = (*model.TriggerContext).FiresBeforeEnd
var _ func(_ *model.TriggerContext, w model.Window, watermark model.Timestamp, now model.Timestamp, cells []model.TriggerCell, wake *model.Wakeups) = (*model.TriggerContext).Set
var _ func(*model.TriggerContext) model.Trigger = (*model.TriggerContext).Trigger
var _ = func(x model.TriggerContext) model.TriggerContext {
	var f0 model.Window = x.Window
	var f1 model.Timestamp = x.Watermark
	var f2 model.Timestamp = x.Now
	return model.TriggerContext{Window: f0, Watermark: f1, Now: f2}
}
var _ model.DropReason = model.TriggerFinished
var _ = map[bool]int{false: 0, model.TriggerFinished == 2: 1} // its value
var _ model.TriggerTree
var _ func(*model.TriggerTree) int = (*model.TriggerTree).Size
var _ func(_ *model.TriggerTree, w model.Window, watermark model.Timestamp, now model.Timestamp, cells []model.TriggerCell, wake *model.Wakeups) *model.TriggerContext = (*model.TriggerTree).Root
var _ model.Timing = model.Unknown
var _ = map[bool]int{false: 0, model.Unknown == 0: 1} // its value
var _ model.UserError
var _ func(*model.UserError) string = (*model.UserError).Error
var _ func(*model.UserError) error = (*model.UserError).Unwrap
var _ = func(a, b model.UserError) bool { return a == b }
var _ = func(x model.UserError) model.UserError {
	var f0 string = x.Transform
	var f1 model.Site = x.Site
	var f2 string = x.Key
	var f3 string = x.Element
	var f4 model.Timestamp = x.Timestamp
	var f5 model.Window = x.Window
	var f6 bool = x.Panic
	var f7 string = x.Stack
	var f8 error = x.Err
	return model.UserError{Transform: f0, Site: f1, Key: f2, Element: f3, Timestamp: f4, Window: f5, Panic: f6, Stack: f7, Err: f8}
}
var _ func() model.Site = model.UserSite
var _ model.Wakeups
var _ = func(a, b model.Wakeups) bool { return a == b }
var _ = func(x model.Wakeups) model.Wakeups {
	var f0 model.Timestamp = x.EventTime
	var f1 model.Timestamp = x.ProcessingTime
	var f2 bool = x.HasEvent
	var f3 bool = x.HasProcessing
	return model.Wakeups{EventTime: f0, ProcessingTime: f1, HasEvent: f2, HasProcessing: f3}
}
var _ model.Window
var _ func(model.Window) model.Timestamp = model.Window.MaxTimestamp
var _ func(model.Window) bool = model.Window.IsZero
var _ func(_ model.Window, t model.Timestamp) bool = model.Window.Contains
var _ func(_ model.Window, o model.Window) bool = model.Window.Overlaps
var _ func(_ model.Window, o model.Window) model.Window = model.Window.Span
var _ func(_ model.Window, o model.Window) int = model.Window.Compare
var _ func(model.Window) string = model.Window.String
var _ = func(a, b model.Window) bool { return a == b }
var _ = func(x model.Window) model.Window {
	var f0 model.Timestamp = x.Start
	var f1 model.Timestamp = x.End
	return model.Window{Start: f0, End: f1}
}
var _ model.DropReason = model.WindowExpired
var _ = map[bool]int{false: 0, model.WindowExpired == 1: 1} // its value
var _ model.WindowFn
var _ func(_ model.WindowFn, dst []model.Window, t model.Timestamp) []model.Window = model.WindowFn.AssignWindows
var _ func(model.WindowFn) string = model.WindowFn.String
var _ func(model.WindowFn) error = model.WindowFn.Validate

type modelStub11 struct{}

func (modelStub11) AssignWindows(dst []model.Window, t model.Timestamp) []model.Window { panic(0) }
func (modelStub11) String() string                                                     { panic(0) }
func (modelStub11) Validate() error                                                    { panic(0) }

var _ model.WindowFn = modelStub11{} // a user's own
var _ model.Windowing
var _ func(*model.Windowing) *model.Windowing = (*model.Windowing).Carried
var _ = func(a, b model.Windowing) bool { return a == b }
var _ = func(x model.Windowing) model.Windowing {
	var f0 model.WindowingStrategy = x.Strategy
	var f1 model.Site = x.Site
	var f2 bool = x.Assigned
	var f3 bool = x.Grouped
	var f4 bool = x.Retractions
	var f5 *model.Windowing = x.Several
	var f6 *model.Windowing = x.TakenBack
	return model.Windowing{Strategy: f0, Site: f1, Assigned: f2, Grouped: f3, Retractions: f4, Several: f5, TakenBack: f6}
}
var _ model.WindowingStrategy
var _ func(model.WindowingStrategy) string = model.WindowingStrategy.String
var _ func(_ model.WindowingStrategy, w model.Window) model.Timestamp = model.WindowingStrategy.Expiry
var _ = func(a, b model.WindowingStrategy) bool { return a == b }
var _ = func(x model.WindowingStrategy) model.WindowingStrategy {
	var f0 model.WindowFn = x.Windows
	var f1 model.Trigger = x.Trigger
	var f2 time.Duration = x.Lateness
	var f3 model.PaneMode = x.Panes
	var f4 model.PaneBehavior = x.OnTime
	var f5 model.PaneBehavior = x.Closing
	var f6 model.TimestampCombiner = x.Timestamps
	var f7 bool = x.MayFinish
	return model.WindowingStrategy{Windows: f0, Trigger: f1, Lateness: f2, Panes: f3, OnTime: f4, Closing: f5, Timestamps: f6, MayFinish: f7}
}
var _ func() model.Option = model.WithRetractions
