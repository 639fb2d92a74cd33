package mistakes_test

import (
	"context"
	"database/sql"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"iter"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/jsonio"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/outbox"
	"github.com/millrace/millrace/io/parquetio"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
)

// The output of an invalid transform has no windowing and no producer. A transform that inspects its input must not
// panic on it, which would hide the construction error.
func TestTransformsOfAnInvalidInputReportOnlyItsError(t *testing.T) {
	validInputs := []func(*model.Pipeline) pairs{
		somePairs,
		func(p *model.Pipeline) pairs { return transforms.Table(somePairs(p)) },
		func(p *model.Pipeline) pairs { return transforms.Window(somePairs(p), strategy{Windows: minutes}) },
	}
	invalidInput := func(p *model.Pipeline) pairs { return transforms.Filter(somePairs(p), nil) }

	for name, apply := range transformsOfOneInput {
		t.Run(name, func(t *testing.T) {
			wantOnlyTheFilterError(t, func(p *model.Pipeline) { apply(invalidInput(p)) })

			// With invalid arguments, the transform might return before it inspects its input.
			if !slices.ContainsFunc(validInputs, func(valid func(*model.Pipeline) pairs) bool {
				var p model.Pipeline
				apply(valid(&p))
				return p.Err() == nil
			}) {
				t.Error("the case is invalid with every valid input")
			}
		})
	}
	for name, apply := range transformsOfTwoInputs {
		t.Run(name, func(t *testing.T) {
			isValid := false
			for _, valid := range validInputs {
				var p model.Pipeline
				if apply(valid(&p), valid(&p)); p.Err() != nil {
					continue
				}
				isValid = true
				wantOnlyTheFilterError(t, func(p *model.Pipeline) { apply(invalidInput(p), valid(p)) })
				wantOnlyTheFilterError(t, func(p *model.Pipeline) { apply(valid(p), invalidInput(p)) })
			}
			if !isValid {
				t.Error("the case is invalid with every valid input")
			}
			wantOnlyTheFilterError(t, func(p *model.Pipeline) {
				invalid := invalidInput(p)
				apply(invalid, invalid)
			})
		})
	}
}

func wantOnlyTheFilterError(t *testing.T, build func(*model.Pipeline)) {
	t.Helper()
	defer func() {
		if r := recover(); r != nil {
			t.Errorf("panic: %v", r)
		}
	}()
	var p model.Pipeline
	build(&p)
	err := p.Err()
	if err == nil || !strings.HasSuffix(err.Error(), "Filter: the function is nil") || strings.Contains(err.Error(), "\n") {
		t.Errorf("got %v, want only the error of Filter", err)
	}
}

func TestEveryTransformHasACaseWithAnInvalidInput(t *testing.T) {
	paths, err := filepath.Glob("../../../transforms/*.go")
	if err != nil || len(paths) == 0 {
		t.Fatalf("found no source files: %v", err)
	}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, declaration := range file.Decls {
			f, ok := declaration.(*ast.FuncDecl)
			if !ok || f.Recv != nil || !f.Name.IsExported() || !slices.ContainsFunc(f.Type.Params.List, isCollection) {
				continue
			}
			if name := f.Name.Name; transformsOfOneInput[name] == nil && transformsOfTwoInputs[name] == nil {
				t.Errorf("transforms.%s has no case; add it to transformsOfOneInput or transformsOfTwoInputs", name)
			}
		}
	}
}

func isCollection(parameter *ast.Field) bool {
	return strings.Contains(types.ExprString(parameter.Type), "model.PCollection[")
}

var (
	oneCall     = transforms.Calls{AtOnce: 1}
	everyMinute = transforms.Grid{Every: time.Minute, MaxGap: time.Hour}
	aMinuteAway = transforms.Within{Before: time.Minute, After: time.Minute}
	daily       = folders.By[pair]{{Time: time.DateOnly, Marker: "_OK"}}
)

var transformsOfOneInput = map[string]func(c pairs){
	"Async":                       func(c pairs) { transforms.Async(c, oneCall, succeed) },
	"AsyncBatches":                func(c pairs) { transforms.AsyncBatches(c, oneCall, 2, succeed) },
	"Changes":                     func(c pairs) { transforms.Changes(c) },
	"CombineGlobally":             func(c pairs) { transforms.CombineGlobally(transforms.Values(c), transforms.Sum) },
	"CombineOver":                 func(c pairs) { transforms.CombineOver(c, transforms.Preceding{Time: time.Hour}, transforms.Sum) },
	"CombinePerKey":               func(c pairs) { transforms.CombinePerKey(c, transforms.Sum) },
	"Composite":                   func(c pairs) { transforms.Composite("part", c, func(c pairs) pairs { return c }) },
	"Count":                       func(c pairs) { transforms.Count(transforms.Keys(c)) },
	"Deduplicate":                 func(c pairs) { transforms.Deduplicate(c, keyOfPair, time.Hour) },
	"DeduplicateByProcessingTime": func(c pairs) { transforms.DeduplicateByProcessingTime(c, keyOfPair, time.Hour) },
	"DetectSilence":               func(c pairs) { transforms.DetectSilence(c, time.Hour) },
	"Distinct":                    func(c pairs) { transforms.Distinct(transforms.Keys(c)) },
	"Do":                          func(c pairs) { transforms.Do(c, emitNothing{}.Process) },
	"Do2": func(c pairs) {
		transforms.Do2(c, func(_ context.Context, _ model.Element[pair], _, _ transforms.Output[int]) error { return nil })
	},
	"Do3": func(c pairs) {
		transforms.Do3(c, func(_ context.Context, _ model.Element[pair], _, _, _ transforms.Output[int]) error { return nil })
	},
	"DoKeyed":       func(c pairs) { transforms.DoKeyed(c, []state.Cell{state.NewValue[int]("count")}, visits{}.Process) },
	"EachPane":      func(c pairs) { transforms.EachPane(c) },
	"ExpiringTable": func(c pairs) { transforms.ExpiringTable(c, time.Hour) },
	"FillGaps": func(c pairs) {
		transforms.FillGaps(c, everyMinute, func(before, _ int, _ float64) int { return before })
	},
	"Filter":       func(c pairs) { transforms.Filter(c, func(pair) bool { return true }) },
	"FilterByTime": func(c pairs) { transforms.FilterByTime(c, func(pair) (_, _ model.Timestamp) { return 0, 1 }) },
	"FilterMap":    func(c pairs) { transforms.FilterMap(c, func(*pair, *int) bool { return true }) },
	"FlatMap":      func(c pairs) { transforms.FlatMap(c, func(pair) iter.Seq[int] { return nil }) },
	"ForEach":      func(c pairs) { transforms.ForEach(c, func(pair) {}) },
	"ForEachElement": func(c pairs) {
		transforms.ForEachElement(c, func(context.Context, model.Element[pair]) error { return nil })
	},
	"GroupByKey":        func(c pairs) { transforms.GroupByKey(c) },
	"GroupIntoBatches":  func(c pairs) { transforms.GroupIntoBatches(c, transforms.Batches{Values: 2, Wait: time.Second}) },
	"GroupIntoSessions": func(c pairs) { transforms.GroupIntoSessions(c, time.Hour, func(int) bool { return false }) },
	"KeyBy":             func(c pairs) { transforms.KeyBy(c, keyOfPair) },
	"Keys":              func(c pairs) { transforms.Keys(c) },
	"LatestPerKey":      func(c pairs) { transforms.LatestPerKey(c) },
	"LatestRow":         func(c pairs) { transforms.LatestRow(c) },
	"LimitRate":         func(c pairs) { transforms.LimitRate(c, 1, time.Second) },
	"Map":               func(c pairs) { transforms.Map(c, keyOfPair) },
	"MapElement":        func(c pairs) { transforms.MapElement(c, func(model.Element[pair]) int { return 0 }) },
	"MatchPattern":      func(c pairs) { transforms.MatchPattern(c, patternOf(transforms.Step[int]{}), matched) },
	"MergeTable":        func(c pairs) { transforms.MergeTable(upsertsOf(c), time.Hour, func(_, _ *int) {}) },
	"OrderByTime":       func(c pairs) { transforms.OrderByTime(c, nil) },
	"ParDo":             func(c pairs) { transforms.ParDo(c, emitNothing{}) },
	"ParDoKeyed":        func(c pairs) { transforms.ParDoKeyed(c, visits{state.NewValue[int]("count")}) },
	"Partition":         func(c pairs) { transforms.Partition(transforms.Values(c), 2, same) },
	"Print":             func(c pairs) { transforms.Print(c) },
	"Reduce":            func(c pairs) { transforms.Reduce(c, plus) },
	"Reshuffle":         func(c pairs) { transforms.Reshuffle(c) },
	"Sample": func(c pairs) {
		var late model.LateData[int]
		transforms.Sample(transforms.Values(c), 2, late.To())
		transforms.Print(late.Collection())
	},
	"SamplePerKey":     func(c pairs) { transforms.SamplePerKey(c, 2) },
	"SplitAhead":       func(c pairs) { transforms.SplitAhead(c, time.Hour) },
	"Suppress":         func(c pairs) { transforms.Suppress(c, triggers.AfterCount{N: 2}) },
	"Swap":             func(c pairs) { transforms.Swap(c) },
	"Table":            func(c pairs) { transforms.Table(c) },
	"TimeWeightedMean": func(c pairs) { transforms.TimeWeightedMean(c, everyMinute) },
	"TryMap":           func(c pairs) { transforms.TryMap(c, succeed) },

	"UpsertTable":    func(c pairs) { transforms.UpsertTable(upsertsOf(c), time.Hour) },
	"Values":         func(c pairs) { transforms.Values(c) },
	"Window":         func(c pairs) { transforms.Window(c, strategy{Windows: minutes}) },
	"WithTimestamps": func(c pairs) { transforms.WithTimestamps(c, func(pair) model.Timestamp { return 0 }) },
	"Write":          func(c pairs) { transforms.Write(c, place[pair]{}) },

	"csvio.ReadAll":     func(c pairs) { csvio.ReadAll(transforms.Keys(c), csvio.Options[pair]{}) },
	"csvio.Write":       func(c pairs) { csvio.Write(c, "out", csvio.WriteOptions{}) },
	"csvio.WriteBy":     func(c pairs) { csvio.WriteBy(c, "out", daily, csvio.WriteOptions{}) },
	"jsonio.ReadAll":    func(c pairs) { jsonio.ReadAll(transforms.Keys(c), jsonio.Options[pair]{}) },
	"jsonio.Write":      func(c pairs) { jsonio.Write(c, "out", jsonio.WriteOptions{}) },
	"jsonio.WriteBy":    func(c pairs) { jsonio.WriteBy(c, "out", daily, jsonio.WriteOptions{}) },
	"parquetio.ReadAll": func(c pairs) { parquetio.ReadAll(transforms.Keys(c), parquetio.Options[pair]{}) },
	"parquetio.Write":   func(c pairs) { parquetio.Write(c, "out", parquetio.WriteOptions{}) },
	"parquetio.WriteBy": func(c pairs) { parquetio.WriteBy(c, "out", daily, parquetio.WriteOptions{}) },
	"textio.ReadAll":    func(c pairs) { textio.ReadAll(transforms.Keys(c), textio.Options{}) },
	"textio.Write":      func(c pairs) { textio.Write(transforms.Keys(c), "out", textio.WriteOptions{}) },
	"textio.WriteBy":    func(c pairs) { textio.WriteBy(c, "out", daily, keyOfPair, textio.WriteOptions{}) },
	"kafkaio.Write": func(c pairs) {
		kafkaio.Write(transforms.Map(c, toRecord), kafkaio.WriteOptions{Cluster: testKafkaCluster, Topic: "sums", Upserts: true})
	},
	"message.Write": func(c pairs) {
		var rejected transforms.DeadLetters[pair]
		message.Write(c, outbox.Sink("mails", func(context.Context, string, pair) error { return nil }), rejected.To())
		transforms.Print(rejected.Collection())
	},
	"sqlio.Mirror": func(c pairs) { sqlio.Mirror(c, new(sql.DB), sqlio.MirrorOptions{Table: "sums", Key: []string{"key"}}) },
	"sqlio.Write": func(c pairs) {
		sqlio.Write(c, new(sql.DB), "sums", sqlio.Upsert[pair]("sums", "key"), sqlio.WriteOptions{})
	},
}

var transformsOfTwoInputs = map[string]func(a, b pairs){
	"AntiJoin":       func(a, b pairs) { transforms.AntiJoin(a, b) },
	"CoGroup":        func(a, b pairs) { transforms.CoGroup(a, b, func(string, []int, []int, func(int)) {}) },
	"CoParDoKeyed":   func(a, b pairs) { transforms.CoParDoKeyed(a, b, twoInputs[int]{state.NewValue[int]("count")}) },
	"Flatten":        func(a, b pairs) { transforms.Flatten(a, b) },
	"FullJoin":       func(a, b pairs) { transforms.FullJoin(a, b, joinEither) },
	"FullJoinWithin": func(a, b pairs) { transforms.FullJoinWithin(a, b, aMinuteAway, joinEither) },
	"Join":           func(a, b pairs) { transforms.Join(a, b, join) },
	"JoinAsOf":       func(a, b pairs) { transforms.JoinAsOf(a, b, joinFound) },
	"JoinWithin":     func(a, b pairs) { transforms.JoinWithin(a, b, aMinuteAway, join) },
	"LeftJoin":       func(a, b pairs) { transforms.LeftJoin(a, b, joinFound) },
	"LeftJoinWithin": func(a, b pairs) { transforms.LeftJoinWithin(a, b, aMinuteAway, joinFound) },
	"SemiJoin":       func(a, b pairs) { transforms.SemiJoin(a, b) },
	"SpreadHotKeys":  func(a, b pairs) { transforms.SpreadHotKeys(a, b) },
	"Wait":           func(a, b pairs) { transforms.Wait(a, b) },

	"JoinByForeignKey":     func(a, b pairs) { transforms.JoinByForeignKey(a, b, sameKey, join) },
	"LeftJoinByForeignKey": func(a, b pairs) { transforms.LeftJoinByForeignKey(a, b, sameKey, joinFound) },

	"CoGroup3": func(a, b pairs) { transforms.CoGroup3(a, b, a, func(_ string, _, _, _ []int, _ func(int)) {}) },
	"CoGroup4": func(a, b pairs) { transforms.CoGroup4(a, b, a, b, func(_ string, _, _, _, _ []int, _ func(int)) {}) },
	"CoGroup5": func(a, b pairs) {
		transforms.CoGroup5(a, b, a, b, a, func(_ string, _, _, _, _, _ []int, _ func(int)) {})
	},

	"AsIterable":    func(a, b pairs) { mapWithSide(a, transforms.AsIterable(b)) },
	"AsMap":         func(a, b pairs) { mapWithSide(a, transforms.AsMap(b)) },
	"AsMultimap":    func(a, b pairs) { mapWithSide(a, transforms.AsMultimap(b)) },
	"AsSingleton":   func(a, b pairs) { mapWithSide(a, transforms.AsSingleton(b)) },
	"AsSingletonOr": func(a, b pairs) { mapWithSide(a, transforms.AsSingletonOr(b, pair{})) },
	"MapWith":       func(a, b pairs) { mapWithSide(a, transforms.AsSingleton(b)) },
	"FilterWith": func(a, b pairs) {
		transforms.FilterWith(a, transforms.AsSingleton(b), func(_, _ pair) bool { return true })
	},
	"DoWith": func(a, b pairs) {
		transforms.DoWith(a, transforms.AsSingleton(b), func(context.Context, model.Element[pair], pair, transforms.Output[int]) error { return nil })
	},
}

type emitNothing struct{}

func (emitNothing) Process(context.Context, model.Element[pair], transforms.Output[int]) error {
	return nil
}

func keyOfPair(kv pair) string { return kv.Key }

func sameKey(key string, _ int) string { return key }

func joinEither(string, int, int, bool, bool) int { return 0 }

func upsertsOf(c pairs) model.PCollection[model.KV[string, *int]] {
	return transforms.Map(c, func(kv pair) model.KV[string, *int] { return model.KVOf(kv.Key, &kv.Value) })
}

func mapWithSide[S any](c pairs, side transforms.Side[S]) {
	transforms.MapWith(c, side, func(pair, S) int { return 0 })
}
