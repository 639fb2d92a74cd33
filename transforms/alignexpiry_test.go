package transforms_test

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// joinsOfTwo are the transforms that join two tables. Each one formats the joined pairs as strings.
var joinsOfTwo = map[string]func(a, b orders) model.PCollection[record]{
	"Join": func(a, b orders) model.PCollection[record] {
		return transforms.Join(a, b, func(k string, a, b int) record { return model.KVOf(k, formatJoinSides(a, b, true, true)) })
	},
	"FullJoin": func(a, b orders) model.PCollection[record] {
		return transforms.FullJoin(a, b, func(k string, a, b int, inA, inB bool) record { return model.KVOf(k, formatJoinSides(a, b, inA, inB)) })
	},
	"CoGroup3": func(a, b orders) model.PCollection[record] {
		return transforms.CoGroup3(a, b, b, func(k string, as, bs, _ []int, emit func(record)) {
			for _, a := range as {
				for _, b := range bs {
					emit(model.KVOf(k, formatJoinSides(a, b, true, true)))
				}
			}
		})
	},
	"JoinByForeignKey": func(a, b orders) model.PCollection[record] {
		return transforms.JoinByForeignKey(a, b, func(k string, _ int) string { return k }, func(_ string, a, b int) string { return formatJoinSides(a, b, true, true) })
	},
	"LeftJoinByForeignKey of a rekeyed table": func(a, b orders) model.PCollection[record] {
		a = transforms.Map(a, func(o order) order { return buy(fmt.Sprint("order ", o.Value%3), o.Value) })
		return transforms.LeftJoinByForeignKey(a, b, func(string, int) string { return "tea" }, func(_ string, a, b int, found bool) string { return formatJoinSides(a, b, true, found) })
	},
	"Join after Filter and CombinePerKey": func(a, b orders) model.PCollection[record] {
		sum := transforms.CombinePerKey(transforms.Filter(a, func(order) bool { return true }), transforms.Sum)
		return transforms.Join(sum, b, func(k string, a, b int) record { return model.KVOf(k, formatJoinSides(a, b, true, true)) })
	},
}

// pairsOf returns each pair's insertions minus its deletions, and the list of all pairs ever inserted.
func pairsOf(log []string) (left map[string]int, came []string) {
	left = map[string]int{}
	for _, line := range log {
		sign, pair, _ := strings.Cut(line, " ")
		if strings.Contains(pair, "false") {
			continue // a row without a match
		}
		if sign == "+" {
			left[pair]++
			came = append(came, pair)
		} else {
			left[pair]--
		}
	}
	return left, came
}

// The first input is read faster, and its row expires at 110 s. The matching row is read after that, but its event time
// is before the expiry.
func TestAJoinHasThePairsOfRowsThatExpire(t *testing.T) {
	for name, join := range joinsOfTwo {
		t.Run(name, func(t *testing.T) {
			var p model.Pipeline
			s := streamtest.NewScript(&p)
			fast, slow := streamtest.Input[order](s, "fast"), streamtest.Input[order](s, "slow")
			fast.Add(100*second, buy("tea", 1)).Watermark(160 * second)
			slow.Add(101*second, buy("tea", 3)).Watermark(160 * second)
			s.End()
			log := loggedPairs(join, fast, slow)
			streamtest.Replay(t, &p, func(t testing.TB) {
				left, came := pairsOf(valuesOf(log))
				if pair := formatJoinSides(1, 3, true, true); !slices.Equal(came, []string{pair}) || left[pair] != 0 {
					t.Errorf("inserted %q, and %v remain; want %q, and its deletion", came, left, pair)
				}
			})
		})
	}
}

func loggedPairs(join func(a, b orders) model.PCollection[record], a, b *streamtest.Stream[order]) *streamtest.Captured[string] {
	pairs := join(transforms.ExpiringTable(a.Collection(), 10*time.Second), transforms.ExpiringTable(b.Collection(), 10*time.Second))
	return streamtest.Capture(transforms.FlatMap(transforms.Changes(pairs), func(c transforms.Change[record]) iter.Seq[string] {
		return func(yield func(string) bool) {
			if c.Kind != transforms.Insert && !yield("- "+c.Old.Value) {
				return
			}
			if c.Kind != transforms.Delete {
				yield("+ " + c.New.Value)
			}
		}
	}))
}

func valuesOf(c *streamtest.Captured[string]) (all []string) {
	for _, e := range c.Elements() {
		all = append(all, e.Value)
	}
	return all
}

// Each row expires before the next row with its key arrives. Two rows must be joined if their lifetimes overlap,
// whichever input is read first. Eventually all pairs are deleted.
func TestAJoinLosesNoPairToTheInputThatIsReadFaster(t *testing.T) {
	thorough.LimitCases(t, 25)
	names := slices.Sorted(maps.Keys(joinsOfTwo))
	rapid.Check(t, func(rt *rapid.T) {
		var p model.Pipeline
		s := streamtest.NewScript(&p)
		inputs := []*streamtest.Stream[order]{streamtest.Input[order](s, "a"), streamtest.Input[order](s, "b")}
		at, rows := []model.Timestamp{0, 1}, [2][]model.Timestamp{}
		for range rapid.IntRange(1, 20).Draw(rt, "rows") {
			i := rapid.IntRange(0, 1).Draw(rt, "input")
			at[i] += 12 + 2*model.Timestamp(rapid.IntRange(0, 5).Draw(rt, "gap")) // even seconds in one input, odd ones in the other
			inputs[i].Watermark(at[i]*second).Add(at[i]*second, buy("tea", int(at[i])))
			rows[i] = append(rows[i], at[i])
		}
		s.Watermark(1000 * second)
		s.End()
		log := loggedPairs(joinsOfTwo[rapid.SampledFrom(names).Draw(rt, "join")], inputs[0], inputs[1])
		streamtest.Run(t, &p, streamtest.Parallelism(rapid.IntRange(1, 3).Draw(rt, "tasks")))
		left, came := pairsOf(valuesOf(log))
		for _, a := range rows[0] {
			for _, b := range rows[1] {
				if pair := formatJoinSides(int(a), int(b), true, true); a < b+10 && b < a+10 && !slices.Contains(came, pair) {
					rt.Fatalf("%q is missing among %q", pair, came)
				}
			}
		}
		for pair, n := range left {
			if n != 0 {
				rt.Fatalf("%q has a net count of %d, want 0", pair, n)
			}
		}
	})
}

// Each way of joining must emit every combination of rows, across its inputs, whose lifetimes overlap. Eventually all
// results are deleted.
func TestAllCoexistingRowsAreJoined(t *testing.T) {
	thorough.LimitCases(t, 25)
	pair := func(k string, a, b int) order { return buy(k, 1000*a+b) }
	ways := []struct {
		name   string
		join   func(a, b, c orders) orders
		inputs []int
	}{
		{"three-way, left-deep", func(a, b, c orders) orders { return transforms.Join(transforms.Join(a, b, pair), c, pair) }, []int{0, 1, 2}},
		{"three-way, right-deep", func(a, b, c orders) orders {
			return transforms.Join(a, transforms.Join(b, c, pair), func(k string, a, bc int) order { return buy(k, 1_000_000*a+bc) })
		}, []int{0, 1, 2}},
		{"three-way, foreign-key join first", func(a, b, c orders) orders {
			ab := transforms.JoinByForeignKey(a, b, func(k string, _ int) string { return k }, func(_ string, a, b int) int { return 1000*a + b })
			return transforms.Join(ab, c, pair)
		}, []int{0, 1, 2}},
		{"self-join", func(a, _, _ orders) orders { return transforms.Join(a, a, pair) }, []int{0, 0}},
		{"left", func(a, b, _ orders) orders {
			return transforms.LeftJoin(a, b, func(k string, a, b int, _ bool) order { return pair(k, a, b) })
		}, []int{0, 1}},
		{"filtered", func(a, b, _ orders) orders {
			return transforms.Join(transforms.Filter(a, func(o order) bool { return o.Value%2 == 0 }), b, pair)
		}, []int{0, 1}},
		{"reshuffled", func(a, b, _ orders) orders { return transforms.Join(transforms.Reshuffle(a), b, pair) }, []int{0, 1}},
	}
	rapid.Check(t, func(rt *rapid.T) {
		way := drawOne(rt, "way", ways)
		const lasts = 10
		var p model.Pipeline
		s := streamtest.NewScript(&p)
		var inputs []*streamtest.Stream[order]
		var tables []orders
		for i := range 3 {
			inputs = append(inputs, streamtest.Input[order](s, fmt.Sprint("input ", i)))
			tables = append(tables, transforms.ExpiringTable(inputs[i].Collection(), lasts*time.Second))
		}
		var rows [3][]int
		last := []int{100, 101, 102}
		for range rapid.IntRange(1, 25).Draw(rt, "rows") {
			i := rapid.IntRange(0, 2).Draw(rt, "input")
			last[i] += 12 + 3*rapid.IntRange(0, 3).Draw(rt, "gap") // each input's timestamps have a different remainder modulo 3
			inputs[i].Watermark(model.Timestamp(last[i])*second).Add(model.Timestamp(last[i])*second, buy("tea", last[i]))
			rows[i] = append(rows[i], last[i])
		}
		s.Watermark(5000 * second)
		s.End()
		left, came := map[int]int{}, map[int]bool{}
		transforms.ForEach(transforms.Changes(way.join(tables[0], tables[1], tables[2])), func(c transforms.Change[order]) {
			if c.Kind != transforms.Insert {
				left[c.Old.Value]--
			}
			if c.Kind != transforms.Delete {
				left[c.New.Value]++
				came[c.New.Value] = true
			}
		})
		streamtest.Run(t, &p, streamtest.Parallelism(rapid.IntRange(1, 3).Draw(rt, "tasks")))
		var want func(i, value, from, to int)
		want = func(i, value, from, to int) {
			if i == len(way.inputs) {
				if !came[value] {
					rt.Errorf("%s: %d is missing", way.name, value)
				}
				return
			}
			for _, r := range rows[way.inputs[i]] {
				if way.name == "filtered" && i == 0 && r%2 != 0 || way.name == "self-join" && i == 1 && r != value {
					continue
				}
				if f, t := max(from, r), min(to, r+lasts); f < t {
					want(i+1, 1000*value+r, f, t)
				}
			}
		}
		want(0, 0, 0, 1_000_000)
		for value, n := range left {
			if n != 0 {
				rt.Errorf("%s: %d has a net count of %d, want 0", way.name, value, n)
			}
		}
	})
}
