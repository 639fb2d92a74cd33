package declared

// What 15d1c06 offered in package model/state.

import (
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"iter"
	"time"
)

var _ state.Bag[string]
var _ func(_ state.Bag[string], s state.Scope, v string) = state.Bag[string].Add
var _ func(_ state.Bag[string], s state.Scope) iter.Seq[string] = state.Bag[string].All
var _ func(_ state.Bag[string], s state.Scope) int = state.Bag[string].Len
var _ func(_ state.Bag[string], s state.Scope) = state.Bag[string].Clear
var _ = func(a, b state.Bag[string]) bool { return a == b }
var _ state.Cell
var _ func(state.Cell) string = state.Cell.Name
var _ state.Combining[string, int, float64]
var _ func(_ state.Combining[string, int, float64], s state.Scope) float64 = state.Combining[string, int, float64].Get
var _ func(_ state.Combining[string, int, float64], s state.Scope) (o float64, ok bool) = state.Combining[string, int, float64].Lookup
var _ func(_ state.Combining[string, int, float64], s state.Scope, v string) = state.Combining[string, int, float64].Add
var _ func(_ state.Combining[string, int, float64], s state.Scope) = state.Combining[string, int, float64].Clear
var _ = func(a, b state.Combining[string, int, float64]) bool { return a == b }
var _ state.EventTimer
var _ func(_ state.EventTimer, s state.Scope, at model.Timestamp) = state.EventTimer.Set
var _ func(_ state.EventTimer, s state.Scope, at model.Timestamp, output model.Timestamp) = state.EventTimer.SetWithOutput
var _ func(_ state.EventTimer, s state.Scope) = state.EventTimer.Clear
var _ = func(a, b state.EventTimer) bool { return a == b }
var _ state.EventTimerFamily
var _ func(_ state.EventTimerFamily, s state.Scope, tag string, at model.Timestamp) = state.EventTimerFamily.Set
var _ func(_ state.EventTimerFamily, s state.Scope, tag string, at model.Timestamp, output model.Timestamp) = state.EventTimerFamily.SetWithOutput
var _ func(_ state.EventTimerFamily, s state.Scope, tag string) = state.EventTimerFamily.Clear
var _ = func(a, b state.EventTimerFamily) bool { return a == b }
var _ func(d time.Duration) state.Option = state.ExpireAfterEventTime
var _ func(d time.Duration) state.Option = state.ExpireAfterProcessingTime
var _ func(s state.Scope) model.Timestamp = state.Expiry
var _ state.Local
var _ func(*state.Local) error = (*state.Local).Err
var _ func(*state.Local) []state.LocalTimer = (*state.Local).Timers
var _ func(_ *state.Local, t model.Timestamp) (due []state.LocalTimer) = (*state.Local).AdvanceWatermark
var _ func(_ *state.Local, t model.Timestamp) (due []state.LocalTimer) = (*state.Local).AdvanceProcessingTime
var _ state.LocalTimer
var _ = func(a, b state.LocalTimer) bool { return a == b }
var _ = func(x state.LocalTimer) state.LocalTimer {
	var f0 string = x.Name
	var f1 string = x.Tag
	var f2 model.Timestamp = x.At
	var f3 model.Timestamp = x.Output
	var f4 bool = x.HasOutput
	return state.LocalTimer{Name: f0, Tag: f1, At: f2, Output: f3, HasOutput: f4}
}
var _ state.Map[string, int]
var _ func(_ state.Map[string, int], s state.Scope, k string) int = state.Map[string, int].Get
var _ func(_ state.Map[string, int], s state.Scope, k string) (v int, ok bool) = state.Map[string, int].Lookup
var _ func(_ state.Map[string, int], s state.Scope, k string, v int) = state.Map[string, int].Put
var _ func(_ state.Map[string, int], s state.Scope, k string) = state.Map[string, int].Remove
var _ func(_ state.Map[string, int], s state.Scope) iter.Seq2[string, int] = state.Map[string, int].All
var _ func(_ state.Map[string, int], s state.Scope) int = state.Map[string, int].Len
var _ func(_ state.Map[string, int], s state.Scope) = state.Map[string, int].Clear
var _ = func(a, b state.Map[string, int]) bool { return a == b }
var _ state.Multimap[string, int]
var _ func(_ state.Multimap[string, int], s state.Scope, k string, v int) = state.Multimap[string, int].Add
var _ func(_ state.Multimap[string, int], s state.Scope, k string) iter.Seq[int] = state.Multimap[string, int].Values
var _ func(_ state.Multimap[string, int], s state.Scope, k string) bool = state.Multimap[string, int].Has
var _ func(_ state.Multimap[string, int], s state.Scope, k string) = state.Multimap[string, int].Remove
var _ func(_ state.Multimap[string, int], s state.Scope) iter.Seq[string] = state.Multimap[string, int].Keys
var _ func(_ state.Multimap[string, int], s state.Scope) iter.Seq2[string, int] = state.Multimap[string, int].All
var _ func(_ state.Multimap[string, int], s state.Scope) = state.Multimap[string, int].Clear
var _ = func(a, b state.Multimap[string, int]) bool { return a == b }
var _ func(name string, opts ...state.Option) state.Bag[string] = state.NewBag[string]
var _ func(name string, by model.Combiner[string, int, float64], opts ...state.Option) state.Combining[string, int, float64] = state.NewCombining[string, int, float64]
var _ func(name string) state.EventTimer = state.NewEventTimer
var _ func(name string) state.EventTimerFamily = state.NewEventTimerFamily
var _ func(cells ...state.Cell) *state.Local = state.NewLocal
var _ func(name string, opts ...state.Option) state.Map[string, int] = state.NewMap[string, int]
var _ func(name string, opts ...state.Option) state.Multimap[string, int] = state.NewMultimap[string, int]
var _ func(name string, opts ...state.Option) state.OrderedList[string] = state.NewOrderedList[string]
var _ func(name string) state.ProcessingTimer = state.NewProcessingTimer
var _ func(name string) state.ProcessingTimerFamily = state.NewProcessingTimerFamily
var _ func(name string, opts ...state.Option) state.Set[string] = state.NewSet[string]
var _ func(name string, opts ...state.Option) state.Value[string] = state.NewValue[string]
var _ func(s state.Scope) model.Timestamp = state.Now
var _ state.Option
var _ state.OrderedList[string]
var _ func(_ state.OrderedList[string], s state.Scope, at model.Timestamp, v string) = state.OrderedList[string].Add
var _ func(_ state.OrderedList[string], s state.Scope) iter.Seq2[model.Timestamp, string] = state.OrderedList[string].All
var _ func(_ state.OrderedList[string], s state.Scope, from model.Timestamp, to model.Timestamp) iter.Seq2[model.Timestamp, string] = state.OrderedList[string].Range
var _ func(_ state.OrderedList[string], s state.Scope) int = state.OrderedList[string].Len
var _ func(_ state.OrderedList[string], s state.Scope, from model.Timestamp, to model.Timestamp) = state.OrderedList[string].ClearRange
var _ func(_ state.OrderedList[string], s state.Scope) = state.OrderedList[string].Clear
var _ = func(a, b state.OrderedList[string]) bool { return a == b }
var _ state.ProcessingTimer
var _ func(_ state.ProcessingTimer, s state.Scope, at model.Timestamp) = state.ProcessingTimer.Set
var _ func(_ state.ProcessingTimer, s state.Scope, d time.Duration) = state.ProcessingTimer.SetAfter
var _ func(_ state.ProcessingTimer, s state.Scope, at model.Timestamp, output model.Timestamp) = state.ProcessingTimer.SetWithOutput
var _ func(_ state.ProcessingTimer, s state.Scope) = state.ProcessingTimer.Clear
var _ = func(a, b state.ProcessingTimer) bool { return a == b }
var _ state.ProcessingTimerFamily
var _ func(_ state.ProcessingTimerFamily, s state.Scope, tag string, at model.Timestamp) = state.ProcessingTimerFamily.Set
var _ func(_ state.ProcessingTimerFamily, s state.Scope, tag string, d time.Duration) = state.ProcessingTimerFamily.SetAfter
var _ func(_ state.ProcessingTimerFamily, s state.Scope, tag string, at model.Timestamp, output model.Timestamp) = state.ProcessingTimerFamily.SetWithOutput
var _ func(_ state.ProcessingTimerFamily, s state.Scope, tag string) = state.ProcessingTimerFamily.Clear
var _ = func(a, b state.ProcessingTimerFamily) bool { return a == b }
var _ state.Scope
var _ state.Set[string]
var _ func(_ state.Set[string], s state.Scope, t string) (fresh bool) = state.Set[string].Add
var _ func(_ state.Set[string], s state.Scope, t string) bool = state.Set[string].Has
var _ func(_ state.Set[string], s state.Scope, t string) bool = state.Set[string].Remove
var _ func(_ state.Set[string], s state.Scope) iter.Seq[string] = state.Set[string].All
var _ func(_ state.Set[string], s state.Scope) int = state.Set[string].Len
var _ func(_ state.Set[string], s state.Scope) = state.Set[string].Clear
var _ = func(a, b state.Set[string]) bool { return a == b }
var _ state.Value[string]
var _ func(_ state.Value[string], s state.Scope) string = state.Value[string].Get
var _ func(_ state.Value[string], s state.Scope) (t string, ok bool) = state.Value[string].Lookup
var _ func(_ state.Value[string], s state.Scope, t string) = state.Value[string].Set
var _ func(_ state.Value[string], s state.Scope) = state.Value[string].Clear
var _ = func(a, b state.Value[string]) bool { return a == b }
