package streamtest_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/metric"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

type violationLog struct {
	*testing.T
	violations []string
}

func (l *violationLog) Error(args ...any) { l.violations = append(l.violations, fmt.Sprint(args...)) }

type basket = model.KV[string, []int]

// A basketSum adds the first items of baskets.
type basketSum struct {
	start int
	merge func(a, b []int) []int
}

func (c basketSum) New() []int             { return []int{c.start} }
func (basketSum) Add(a, v []int) []int     { return []int{a[0] + v[0]} }
func (c basketSum) Merge(a, b []int) []int { return c.merge(a, b) }
func (basketSum) Result(a []int) []int     { return slices.Clone(a) }

// A lossyPrice forgets its currency when it is encoded.
type lossyPrice struct{ Amount, Currency string }

func (p lossyPrice) MarshalBinary() ([]byte, error) { return []byte(p.Amount), nil }

func (p *lossyPrice) UnmarshalBinary(b []byte) error {
	p.Amount = string(b)
	return nil
}

func TestCheckContracts(t *testing.T) {
	type baskets = model.PCollection[basket]
	culprit := model.Name("culprit")
	same := func(b basket) basket { return b }
	mapping := func(fn func(basket) basket) func(baskets) baskets {
		return func(c baskets) baskets { return transforms.Map(transforms.Map(c, same), fn, culprit) }
	}
	ofTable := func(fn func() []int) func(baskets) baskets {
		return func(c baskets) baskets {
			return transforms.Map(transforms.Table(c), func(b basket) basket { return model.KVOf(b.Key, fn()) }, culprit)
		}
	}
	combining := func(sum basketSum) func(baskets) baskets {
		return func(c baskets) baskets {
			return transforms.CombinePerKey(c, func() model.Combiner[[]int, []int, []int] { return sum }, culprit)
		}
	}
	created := time.Now()
	set, buffer := map[int]bool{1: true, 2: true}, make([]int, 1)

	for _, c := range []struct {
		name, want string
		build      func(baskets) baskets
	}{
		{"sorting the input", "modified its input", mapping(func(b basket) basket { slices.Sort(b.Value); return b })},
		{"sorting a copy", "", mapping(func(b basket) basket { b.Value = slices.Clone(b.Value); slices.Sort(b.Value); return b })},
		{"reusing a buffer", "modified after it was emitted", mapping(func(b basket) basket { copy(buffer, b.Value); return model.KVOf(b.Key, buffer) })},
		{"sorting after a shuffle", "modified an input", func(c baskets) baskets {
			return transforms.DoKeyed(transforms.Map(c, same), nil, func(_ context.Context, e *transforms.Keyed[string, []int], _ transforms.Output[basket]) error {
				slices.Sort(e.Value)
				return nil
			}, culprit)
		}},
		{"sorting a side input", "modified its side input", func(c baskets) baskets {
			sizes := transforms.AsIterable(transforms.Create(c.Pipeline(), 2, 3, 1))
			return transforms.MapWith(c, sizes, func(b basket, sizes []int) basket { slices.Sort(sizes); return b }, culprit)
		}},
		{"a lossy encoding", "changes when it is encoded", func(c baskets) baskets {
			transforms.Reshuffle(transforms.Map(c, func(basket) lossyPrice { return lossyPrice{"1", "EUR"} }), culprit)
			return c
		}},
		{"a right combiner", "", combining(basketSum{merge: basketSum{}.Add})},
		{"a Merge that ignores a part", "Merge disagrees with Add", combining(basketSum{merge: func(a, _ []int) []int { return a }})},
		{"a New that is not empty", "Merge disagrees with Add", combining(basketSum{100, basketSum{}.Add})},
		{"a Merge into the second", "modified its second", combining(basketSum{merge: func(a, b []int) []int { b[0] += a[0]; return b }})},
		{"the year in a row", "not deterministic", ofTable(func() []int { return []int{time.Now().Year()} })},
		{"map order in a row", "not deterministic", ofTable(func() []int { return slices.Collect(maps.Keys(set)) })},
		{"sorted keys in a row", "", ofTable(func() []int { return slices.Sorted(maps.Keys(set)) })},
		{"the zone of a time in a row", "", func(c baskets) baskets {
			times := transforms.Map(transforms.Table(c), func(basket) time.Time { return time.Unix(0, 0).In(time.FixedZone("CET", 3600)) })
			return transforms.Map(times, func(at time.Time) basket { return basket{Key: at.Format("MST")} })
		}},
		{"the age of a row", "not deterministic", ofTable(func() []int { return []int{min(1, max(0, int(time.Since(created).Hours())))} })},
		{"a random value in a join", "runs again", func(c baskets) baskets {
			rows := transforms.Table(c)
			return transforms.JoinByForeignKey(rows, rows, func(string, []int) string { return "a" }, func(string, []int, []int) []int { return []int{rand.Int()} }, culprit)
		}},
		{"deleting from a map of any", "modified its input", func(c baskets) baskets {
			objects := transforms.Map(c, func(basket) map[string]any { return map[string]any{"card": 1} })
			return transforms.Map(objects, func(o map[string]any) basket { delete(o, "card"); return basket{} }, culprit)
		}},
		{"the year in a stream", "", mapping(func(b basket) basket { return model.KVOf(b.Key, []int{time.Now().Year()}) })},
	} {
		t.Run(c.name, func(t *testing.T) {
			var p model.Pipeline
			streamtest.Capture(c.build(transforms.Create(&p, model.KVOf("a", []int{2, 1}), model.KVOf("a", []int{4, 3}))))
			log := &violationLog{T: t}
			streamtest.Run(log, &p, streamtest.CheckContracts(), streamtest.Parallelism(1))

			got := strings.Join(log.violations, "\n")
			t.Log(got)
			if c.want == "" && got == "" {
				return
			}
			if c.want == "" || len(log.violations) != 1 || !strings.Contains(got, c.want) || !strings.Contains(got, "contracts_test.go:") || !strings.Contains(got, ": culprit") {
				t.Errorf("want %q", c.want)
			}
		})
	}
}

func TestMetricsOmitTheCallsOfCheckContracts(t *testing.T) {
	var p model.Pipeline
	calls := metric.NewCounter(&p, "calls")
	streamtest.Capture(transforms.Map(transforms.Table(transforms.Create(&p, model.KVOf("a", []int{1}))), func(b basket) basket {
		calls.Add(1)
		return b
	}))
	streamtest.Run(t, &p, streamtest.CheckContracts())
	streamtest.WantMetric(t, &p, "calls", 1)
}
