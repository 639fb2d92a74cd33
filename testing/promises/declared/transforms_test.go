package declared

// What 15d1c06 offered in package transforms.

import (
	"context"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
	"iter"
	"time"
)

var _ func(a int, b int) int = transforms.Add[int]
var _ func(c model.PCollection[string]) transforms.Side[[]string] = transforms.AsIterable[string]
var _ func(c model.PCollection[model.KV[string, int]]) transforms.Side[transforms.MapView[string, int]] = transforms.AsMap[string, int]
var _ func(c model.PCollection[model.KV[string, int]]) transforms.Side[transforms.MultimapView[string, int]] = transforms.AsMultimap[string, int]
var _ func(c model.PCollection[string]) transforms.Side[string] = transforms.AsSingleton[string]
var _ func(c model.PCollection[string], none string) transforms.Side[string] = transforms.AsSingletonOr[string]
var _ func(c model.PCollection[string], calls transforms.Calls, fn func(context.Context, string) (int, error), opts ...model.Option) model.PCollection[int] = transforms.Async[string, int]
var _ func(c model.PCollection[string], calls transforms.Calls, n int, fn func(context.Context, []string) ([]int, error), opts ...model.Option) model.PCollection[int] = transforms.AsyncBatches[string, int]
var _ func(c model.PCollection[string], calls transforms.Calls, n int, fn func(context.Context, []string) ([]int, error), opts ...model.Option) (model.PCollection[int], model.PCollection[transforms.DeadLetter[string]]) = transforms.AsyncBatchesWithDeadLetters[string, int]
var _ func(c model.PCollection[string], calls transforms.Calls, fn func(context.Context, string) (int, error), opts ...model.Option) (model.PCollection[int], model.PCollection[transforms.DeadLetter[string]]) = transforms.AsyncWithDeadLetters[string, int]
var _ transforms.Batches
var _ = func(a, b transforms.Batches) bool { return a == b }
var _ = func(x transforms.Batches) transforms.Batches {
	var f0 int = x.Values
	var f1 int = x.Bytes
	var f2 time.Duration = x.Wait
	return transforms.Batches{Values: f0, Bytes: f1, Wait: f2}
}
var _ func(a transforms.Side[string], b transforms.Side[int]) transforms.Side[transforms.Pair[string, int]] = transforms.Both[string, int]
var _ transforms.Calls
var _ = func(a, b transforms.Calls) bool { return a == b }
var _ = func(x transforms.Calls) transforms.Calls {
	var f0 int = x.AtOnce
	var f1 time.Duration = x.Timeout
	var f2 int = x.Attempts
	var f3 time.Duration = x.Pause
	var f4 bool = x.Unordered
	return transforms.Calls{AtOnce: f0, Timeout: f1, Attempts: f2, Pause: f3, Unordered: f4}
}
var _ transforms.Change[string]
var _ = func(a, b transforms.Change[string]) bool { return a == b }
var _ = func(x transforms.Change[string]) transforms.Change[string] {
	var f0 transforms.ChangeKind = x.Kind
	var f1 string = x.Old
	var f2 string = x.New
	return transforms.Change[string]{Kind: f0, Old: f1, New: f2}
}
var _ transforms.ChangeKind
var _ func(transforms.ChangeKind) string = transforms.ChangeKind.String
var _ func(transforms.ChangeKind) ([]byte, error) = transforms.ChangeKind.MarshalText
var _ func(_ *transforms.ChangeKind, text []byte) error = (*transforms.ChangeKind).UnmarshalText
var _ = func(x uint8) transforms.ChangeKind { return transforms.ChangeKind(x) }
var _ func(c model.PCollection[string], opts ...model.Option) model.PCollection[transforms.Change[string]] = transforms.Changes[string]
var _ func(a model.PCollection[model.KV[string, int]], b model.PCollection[model.KV[string, float64]], fn func(k string, a []int, b []float64, emit func(int64)), opts ...model.Option) model.PCollection[int64] = transforms.CoGroup[string, int, float64, int64]
var _ func(a model.PCollection[model.KV[string, int]], b model.PCollection[model.KV[string, float64]], c model.PCollection[model.KV[string, int64]], fn func(k string, a []int, b []float64, c []int64, emit func(bool)), opts ...model.Option) model.PCollection[bool] = transforms.CoGroup3[string, int, float64, int64, bool]
var _ func(a model.PCollection[model.KV[string, int]], b model.PCollection[model.KV[string, float64]], c model.PCollection[model.KV[string, int64]], d model.PCollection[model.KV[string, bool]], fn func(k string, a []int, b []float64, c []int64, d []bool, emit func(uint8)), opts ...model.Option) model.PCollection[uint8] = transforms.CoGroup4[string, int, float64, int64, bool, uint8]
var _ func(a model.PCollection[model.KV[string, int]], b model.PCollection[model.KV[string, float64]], c model.PCollection[model.KV[string, int64]], d model.PCollection[model.KV[string, bool]], e model.PCollection[model.KV[string, uint8]], fn func(k string, a []int, b []float64, c []int64, d []bool, e []uint8, emit func(int32)), opts ...model.Option) model.PCollection[int32] = transforms.CoGroup5[string, int, float64, int64, bool, uint8, int32]
var _ func(first func() transforms.Combiner[string, int, float64], second func() transforms.Combiner[string, int64, bool], result func(float64, bool) uint8) func() transforms.Combiner[string, transforms.Pair[int, int64], uint8] = transforms.Combine2[string, int, float64, int64, bool, uint8]
var _ func(c model.PCollection[string], by func() transforms.Combiner[string, int, float64], opts ...model.Option) model.PCollection[float64] = transforms.CombineGlobally[string, int, float64]
var _ func(c model.PCollection[model.KV[string, int]], by func() transforms.Combiner[int, float64, int64], opts ...model.Option) model.PCollection[model.KV[string, int64]] = transforms.CombinePerKey[string, int, float64, int64]
var _ func(transforms.Combiner[string, int, float64]) = func(model.Combiner[string, int, float64]) {}
var _ func(name string, in model.PCollection[string], build func(model.PCollection[string]) string, opts ...model.Option) (out string) = transforms.Composite[model.PCollection[string], string]
var _ func(c model.PCollection[string], opts ...model.Option) (out model.PCollection[model.KV[string, int64]]) = transforms.Count[string]
var _ func() transforms.Combiner[string, int64, int64] = transforms.Counting[string]
var _ func(p *model.Pipeline, values ...string) model.PCollection[string] = transforms.Create[string]
var _ func(p *model.Pipeline, values []string, opts ...model.Option) model.PCollection[string] = transforms.CreateList[string]
var _ transforms.DeadLetter[string]
var _ = func(a, b transforms.DeadLetter[string]) bool { return a == b }
var _ = func(x transforms.DeadLetter[string]) transforms.DeadLetter[string] {
	var f0 string = x.Element
	var f1 string = x.Cause
	var f2 int = x.Attempts
	return transforms.DeadLetter[string]{Element: f0, Cause: f1, Attempts: f2}
}
var _ func(c model.PCollection[string], key func(string) int, within time.Duration, opts ...model.Option) model.PCollection[string] = transforms.Deduplicate[string, int]
var _ func(c model.PCollection[string], key func(string) int, within time.Duration, opts ...model.Option) model.PCollection[string] = transforms.DeduplicateByProcessingTime[string, int]
var _ transforms.ChangeKind = transforms.Delete
var _ = map[bool]int{false: 0, transforms.Delete == 3: 1} // its value
var _ func(c model.PCollection[string], opts ...model.Option) (out model.PCollection[string]) = transforms.Distinct[string]
var _ func(c model.PCollection[string], fn func(ctx context.Context, e transforms.Element[string], out transforms.Output[int]) error, opts ...model.Option) model.PCollection[int] = transforms.Do[string, int]
var _ func(c model.PCollection[string], fn func(ctx context.Context, e transforms.Element[string], a transforms.Output[int], b transforms.Output[float64]) error, opts ...model.Option) (model.PCollection[int], model.PCollection[float64]) = transforms.Do2[string, int, float64]
var _ func(c model.PCollection[string], fn func(ctx context.Context, e transforms.Element[string], a transforms.Output[int], b transforms.Output[float64], c transforms.Output[int64]) error, opts ...model.Option) (model.PCollection[int], model.PCollection[float64], model.PCollection[int64]) = transforms.Do3[string, int, float64, int64]
var _ transforms.DoFn[string, int]
var _ func(_ transforms.DoFn[string, int], ctx context.Context, e transforms.Element[string], out transforms.Output[int]) error = transforms.DoFn[string, int].Process

type transformsStub1 struct{}

func (transformsStub1) Process(ctx context.Context, e transforms.Element[string], out transforms.Output[int]) error {
	panic(0)
}

var _ transforms.DoFn[string, int] = transformsStub1{} // a user's own
var _ func(c model.PCollection[model.KV[string, int]], cells []state.Cell, fn func(ctx context.Context, e *transforms.Keyed[string, int], out transforms.Output[float64]) error, opts ...model.Option) model.PCollection[float64] = transforms.DoKeyed[string, int, float64]
var _ func(c model.PCollection[string], side transforms.Side[int], fn func(ctx context.Context, e transforms.Element[string], side int, out transforms.Output[float64]) error, opts ...model.Option) model.PCollection[float64] = transforms.DoWith[string, int, float64]
var _ func(c model.PCollection[string], opts ...model.Option) model.PCollection[string] = transforms.EachPane[string]
var _ func(transforms.Element[string]) = func(model.Element[string]) {}
var _ func(c model.PCollection[model.KV[string, int]], after time.Duration, opts ...model.Option) (out model.PCollection[model.KV[string, int]]) = transforms.ExpiringTable[string, int]
var _ transforms.Extreme[string]
var _ = func(a, b transforms.Extreme[string]) bool { return a == b }
var _ = func(x transforms.Extreme[string]) transforms.Extreme[string] {
	var f0 bool = x.Some
	var f1 string = x.Value
	return transforms.Extreme[string]{Some: f0, Value: f1}
}
var _ func(value func(string) int, by func() transforms.Combiner[int, float64, int64]) func() transforms.Combiner[string, float64, int64] = transforms.Field[string, int, float64, int64]
var _ func(c model.PCollection[model.KV[string, int]], grid transforms.Grid, between func(before int, after int, part float64) int, opts ...model.Option) model.PCollection[model.KV[string, int]] = transforms.FillGaps[string, int]
var _ func(c model.PCollection[string], keep func(string) bool, opts ...model.Option) model.PCollection[string] = transforms.Filter[string]
var _ func(c model.PCollection[string], fn func(v *string, out *int) (keep bool), opts ...model.Option) model.PCollection[int] = transforms.FilterMap[string, int]
var _ func(c model.PCollection[string], side transforms.Side[int], keep func(string, int) bool, opts ...model.Option) model.PCollection[string] = transforms.FilterWith[string, int]
var _ transforms.Firing[string]
var _ = func(a, b transforms.Firing[string]) bool { return a == b }
var _ = func(x transforms.Firing[string]) transforms.Firing[string] {
	var f0 state.Scope = x.Scope
	var f1 string = x.Key
	var f2 string = x.Timer
	var f3 string = x.Tag
	var f4 model.Timestamp = x.At
	var f5 model.Meta = x.Meta
	return transforms.Firing[string]{Scope: f0, Key: f1, Timer: f2, Tag: f3, At: f4, Meta: f5}
}
var _ func(c model.PCollection[string], fn func(string) iter.Seq[int], opts ...model.Option) model.PCollection[int] = transforms.FlatMap[string, int]
var _ func(cs ...model.PCollection[string]) model.PCollection[string] = transforms.Flatten[string]
var _ transforms.Flusher
var _ func(transforms.Flusher, context.Context) error = transforms.Flusher.Flush

type transformsStub2 struct{}

func (transformsStub2) Flush(context.Context) error { panic(0) }

var _ transforms.Flusher = transformsStub2{} // a user's own
var _ func(c model.PCollection[string], fn func(string), opts ...model.Option) = transforms.ForEach[string]
var _ func(c model.PCollection[string], fn func(context.Context, transforms.Element[string]) error, opts ...model.Option) = transforms.ForEachElement[string]
var _ func(a model.PCollection[model.KV[string, int]], b model.PCollection[model.KV[string, float64]], fn func(k string, a int, b float64, inA bool, inB bool) int64, opts ...model.Option) model.PCollection[int64] = transforms.FullJoin[string, int, float64, int64]
var _ func(a model.PCollection[model.KV[string, int]], b model.PCollection[model.KV[string, float64]], within transforms.Within, fn func(k string, a int, b float64, inA bool, inB bool) int64, opts ...model.Option) model.PCollection[int64] = transforms.FullJoinWithin[string, int, float64, int64]
var _ func(p *model.Pipeline, numbers source.Sequence, opts ...model.Option) model.PCollection[int64] = transforms.GenerateSequence
var _ transforms.Grid
var _ = func(a, b transforms.Grid) bool { return a == b }
var _ = func(x transforms.Grid) transforms.Grid {
	var f0 time.Duration = x.Every
	var f1 time.Duration = x.MaxGap
	return transforms.Grid{Every: f0, MaxGap: f1}
}
var _ func(c model.PCollection[model.KV[string, int]], opts ...model.Option) model.PCollection[model.KV[string, iter.Seq[int]]] = transforms.GroupByKey[string, int]
var _ func(c model.PCollection[model.KV[string, int]], most transforms.Batches, opts ...model.Option) model.PCollection[model.KV[string, []int]] = transforms.GroupIntoBatches[string, int]
var _ func(c model.PCollection[model.KV[string, int]], gap time.Duration, ends func(int) bool, opts ...model.Option) model.PCollection[model.KV[string, transforms.Session[int]]] = transforms.GroupIntoSessions[string, int]
var _ func(p *model.Pipeline, opts ...model.Option) model.PCollection[struct{}] = transforms.Impulse
var _ transforms.ChangeKind = transforms.Insert
var _ = map[bool]int{false: 0, transforms.Insert == 1: 1} // its value
var _ transforms.Instancer[string, int]
var _ func(transforms.Instancer[string, int]) transforms.DoFn[string, int] = transforms.Instancer[string, int].Instance

type transformsStub3 struct{}

func (transformsStub3) Instance() transforms.DoFn[string, int] { panic(0) }

var _ transforms.Instancer[string, int] = transformsStub3{} // a user's own
var _ func(transforms.Inverter[string, int]) = func(model.Inverter[string, int]) {}
var _ func(a model.PCollection[model.KV[string, int]], b model.PCollection[model.KV[string, float64]], fn func(string, int, float64) int64, opts ...model.Option) model.PCollection[int64] = transforms.Join[string, int, float64, int64]
var _ func(c model.PCollection[model.KV[string, int]], table model.PCollection[model.KV[string, float64]], fn func(k string, a int, b float64, found bool) int64, opts ...model.Option) model.PCollection[int64] = transforms.JoinAsOf[string, int, float64, int64]
var _ func(left model.PCollection[model.KV[string, float64]], right model.PCollection[model.KV[int, int64]], foreignKey func(k string, a float64) int, fn func(k string, a float64, b int64) bool, opts ...model.Option) model.PCollection[model.KV[string, bool]] = transforms.JoinByForeignKey[string, int, float64, int64, bool]
var _ func(a model.PCollection[model.KV[string, int]], b model.PCollection[model.KV[string, float64]], within transforms.Within, fn func(string, int, float64) int64, opts ...model.Option) model.PCollection[int64] = transforms.JoinWithin[string, int, float64, int64]
var _ func(c model.PCollection[int], key func(int) string, opts ...model.Option) model.PCollection[model.KV[string, int]] = transforms.KeyBy[string, int]
var _ transforms.KeyPart[string]
var _ = func(a, b transforms.KeyPart[string]) bool { return a == b }
var _ = func(x transforms.KeyPart[string]) transforms.KeyPart[string] {
	var f0 string = x.Key
	var f1 uint32 = x.Part
	return transforms.KeyPart[string]{Key: f0, Part: f1}
}
var _ transforms.Keyed[string, int]
var _ = func(a, b transforms.Keyed[string, int]) bool { return a == b }
var _ = func(x transforms.Keyed[string, int]) transforms.Keyed[string, int] {
	var f0 state.Scope = x.Scope
	var f1 string = x.Key
	var f2 int = x.Value
	var f3 model.Meta = x.Meta
	return transforms.Keyed[string, int]{Scope: f0, Key: f1, Value: f2, Meta: f3}
}
var _ transforms.KeyedDoFn[string, int, float64]
var _ func(transforms.KeyedDoFn[string, int, float64]) []state.Cell = transforms.KeyedDoFn[string, int, float64].Cells
var _ func(_ transforms.KeyedDoFn[string, int, float64], ctx context.Context, e *transforms.Keyed[string, int], out transforms.Output[float64]) error = transforms.KeyedDoFn[string, int, float64].Process

type transformsStub4 struct{}

func (transformsStub4) Cells() []state.Cell { panic(0) }
func (transformsStub4) Process(ctx context.Context, e *transforms.Keyed[string, int], out transforms.Output[float64]) error {
	panic(0)
}

var _ transforms.KeyedDoFn[string, int, float64] = transformsStub4{} // a user's own
var _ transforms.KeyedInstancer[string, int, float64]
var _ func(transforms.KeyedInstancer[string, int, float64]) transforms.KeyedDoFn[string, int, float64] = transforms.KeyedInstancer[string, int, float64].Instance

type transformsStub5 struct{}

func (transformsStub5) Instance() transforms.KeyedDoFn[string, int, float64] { panic(0) }

var _ transforms.KeyedInstancer[string, int, float64] = transformsStub5{} // a user's own
var _ func(c model.PCollection[model.KV[string, int]], opts ...model.Option) model.PCollection[string] = transforms.Keys[string, int]
var _ func(c model.PCollection[model.KV[string, int]], opts ...model.Option) model.PCollection[model.KV[string, int]] = transforms.LatestPerKey[string, int]
var _ func(a model.PCollection[model.KV[string, int]], b model.PCollection[model.KV[string, float64]], fn func(k string, a int, b float64, found bool) int64, opts ...model.Option) model.PCollection[int64] = transforms.LeftJoin[string, int, float64, int64]
var _ func(left model.PCollection[model.KV[string, float64]], right model.PCollection[model.KV[int, int64]], foreignKey func(k string, a float64) int, fn func(k string, a float64, b int64, found bool) bool, opts ...model.Option) model.PCollection[model.KV[string, bool]] = transforms.LeftJoinByForeignKey[string, int, float64, int64, bool]
var _ func(a model.PCollection[model.KV[string, int]], b model.PCollection[model.KV[string, float64]], within transforms.Within, fn func(k string, a int, b float64, found bool) int64, opts ...model.Option) model.PCollection[int64] = transforms.LeftJoinWithin[string, int, float64, int64]
var _ func(c model.PCollection[string], n int, per time.Duration, opts ...model.Option) model.PCollection[string] = transforms.LimitRate[string]
var _ func(before int, after int, part float64) int = transforms.Linear[int]
var _ func(c model.PCollection[string], fn func(string) int, opts ...model.Option) model.PCollection[int] = transforms.Map[string, int]
var _ func(c model.PCollection[string], fn func(transforms.Element[string]) int, opts ...model.Option) model.PCollection[int] = transforms.MapElement[string, int]
var _ transforms.MapView[string, int]
var _ func(_ transforms.MapView[string, int], k string) (value int, ok bool) = transforms.MapView[string, int].Get
var _ func(transforms.MapView[string, int]) int = transforms.MapView[string, int].Len
var _ func(transforms.MapView[string, int]) iter.Seq2[string, int] = transforms.MapView[string, int].All
var _ = func(a, b transforms.MapView[string, int]) bool { return a == b }
var _ func(m map[string]int) transforms.MapView[string, int] = transforms.MapViewOf[string, int]
var _ func(c model.PCollection[string], side transforms.Side[int], fn func(string, int) float64, opts ...model.Option) model.PCollection[float64] = transforms.MapWith[string, int, float64]
var _ transforms.Match[string]
var _ func(_ transforms.Match[string], step string) iter.Seq2[model.Timestamp, string] = transforms.Match[string].All
var _ func(_ transforms.Match[string], step string) (v string) = transforms.Match[string].Last
var _ func(_ transforms.Match[string], step string) int = transforms.Match[string].Len
var _ func(transforms.Match[string]) model.Timestamp = transforms.Match[string].Start
var _ func(transforms.Match[string]) model.Timestamp = transforms.Match[string].End
var _ = func(a, b transforms.Match[string]) bool { return a == b }
var _ = func(x transforms.Match[string]) transforms.Match[string] {
	var f0 model.Timestamp = x.Timestamp
	return transforms.Match[string]{Timestamp: f0}
}
var _ func(c model.PCollection[model.KV[string, int]], pattern transforms.Pattern[int], fn func(string, transforms.Match[int]) float64, opts ...model.Option) model.PCollection[float64] = transforms.MatchPattern[string, int, float64]
var _ func() transforms.Combiner[string, transforms.Extreme[string], string] = transforms.Max[string]
var _ func() transforms.Combiner[int, transforms.MeanAccumulator, float64] = transforms.Mean[int]
var _ transforms.MeanAccumulator
var _ = func(a, b transforms.MeanAccumulator) bool { return a == b }
var _ = func(x transforms.MeanAccumulator) transforms.MeanAccumulator {
	var f0 float64 = x.Sum
	var f1 int64 = x.Count
	return transforms.MeanAccumulator{Sum: f0, Count: f1}
}
var _ func() transforms.Combiner[string, transforms.Extreme[string], string] = transforms.Min[string]
var _ transforms.MultimapView[string, int]
var _ func(_ transforms.MultimapView[string, int], k string) []int = transforms.MultimapView[string, int].Get
var _ func(transforms.MultimapView[string, int]) int = transforms.MultimapView[string, int].Len
var _ func(transforms.MultimapView[string, int]) iter.Seq2[string, []int] = transforms.MultimapView[string, int].All
var _ = func(a, b transforms.MultimapView[string, int]) bool { return a == b }
var _ func(m map[string][]int) transforms.MultimapView[string, int] = transforms.MultimapViewOf[string, int]
var _ func(err error) error = transforms.NoDeadLetter

func constraint6[N transforms.Number](n N) N { return n }

var _ = constraint6[float64]
var _ transforms.Opener
var _ func(transforms.Opener, context.Context) error = transforms.Opener.Open

type transformsStub7 struct{}

func (transformsStub7) Open(context.Context) error { panic(0) }

var _ transforms.Opener = transformsStub7{} // a user's own
var _ func(c model.PCollection[model.KV[string, int]], ties func(a int, b int) int, opts ...model.Option) model.PCollection[model.KV[string, int]] = transforms.OrderByTime[string, int]
var _ transforms.Output[string]
var _ func(_ transforms.Output[string], v string) = transforms.Output[string].Emit
var _ func(_ transforms.Output[string], t model.Timestamp, v string) = transforms.Output[string].EmitAt
var _ = func(a, b transforms.Output[string]) bool { return a == b }
var _ func(take func(e transforms.Element[string])) transforms.Output[string] = transforms.OutputTo[string]
var _ transforms.Pair[string, int]
var _ = func(a, b transforms.Pair[string, int]) bool { return a == b }
var _ = func(x transforms.Pair[string, int]) transforms.Pair[string, int] {
	var f0 string = x.A
	var f1 int = x.B
	return transforms.Pair[string, int]{A: f0, B: f1}
}
var _ func(c model.PCollection[string], fn transforms.DoFn[string, int], opts ...model.Option) model.PCollection[int] = transforms.ParDo[string, int]
var _ func(c model.PCollection[model.KV[string, int]], fn transforms.KeyedDoFn[string, int, float64], opts ...model.Option) model.PCollection[float64] = transforms.ParDoKeyed[string, int, float64]
var _ func(c model.PCollection[string], n int, part func(string) int, opts ...model.Option) []model.PCollection[string] = transforms.Partition[string]
var _ transforms.Pattern[string]
var _ = func(x transforms.Pattern[string]) transforms.Pattern[string] {
	var f0 []transforms.Step[string] = x.Steps
	var f1 time.Duration = x.Within
	var f2 bool = x.Overlapping
	var f3 func(a string, b string) int = x.Ties
	return transforms.Pattern[string]{Steps: f0, Within: f1, Overlapping: f2, Ties: f3}
}
var _ func(p *model.Pipeline, instants source.Periodic, opts ...model.Option) model.PCollection[model.Timestamp] = transforms.PeriodicImpulse
var _ func(err error) error = transforms.Permanent
var _ func(c model.PCollection[string], opts ...model.Option) = transforms.Print[string]
var _ func(p *model.Pipeline, src source.Source[string], opts ...model.Option) model.PCollection[string] = transforms.Read[string]
var _ func(c model.PCollection[model.KV[string, int]], fn func(int, int) int, opts ...model.Option) model.PCollection[model.KV[string, int]] = transforms.Reduce[string, int]
var _ func(c model.PCollection[string], opts ...model.Option) model.PCollection[string] = transforms.Reshuffle[string]
var _ func(c model.PCollection[string], n int, opts ...model.Option) (out model.PCollection[[]string]) = transforms.Sample[string]
var _ func(c model.PCollection[model.KV[string, int]], n int, opts ...model.Option) (out model.PCollection[model.KV[string, []int]]) = transforms.SamplePerKey[string, int]
var _ transforms.Session[string]
var _ = func(x transforms.Session[string]) transforms.Session[string] {
	var f0 model.Timestamp = x.First
	var f1 model.Timestamp = x.Last
	var f2 []string = x.Values
	return transforms.Session[string]{First: f0, Last: f1, Values: f2}
}
var _ transforms.Side[string]
var _ func(c model.PCollection[string], d time.Duration, opts ...model.Option) (rest model.PCollection[string], ahead model.PCollection[string]) = transforms.SplitAhead[string]
var _ func(a model.PCollection[model.KV[string, int]], b model.PCollection[model.KV[string, float64]], opts ...model.Option) (as model.PCollection[model.KV[transforms.KeyPart[string], int]], bs model.PCollection[model.KV[transforms.KeyPart[string], float64]]) = transforms.SpreadHotKeys[string, int, float64]
var _ transforms.Step[string]
var _ = func(x transforms.Step[string]) transforms.Step[string] {
	var f0 string = x.Name
	var f1 func(v string, sofar transforms.Match[string]) bool = x.Where
	var f2 bool = x.Next
	var f3 int = x.Min
	var f4 int = x.Max
	var f5 bool = x.Not
	return transforms.Step[string]{Name: f0, Where: f1, Next: f2, Min: f3, Max: f4, Not: f5}
}
var _ func() transforms.Combiner[int, int, int] = transforms.Sum[int]
var _ func(table model.PCollection[model.KV[string, int]], until model.Trigger, opts ...model.Option) (out model.PCollection[model.KV[string, int]]) = transforms.Suppress[string, int]
var _ func(c model.PCollection[model.KV[string, int]], opts ...model.Option) model.PCollection[model.KV[int, string]] = transforms.Swap[string, int]
var _ func(c model.PCollection[model.KV[string, int]], opts ...model.Option) (out model.PCollection[model.KV[string, int]]) = transforms.Table[string, int]
var _ func(c model.PCollection[model.KV[string, int]], grid transforms.Grid, opts ...model.Option) model.PCollection[model.KV[string, float64]] = transforms.TimeWeightedMean[string, int]
var _ func(n int, compare func(a string, b string) int) func() transforms.Combiner[string, []string, []string] = transforms.Top[string]
var _ func(c model.PCollection[string], fn func(context.Context, string) (int, error), opts ...model.Option) model.PCollection[int] = transforms.TryMap[string, int]
var _ func(c model.PCollection[string], attempts int, fn func(context.Context, string) (int, error), opts ...model.Option) (model.PCollection[int], model.PCollection[transforms.DeadLetter[string]]) = transforms.TryMapWithDeadLetters[string, int]
var _ int = transforms.Unlimited
var _ = map[bool]int{false: 0, transforms.Unlimited == 9223372036854775807: 1} // its value
var _ transforms.ChangeKind = transforms.Update
var _ = map[bool]int{false: 0, transforms.Update == 2: 1} // its value
var _ func(c model.PCollection[model.KV[string, *int]], lateness time.Duration, opts ...model.Option) (out model.PCollection[model.KV[string, int]]) = transforms.UpsertTable[string, int]
var _ func(d time.Duration) model.Option = transforms.ValidFor
var _ func(c model.PCollection[model.KV[string, int]], opts ...model.Option) model.PCollection[int] = transforms.Values[string, int]
var _ func(c model.PCollection[string], on model.PCollection[int], opts ...model.Option) (out model.PCollection[string]) = transforms.Wait[string, int]
var _ func(c model.PCollection[string], s model.WindowingStrategy, opts ...model.Option) model.PCollection[string] = transforms.Window[string]
var _ func(c model.PCollection[string], fn func(string) model.Timestamp, opts ...model.Option) model.PCollection[string] = transforms.WithTimestamps[string]
var _ transforms.Within
var _ = func(a, b transforms.Within) bool { return a == b }
var _ = func(x transforms.Within) transforms.Within {
	var f0 time.Duration = x.Before
	var f1 time.Duration = x.After
	return transforms.Within{Before: f0, After: f1}
}
var _ func(c model.PCollection[string], s sink.Sink[string], opts ...model.Option) = transforms.Write[string]
