package transforms_test

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// These tests apply each transform, both directly and after a count, to an input in which a late element causes a
// second pane. Either the final output must equal the output for a single pane, or the pipeline must have a
// construction error.

// A downstreamTransform is a transform under test that turns keyed numbers into lines.
type downstreamTransform func(keyed) model.PCollection[string]

var downstreamTransforms = map[string]downstreamTransform{
	"Count": func(c keyed) model.PCollection[string] { return asLines(transforms.Count(transforms.Values(c))) },
	"CombinePerKey": func(c keyed) model.PCollection[string] {
		return asLines(transforms.CombinePerKey(c, transforms.Sum))
	},
	"CombineGlobally": func(c keyed) model.PCollection[string] {
		return asLines(transforms.CombineGlobally(transforms.Values(c), transforms.Sum))
	},
	"Reduce": func(c keyed) model.PCollection[string] {
		return asLines(transforms.Reduce(c, func(a, b int) int { return max(a, b) }))
	},
	"LatestPerKey": func(c keyed) model.PCollection[string] { return asLines(transforms.LatestPerKey(c)) },
	"GroupByKey":   groupAndFormat,
	"Sample": func(c keyed) model.PCollection[string] {
		return asLines(transforms.Map(transforms.Sample(transforms.Values(c), 10), sorted))
	},
	"SamplePerKey": func(c keyed) model.PCollection[string] {
		return asLines(transforms.Map(transforms.SamplePerKey(c, 10), func(kv model.KV[string, []int]) model.KV[string, []int] {
			return model.KVOf(kv.Key, sorted(kv.Value))
		}))
	},
	"Distinct": func(c keyed) model.PCollection[string] { return asLines(transforms.Distinct(transforms.Keys(c))) },
	"Join": func(c keyed) model.PCollection[string] {
		return transforms.Join(c, c, func(k string, a, b int) string { return fmt.Sprint(k, a, b) })
	},
	"LeftJoin": func(c keyed) model.PCollection[string] {
		none := transforms.Filter(c, func(kv model.KV[string, int]) bool { return kv.Key == "b" })
		return transforms.LeftJoin(c, none, func(k string, a, b int, found bool) string { return fmt.Sprint(k, a, b, found) })
	},
	"FullJoin": func(c keyed) model.PCollection[string] {
		none := transforms.Filter(c, func(kv model.KV[string, int]) bool { return kv.Key == "b" })
		return transforms.FullJoin(none, c, func(k string, a, b int, inA, inB bool) string { return fmt.Sprint(k, a, b, inA, inB) })
	},
	"SpreadHotKeys": func(c keyed) model.PCollection[string] {
		left, right := transforms.SpreadHotKeys(c, c)
		return transforms.Join(left, right, func(k transforms.KeyPart[string], a, b int) string { return fmt.Sprint(k.Key, a, b) })
	},
	"Changes": func(c keyed) model.PCollection[string] {
		return asLines(transforms.Changes(c))
	},
	"ExpiringTable": func(c keyed) model.PCollection[string] {
		return asLines(transforms.ExpiringTable(c, time.Hour))
	},
	"UpsertTable": func(c keyed) model.PCollection[string] {
		upserts := transforms.Map(c, func(kv model.KV[string, int]) model.KV[string, *int] { return model.KVOf(kv.Key, &kv.Value) })
		return asLines(transforms.UpsertTable(upserts, time.Hour))
	},
	"FillGaps": func(c keyed) model.PCollection[string] {
		return asLines(transforms.FillGaps(c, transforms.Grid{Every: 10 * time.Second, MaxGap: 20 * time.Second}, nil))
	},
	"TimeWeightedMean": func(c keyed) model.PCollection[string] {
		return asLines(transforms.TimeWeightedMean(c, transforms.Grid{Every: 10 * time.Second, MaxGap: 20 * time.Second}))
	},
	"CombineOver": func(c keyed) model.PCollection[string] {
		return asLines(transforms.CombineOver(c, transforms.Preceding{Time: time.Second}, transforms.Sum))
	},
	"MatchPattern": func(c keyed) model.PCollection[string] {
		pattern := transforms.Pattern[int]{Within: time.Second, Steps: []transforms.Step[int]{{Name: "any"}}}
		return transforms.MatchPattern(c, pattern, func(k string, m transforms.Match[int]) string { return fmt.Sprint(k, m.Last("any")) })
	},
	"Wait": func(c keyed) model.PCollection[string] { return asLines(transforms.Wait(c, c)) },
	"JoinByForeignKey": func(c keyed) model.PCollection[string] {
		self := func(k string, _ int) string { return k }
		return asLines(transforms.JoinByForeignKey(c, c, self, func(_ string, a, b int) int { return 10*a + b }))
	},
	"Suppress": func(c keyed) model.PCollection[string] {
		return asLines(transforms.Suppress(transforms.Table(c), triggers.AfterCount{N: 1}))
	},
	"JoinAsOf": func(c keyed) model.PCollection[string] {
		return transforms.JoinAsOf(c, c, func(k string, a, b int, found bool) string { return fmt.Sprint(k, a, b, found) })
	},
	"LeftJoinByForeignKey": func(c keyed) model.PCollection[string] {
		next := func(_ string, v int) string { return map[int]string{1: "b"}[v] }
		return asLines(transforms.LeftJoinByForeignKey(c, c, next, func(_ string, a, b int, found bool) string { return fmt.Sprint(a, b, found) }))
	},
	"JoinWithin": func(c keyed) model.PCollection[string] {
		return transforms.JoinWithin(c, c, transforms.Within{After: time.Second}, func(k string, a, b int) string { return fmt.Sprint(k, a, b) })
	},
	"LeftJoinWithin": func(c keyed) model.PCollection[string] {
		return transforms.LeftJoinWithin(c, c, transforms.Within{}, func(k string, a, b int, found bool) string { return fmt.Sprint(k, a, b, found) })
	},
	"FullJoinWithin": func(c keyed) model.PCollection[string] {
		return transforms.FullJoinWithin(c, c, transforms.Within{}, func(k string, a, b int, inA, inB bool) string { return fmt.Sprint(k, a, b, inA, inB) })
	},
	"Deduplicate": func(c keyed) model.PCollection[string] {
		return transforms.Deduplicate(transforms.Keys(c), func(k string) string { return k }, time.Minute)
	},
	"DeduplicateByProcessingTime": func(c keyed) model.PCollection[string] {
		return transforms.DeduplicateByProcessingTime(transforms.Keys(c), func(k string) string { return k }, time.Minute)
	},
	"GroupIntoBatches": func(c keyed) model.PCollection[string] {
		return asLines(transforms.GroupIntoBatches(c, transforms.Batches{Values: 2}))
	},
	"CoGroup": func(c keyed) model.PCollection[string] {
		return transforms.CoGroup(c, c, func(k string, a, b []int, emit func(string)) {
			emit(fmt.Sprint(k, slices.Sorted(slices.Values(a)), len(b)))
		})
	},
	"CoGroup3": func(c keyed) model.PCollection[string] {
		return transforms.CoGroup3(c, c, c, func(k string, a, b, c []int, emit func(string)) { emit(fmt.Sprint(k, sorted(a), len(b), len(c))) })
	},
	"GroupIntoSessions": func(c keyed) model.PCollection[string] {
		return asLines(transforms.GroupIntoSessions(c, time.Minute, nil))
	},
	"OrderByTime": func(c keyed) model.PCollection[string] { return asLines(transforms.OrderByTime(c, cmp.Compare[int])) },
}

func sorted(ns []int) []int { return slices.Sorted(slices.Values(ns)) }

func asLines[T any](c model.PCollection[T]) model.PCollection[string] {
	return transforms.Map(c, func(v T) string { return fmt.Sprint(v) })
}

// sales returns a stream with two keys, whose last element is late.
func sales(p *model.Pipeline) keyed { return salesOf(streamtest.NewStream[model.KV[string, int]](p)) }

func salesOf(s *streamtest.Stream[model.KV[string, int]]) keyed {
	return s.
		Add(10*second, of("a", 1, 2)...).
		Add(20*second, of("b", 5)...).
		Watermark(60*second).
		Add(30*second, of("a", 2)...).
		End()
}

func intoPanes(c keyed, mode model.PaneMode) keyed {
	return transforms.Window(c, model.WindowingStrategy{Windows: minutes, Lateness: time.Minute, Panes: mode})
}

// countedPerHour counts the keys of c using the given pane mode, and assigns the counts to one-hour windows.
func countedPerHour(c keyed, mode model.PaneMode) keyed {
	counts := transforms.Map(transforms.Count(transforms.Keys(intoPanes(c, mode))), func(kv model.KV[string, int64]) model.KV[string, int] {
		return model.KVOf(kv.Key, int(kv.Value))
	})
	return transforms.Window(counts, model.WindowingStrategy{Windows: hours, Lateness: time.Hour, Panes: mode})
}

var hours = windowing.Fixed{Size: time.Hour}

// formatOutputBySteps formats the elements of c by step, with retractions in parentheses. It returns "construction error" if the pipeline has a
// construction error.
func formatOutputBySteps(t *testing.T, p *model.Pipeline, c model.PCollection[string]) string {
	if p.Err() != nil {
		return "construction error"
	}
	k := streamtest.Capture(c)
	streamtest.Run(t, p)
	var steps [10][]string
	for _, e := range k.Elements() {
		v := e.Value
		if e.Pane.Retraction {
			v = "(" + v + ")"
		}
		steps[e.Step] = append(steps[e.Step], v)
	}
	var out []string
	for _, values := range steps {
		if slices.Sort(values); len(values) > 0 {
			out = append(out, strings.Join(values, " "))
		}
	}
	return strings.Join(out, ", then ")
}

func TestPanesOfEachTransform(t *testing.T) {
	datadriven.RunTest(t, "testdata/panes", func(t *testing.T, d *datadriven.TestData) string {
		mode := model.Discarding
		if len(d.CmdArgs) > 0 {
			mode = map[string]model.PaneMode{"discarding": model.Discarding, "accumulating": model.Accumulating, "retracting": model.Retracting}[d.CmdArgs[0].Key]
		}
		var out strings.Builder
		for _, transform := range slices.Sorted(maps.Keys(downstreamTransforms)) {
			var p model.Pipeline
			in := streamtest.NewStream[model.KV[string, int]](&p)
			if d.Cmd == "global" {
				in.Bounded()
			}
			c := salesOf(in)
			switch d.Cmd {
			case "own":
				c = intoPanes(c, mode)
			case "behind":
				c = countedPerHour(c, mode)
			}
			fmt.Fprintf(&out, "%s: %s\n", transform, formatOutputBySteps(t, &p, downstreamTransforms[transform](c)))
		}
		return out.String()
	})
}

// A window that fires a single pane emits no retractions, even in Retracting mode, so downstream windows need not be
// Retracting.
func TestASinglePaneIsNoChangelog(t *testing.T) {
	var p model.Pipeline
	minutes := model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}, Panes: model.Retracting}
	hours := model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}}
	perMinute := transforms.CombinePerKey(transforms.Window(sales(&p), minutes), transforms.Sum)
	perHour := streamtest.Capture(transforms.CombinePerKey(transforms.Window(perMinute, hours), transforms.Sum))
	streamtest.Run(t, &p)
	perHour.Want(t, of("a", 3)[0], of("b", 5)[0])
	perHour.WantDropped(t, 1) // dropped by the per-minute aggregation
}
