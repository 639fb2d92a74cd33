package declared

// What 15d1c06 offered in package testing/reference.

import (
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/reference"
)

var _ reference.Drop
var _ = func(a, b reference.Drop) bool { return a == b }
var _ = func(x reference.Drop) reference.Drop {
	var f0 int = x.Step
	var f1 int = x.Key
	var f2 int = x.Value
	var f3 model.Timestamp = x.At
	var f4 model.Window = x.Window
	var f5 model.Timestamp = x.Watermark
	var f6 model.DropReason = x.Reason
	return reference.Drop{Step: f0, Key: f1, Value: f2, At: f3, Window: f4, Watermark: f5, Reason: f6}
}
var _ reference.Element
var _ = func(a, b reference.Element) bool { return a == b }
var _ = func(x reference.Element) reference.Element {
	var f0 int = x.Key
	var f1 int = x.Value
	var f2 model.Timestamp = x.At
	var f3 model.Window = x.Window
	var f4 bool = x.Retraction
	var f5 int = x.Update
	return reference.Element{Key: f0, Value: f1, At: f2, Window: f3, Retraction: f4, Update: f5}
}
var _ func(strategy model.WindowingStrategy, steps []reference.Step, result func(values []int) []int) reference.Result = reference.Evaluate
var _ reference.Pane
var _ = func(x reference.Pane) reference.Pane {
	var f0 int = x.Step
	var f1 int = x.Key
	var f2 model.Window = x.Window
	var f3 model.Pane = x.Pane
	var f4 model.Timestamp = x.At
	var f5 []int = x.Values
	return reference.Pane{Step: f0, Key: f1, Window: f2, Pane: f3, At: f4, Values: f5}
}
var _ reference.Result
var _ = func(x reference.Result) reference.Result {
	var f0 []reference.Pane = x.Panes
	var f1 []reference.Drop = x.Drops
	var f2 []model.Timestamp = x.Watermarks
	var f3 int64 = x.OnTime
	var f4 int64 = x.Late
	var f5 int64 = x.Dropped
	var f6 int64 = x.Windowless
	return reference.Result{Panes: f0, Drops: f1, Watermarks: f2, OnTime: f3, Late: f4, Dropped: f5, Windowless: f6}
}
var _ reference.Step
var _ = func(x reference.Step) reference.Step {
	var f0 model.Timestamp = x.Now
	var f1 []reference.Element = x.Elements
	var f2 model.Timestamp = x.Watermark
	return reference.Step{Now: f0, Elements: f1, Watermark: f2}
}
