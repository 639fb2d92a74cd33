// Command functions applies each transform that TestFunctions measures. Each transform has its own types, whose fields
// are named after it, so its name appears in every function that Go compiles for those types. Sources are counted
// separately.
package main

import (
	"context"
	"iter"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
)

func main() {
	millrace.Main(func(p *model.Pipeline) error {
		source(p)
		sourcesOfTwo(p)
		plain(p)
		grouping(p)
		stateful(p)
		statefulOfTwo(p)
		everyday(p)
		asking(p)
		joined(p)
		referring(p)
		spread(p)
		joinedAsOf(p)
		joinedWithin(p)
		fullyJoinedWithin(p)
		beside(p)
		files(p)
		connectors(p)
		return nil
	})
}

type (
	SourceKey   struct{ SourceK string }
	SourceValue struct{ SourceV int64 }
)

func source(p *model.Pipeline) {
	transforms.Create(p, model.KVOf(SourceKey{}, SourceValue{}))
}

type (
	TwoSourcesKey   struct{ TwoSourcesK string }
	TwoSourcesLeft  struct{ TwoSourcesL int64 }
	TwoSourcesRight struct{ TwoSourcesR int32 }
)

func sourcesOfTwo(p *model.Pipeline) {
	transforms.Create(p, model.KVOf(TwoSourcesKey{}, TwoSourcesLeft{}))
	transforms.Create(p, model.KVOf(TwoSourcesKey{}, TwoSourcesRight{}))
}

type (
	PlainKey   struct{ PlainK string }
	PlainValue struct{ PlainV int64 }
	PlainTo    struct{ PlainT int32 }
)

func plain(p *model.Pipeline) {
	rows := transforms.Create(p, model.KVOf(PlainKey{}, PlainValue{}))
	transforms.Map(rows, func(kv model.KV[PlainKey, PlainValue]) PlainTo { return PlainTo{int32(kv.Value.PlainV)} })
}

type (
	ReduceKey   struct{ ReduceK string }
	ReduceValue struct{ ReduceV int64 }

	GroupKey   struct{ GroupK string }
	GroupValue struct{ GroupV int64 }
)

func grouping(p *model.Pipeline) {
	reduced := transforms.Create(p, model.KVOf(ReduceKey{}, ReduceValue{}))
	transforms.Reduce(reduced, func(a, b ReduceValue) ReduceValue { return ReduceValue{a.ReduceV + b.ReduceV} })

	grouped := transforms.Create(p, model.KVOf(GroupKey{}, GroupValue{}))
	transforms.ForEachElement(transforms.GroupByKey(grouped), func(context.Context, model.Element[model.KV[GroupKey, iter.Seq[GroupValue]]]) error {
		return nil
	})
}

type (
	ParDoKeyedKey   struct{ ParDoKeyedK string }
	ParDoKeyedValue struct{ ParDoKeyedV int64 }
	ParDoKeyedOut   struct{ ParDoKeyedO int32 }
)

type counting struct{ count state.Value[int] }

func (c counting) Cells() []state.Cell { return []state.Cell{c.count} }

func (c counting) Process(_ context.Context, e *transforms.Keyed[ParDoKeyedKey, ParDoKeyedValue], out transforms.Output[ParDoKeyedOut]) error {
	c.count.Set(e, c.count.Get(e)+1)
	out.Emit(ParDoKeyedOut{})
	return nil
}

func stateful(p *model.Pipeline) {
	rows := transforms.Create(p, model.KVOf(ParDoKeyedKey{}, ParDoKeyedValue{}))
	transforms.ParDoKeyed(rows, counting{state.NewValue[int]("count")})
}

type (
	CoParDoKeyedKey   struct{ CoParDoKeyedK string }
	CoParDoKeyedLeft  struct{ CoParDoKeyedL int64 }
	CoParDoKeyedRight struct{ CoParDoKeyedR int32 }
	CoParDoKeyedOut   struct{ CoParDoKeyedO int16 }
)

type balancing struct{ balance state.Value[int] }

func (b balancing) Cells() []state.Cell { return []state.Cell{b.balance} }

func (b balancing) ProcessLeft(_ context.Context, e *transforms.Keyed[CoParDoKeyedKey, CoParDoKeyedLeft], _ transforms.Output[CoParDoKeyedOut]) error {
	b.balance.Set(e, b.balance.Get(e)+1)
	return nil
}

func (b balancing) ProcessRight(_ context.Context, e *transforms.Keyed[CoParDoKeyedKey, CoParDoKeyedRight], out transforms.Output[CoParDoKeyedOut]) error {
	b.balance.Set(e, b.balance.Get(e)-1)
	out.Emit(CoParDoKeyedOut{})
	return nil
}

func statefulOfTwo(p *model.Pipeline) {
	left := transforms.Create(p, model.KVOf(CoParDoKeyedKey{}, CoParDoKeyedLeft{}))
	right := transforms.Create(p, model.KVOf(CoParDoKeyedKey{}, CoParDoKeyedRight{}))
	transforms.CoParDoKeyed(left, right, balancing{state.NewValue[int]("balance")})
}

type (
	DeduplicateKey   struct{ DeduplicateK string }
	DeduplicateValue struct{ DeduplicateV int64 }

	LatestKey   struct{ LatestK string }
	LatestValue struct{ LatestV int64 }

	SampleKey   struct{ SampleK string }
	SampleValue struct{ SampleV int64 }

	ExpiringKey   struct{ ExpiringK string }
	ExpiringValue struct{ ExpiringV int64 }

	UpsertsKey   struct{ UpsertsK string }
	UpsertsValue struct{ UpsertsV int64 }

	GapsKey   struct{ GapsK string }
	GapsValue struct{ GapsV int64 }

	SilenceKey   struct{ SilenceK string }
	SilenceValue struct{ SilenceV int64 }

	WeightedKey struct{ WeightedK string }

	OverKey      struct{ OverK string }
	OverValue    struct{ OverV int64 }
	BatchesKey   struct{ BatchesK string }
	BatchesValue struct{ BatchesV int64 }

	PatternKey   struct{ PatternK string }
	PatternValue struct{ PatternV int64 }
	PatternTo    struct{ PatternT int32 }
)

func everyday(p *model.Pipeline) {
	repeated := transforms.Create(p, model.KVOf(DeduplicateKey{}, DeduplicateValue{}))
	transforms.Deduplicate(repeated, func(kv model.KV[DeduplicateKey, DeduplicateValue]) DeduplicateKey { return kv.Key }, time.Hour)

	updated := transforms.Create(p, model.KVOf(LatestKey{}, LatestValue{}))
	transforms.LatestPerKey(updated)

	drawn := transforms.Create(p, model.KVOf(SampleKey{}, SampleValue{}))
	transforms.SamplePerKey(drawn, 10)

	heard := transforms.Create(p, model.KVOf(ExpiringKey{}, ExpiringValue{}))
	transforms.ExpiringTable(heard, time.Hour)

	upserted := transforms.Create(p, model.KVOf(UpsertsKey{}, &UpsertsValue{}))
	transforms.UpsertTable(upserted, time.Hour)

	measured := transforms.Create(p, model.KVOf(GapsKey{}, GapsValue{}))
	transforms.FillGaps(measured, transforms.Grid{Every: time.Minute, MaxGap: time.Hour}, nil)

	transforms.DetectSilence(transforms.Create(p, model.KVOf(SilenceKey{}, SilenceValue{})), time.Minute)

	weighted := transforms.Create(p, model.KVOf(WeightedKey{}, 1.5))
	transforms.TimeWeightedMean(weighted, transforms.Grid{Every: time.Minute, MaxGap: time.Hour})

	spent := transforms.Create(p, model.KVOf(OverKey{}, OverValue{}))
	transforms.CombineOver(spent, transforms.Preceding{Time: time.Hour}, transforms.Field(func(v OverValue) int64 { return v.OverV }, transforms.Sum))

	gathered := transforms.Create(p, model.KVOf(BatchesKey{}, BatchesValue{}))
	transforms.GroupIntoBatches(gathered, transforms.Batches{Values: 100, Wait: time.Second})

	followed := transforms.Create(p, model.KVOf(PatternKey{}, PatternValue{}))
	pattern := transforms.Pattern[PatternValue]{Within: time.Hour, Steps: []transforms.Step[PatternValue]{{Name: "any"}}}
	transforms.MatchPattern(followed, pattern, func(_ PatternKey, m transforms.Match[PatternValue]) PatternTo {
		return PatternTo{int32(m.Last("any").PatternV)}
	})
}

type (
	AsyncKey   struct{ AsyncK string }
	AsyncValue struct{ AsyncV int64 }
	AsyncTo    struct{ AsyncT int32 }

	AsyncBatchesKey   struct{ AsyncBatchesK string }
	AsyncBatchesValue struct{ AsyncBatchesV int64 }
	AsyncBatchesTo    struct{ AsyncBatchesT int32 }
)

func asking(p *model.Pipeline) {
	alone := transforms.Create(p, model.KVOf(AsyncKey{}, AsyncValue{}))
	transforms.Async(alone, transforms.Calls{AtOnce: 1}, func(_ context.Context, kv model.KV[AsyncKey, AsyncValue]) (AsyncTo, error) {
		return AsyncTo{int32(kv.Value.AsyncV)}, nil
	})

	together := transforms.Create(p, model.KVOf(AsyncBatchesKey{}, AsyncBatchesValue{}))
	transforms.AsyncBatches(together, transforms.Calls{AtOnce: 1}, 100, func(_ context.Context, kvs []model.KV[AsyncBatchesKey, AsyncBatchesValue]) ([]AsyncBatchesTo, error) {
		return make([]AsyncBatchesTo, len(kvs)), nil
	})
}

type (
	JoinKey   struct{ JoinK string }
	JoinLeft  struct{ JoinL int64 }
	JoinRight struct{ JoinR int32 }
	JoinTo    struct{ JoinT int16 }
)

func joined(p *model.Pipeline) {
	left := transforms.Create(p, model.KVOf(JoinKey{}, JoinLeft{}))
	right := transforms.Create(p, model.KVOf(JoinKey{}, JoinRight{}))
	transforms.Join(left, right, func(JoinKey, JoinLeft, JoinRight) JoinTo { return JoinTo{} })
}

type (
	ReferenceKey   struct{ ReferenceK string }
	ReferenceSide  struct{ ReferenceS string }
	ReferenceLeft  struct{ ReferenceL int64 }
	ReferenceRight struct{ ReferenceR int32 }
	ReferenceTo    struct{ ReferenceT int16 }
)

func referring(p *model.Pipeline) {
	left := transforms.Create(p, model.KVOf(ReferenceKey{}, ReferenceLeft{}))
	right := transforms.Create(p, model.KVOf(ReferenceSide{}, ReferenceRight{}))
	transforms.JoinByForeignKey(left, right, func(ReferenceKey, ReferenceLeft) ReferenceSide { return ReferenceSide{} },
		func(ReferenceKey, ReferenceLeft, ReferenceRight) ReferenceTo { return ReferenceTo{} })
}

type (
	SpreadKey   struct{ SpreadK string }
	SpreadLeft  struct{ SpreadL int64 }
	SpreadRight struct{ SpreadR int32 }
	SpreadTo    struct{ SpreadT int16 }
)

func spread(p *model.Pipeline) {
	left, right := transforms.SpreadHotKeys(transforms.Create(p, model.KVOf(SpreadKey{}, SpreadLeft{})), transforms.Create(p, model.KVOf(SpreadKey{}, SpreadRight{})))
	transforms.Join(left, right, func(transforms.KeyPart[SpreadKey], SpreadLeft, SpreadRight) SpreadTo { return SpreadTo{} })
}

type (
	JoinAsOfKey   struct{ JoinAsOfK string }
	JoinAsOfLeft  struct{ JoinAsOfL int64 }
	JoinAsOfRight struct{ JoinAsOfR int32 }
	JoinAsOfTo    struct{ JoinAsOfT int16 }
)

func joinedAsOf(p *model.Pipeline) {
	left := transforms.Create(p, model.KVOf(JoinAsOfKey{}, JoinAsOfLeft{}))
	right := transforms.Create(p, model.KVOf(JoinAsOfKey{}, JoinAsOfRight{}))
	transforms.JoinAsOf(left, right, func(JoinAsOfKey, JoinAsOfLeft, JoinAsOfRight, bool) JoinAsOfTo { return JoinAsOfTo{} })
}

type (
	JoinWithinKey   struct{ JoinWithinK string }
	JoinWithinLeft  struct{ JoinWithinL int64 }
	JoinWithinRight struct{ JoinWithinR int32 }
	JoinWithinTo    struct{ JoinWithinT int16 }
)

func joinedWithin(p *model.Pipeline) {
	left := transforms.Create(p, model.KVOf(JoinWithinKey{}, JoinWithinLeft{}))
	right := transforms.Create(p, model.KVOf(JoinWithinKey{}, JoinWithinRight{}))
	transforms.JoinWithin(left, right, transforms.Within{}, func(JoinWithinKey, JoinWithinLeft, JoinWithinRight) JoinWithinTo { return JoinWithinTo{} })
}

type (
	FullJoinWithinKey   struct{ FullJoinWithinK string }
	FullJoinWithinLeft  struct{ FullJoinWithinL int64 }
	FullJoinWithinRight struct{ FullJoinWithinR int32 }
	FullJoinWithinTo    struct{ FullJoinWithinT int16 }
)

func fullyJoinedWithin(p *model.Pipeline) {
	left := transforms.Create(p, model.KVOf(FullJoinWithinKey{}, FullJoinWithinLeft{}))
	right := transforms.Create(p, model.KVOf(FullJoinWithinKey{}, FullJoinWithinRight{}))
	transforms.FullJoinWithin(left, right, transforms.Within{}, func(FullJoinWithinKey, FullJoinWithinLeft, FullJoinWithinRight, bool, bool) FullJoinWithinTo {
		return FullJoinWithinTo{}
	})
}

type (
	MapWithKey   struct{ MapWithK string }
	MapWithValue struct{ MapWithV int64 }
	MapWithSide  struct{ MapWithS int32 }
	MapWithTo    struct{ MapWithT int16 }
)

func beside(p *model.Pipeline) {
	rows := transforms.Create(p, model.KVOf(MapWithKey{}, MapWithValue{}))
	names := transforms.Create(p, model.KVOf(MapWithKey{}, MapWithSide{}))
	transforms.MapWith(rows, transforms.AsMap(names),
		func(kv model.KV[MapWithKey, MapWithValue], names transforms.MapView[MapWithKey, MapWithSide]) MapWithTo {
			side, _ := names.Get(kv.Key)
			return MapWithTo{int16(side.MapWithS)}
		})
}

// A FilesRow is read from files, and written to others.
type FilesRow struct {
	FilesK string
	FilesV int64
}

func files(p *model.Pipeline) {
	csvio.Write(csvio.Read(p, "in", csvio.Options[FilesRow]{}), "out", csvio.WriteOptions{})
}
