package transforms_test

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// A price rises, and then falls below the filter's threshold, which deletes its row.
func ExampleChanges() {
	var p model.Pipeline
	prices := transforms.Table(quotes(&p))
	dear := transforms.Filter(prices, func(kv model.KV[string, int]) bool { return kv.Value > 20 })

	transforms.ForEach(transforms.Changes(dear), func(c transforms.Change[model.KV[string, int]]) {
		fmt.Printf("%v %v -> %v\n", c.Kind, c.Old.Value, c.New.Value)
	})
	runExample(&p)
	// Output:
	// insert 0 -> 31
	// update 31 -> 33
	// delete 33 -> 0
}

func ExampleTable() {
	var p model.Pipeline
	prices := transforms.Table(quotes(&p))
	transforms.ForEachElement(prices, printUpdate, model.WithRetractions())
	runExample(&p)
	// Output:
	// + mill: 31
	// - mill: 31
	// + mill: 33
	// - mill: 33
	// + mill: 18
}

// changesOf returns the changes of each step as text. Changes within a step are sorted by key, because tasks emit
// concurrently.
func changesOf(t *testing.T, p *model.Pipeline, c model.PCollection[model.KV[string, int]]) (steps []string) {
	t.Helper()
	k := streamtest.Capture(transforms.Changes(c))
	streamtest.Replay(t, p, func(testing.TB) {
		steps = nil
		all := k.Elements()
		slices.SortStableFunc(all, func(a, b streamtest.Fired[transforms.Change[order]]) int {
			return cmp.Compare(cmp.Or(a.Value.New.Key, a.Value.Old.Key), cmp.Or(b.Value.New.Key, b.Value.Old.Key))
		})
		for _, e := range all {
			for len(steps) <= e.Step {
				steps = append(steps, "")
			}
			steps[e.Step] += fmt.Sprintf("%v %v %v; ", e.Value.Kind, e.Value.Old, e.Value.New)
		}
		steps = slices.DeleteFunc(steps, func(s string) bool { return s == "" })
	})
	return steps
}

func wantChanges(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// Each change in a changelog of sums carries the new sum, even though the second value is older than the first. A table
// built from the changelog therefore ends with the final sum.
func TestChangelogOfSumsIsInTimeOrder(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewStream[order](&p).
		Add(100*second, buy("ann", 3)).
		Add(50*second, buy("bob", 2)).
		End()
	sums := transforms.CombinePerKey(transforms.Map(transforms.Table(s), func(o order) order { return buy("all", o.Value) }), transforms.Sum)
	log := transforms.Map(transforms.Changes(sums), func(c transforms.Change[order]) upsert { return set(c.New.Key, c.New.Value) })
	wantChanges(t, changesOf(t, &p, transforms.UpsertTable(log, time.Hour)), "insert : 0 all: 3; ", "update all: 3 all: 5; ")
}

// The second element for tea is late, and the third does not change the result.
func TestChangesOfCorrectedResults(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewStream[model.KV[string, int]](&p).
		Add(10*second, model.KVOf("tea", 2)).
		Watermark(60*second).
		Add(20*second, model.KVOf("tea", 5)).
		Add(30*second, model.KVOf("tea", 1)).
		End()
	most := transforms.CombinePerKey(intoPanes(s, model.Retracting), transforms.Max)
	wantChanges(t, changesOf(t, &p, most), "insert : 0 tea: 2; ", "update tea: 2 tea: 5; ")
}

// The total always includes all keys, because an updated sum is replaced atomically.
func TestATableOfATableHasNoGaps(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewStream[model.KV[string, int]](&p).
		Add(10*second, model.KVOf("a", 10)).
		Add(20*second, model.KVOf("b", 3)).
		Add(30*second, model.KVOf("a", 12)).
		Add(15*second, model.KVOf("a", 99)). // older than the key's current row
		Add(40*second, model.KVOf("b", 0)).
		End()
	present := transforms.Filter(transforms.Table(s), func(kv model.KV[string, int]) bool { return kv.Value > 0 })
	total := transforms.CombineGlobally(transforms.Values(present), transforms.Sum)
	wantChanges(t, changesOf(t, &p, transforms.KeyBy(total, func(int) string { return "all" })),
		"insert : 0 all: 10; ", "update all: 10 all: 13; ", "update all: 13 all: 15; ", "update all: 15 all: 12; ")
}

// A late price updates the table at the current watermark, so the change falls in the second minute rather than at the
// end of time.
func TestALateValueChangesATableNow(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewStream[model.KV[string, int]](&p).
		Add(10*second, model.KVOf("tea", 1)).
		Watermark(70*second).
		Add(20*second, model.KVOf("tea", 2)).
		Watermark(120 * second).
		End()
	changes := transforms.Window(changeKinds(transforms.Table(s)), model.WindowingStrategy{Windows: minutes})
	streamtest.Collect(t, transforms.CombineGlobally(changes, transforms.Counting)).WantPanes(t,
		streamtest.OnTime(firstMinute, int64(1)).AtStep(2),
		streamtest.OnTime(fromTo(60, 120), int64(1)).AtStep(4))
}

// A join's pane contains several elements. Elements repeated from the previous pane are not reported as changes.
func TestChangesOfAJoin(t *testing.T) {
	var p model.Pipeline
	script := streamtest.NewScript(&p)
	lefts, rights := streamtest.Input[model.KV[string, int]](script, "lefts"), streamtest.Input[model.KV[string, int]](script, "rights")
	lefts.Add(10*second, model.KVOf("k", 1), model.KVOf("k", 2))
	rights.Add(20*second, model.KVOf("k", 10))
	script.Watermark(60 * second)
	rights.Add(30*second, model.KVOf("k", 20)) // late
	script.End()
	joined := transforms.Join(intoPanes(lefts.Collection(), model.Retracting), intoPanes(rights.Collection(), model.Retracting),
		func(k string, a, b int) model.KV[string, int] { return model.KVOf(k, a+b) })
	wantChanges(t, changesOf(t, &p, joined), "insert : 0 k: 11; insert : 0 k: 12; ", "insert : 0 k: 21; insert : 0 k: 22; ")
}

// In a join of two tables, each change to either table produces exactly one change to the result.
func TestAJoinOfTables(t *testing.T) {
	var p model.Pipeline
	script := streamtest.NewScript(&p)
	prices, pieces := streamtest.Input[model.KV[string, int]](script, "prices"), streamtest.Input[model.KV[string, int]](script, "pieces")
	prices.Add(10*second, model.KVOf("tea", 3))
	pieces.Add(20*second, model.KVOf("tea", 100))
	prices.Add(30*second, model.KVOf("tea", 4))
	pieces.Add(40*second, model.KVOf("tea", 90))
	script.End()
	worth := transforms.Join(transforms.Table(prices.Collection()), transforms.Table(pieces.Collection()),
		func(k string, price, n int) model.KV[string, int] { return model.KVOf(k, price*n) })
	wantChanges(t, changesOf(t, &p, worth), "insert : 0 tea: 300; ", "update tea: 300 tea: 400; ", "update tea: 400 tea: 360; ")
}

func TestChangesRequiresRetractingPanes(t *testing.T) {
	var p model.Pipeline
	transforms.Changes(transforms.CombinePerKey(intoPanes(pairs(&p), model.Accumulating), transforms.Sum))
	if err := p.Err(); err == nil || !strings.Contains(err.Error(), "set Panes to model.Retracting there") {
		t.Errorf("got %v", err)
	}
}

// Tea costs 100 from 10 s to 20 s. The deletion arrives much later.
func TestChangelogHasTheDeletionTime(t *testing.T) {
	for name, table := range map[string]func(prices model.PCollection[upsert]) orders{
		"UpsertTable": func(prices model.PCollection[upsert]) orders { return transforms.UpsertTable(prices, time.Hour) },
		"ExpiringTable": func(prices model.PCollection[upsert]) orders {
			return transforms.ExpiringTable(pricesOnly(prices), 10*time.Second)
		},
		"Filter": func(prices model.PCollection[upsert]) orders {
			free := transforms.Map(prices, func(p upsert) order {
				if p.Value == nil {
					return buy(p.Key, 0)
				}
				return buy(p.Key, *p.Value)
			})
			return transforms.Filter(transforms.Table(free), func(p order) bool { return p.Value > 0 })
		},
		"sum": func(prices model.PCollection[upsert]) orders {
			return transforms.CombinePerKey(transforms.UpsertTable(prices, time.Hour), transforms.Sum)
		},
		"sum of remaining rows": func(prices model.PCollection[upsert]) orders {
			teas := transforms.Map(transforms.UpsertTable(prices, time.Hour), func(p order) order { return buy("tea", p.Value) })
			return transforms.Filter(transforms.CombinePerKey(teas, transforms.Sum), func(p order) bool { return p.Value != 0 })
		},
		"foreign key": func(prices model.PCollection[upsert]) orders {
			rows := transforms.UpsertTable(prices, time.Hour)
			return transforms.JoinByForeignKey(rows, rows, func(k string, _ int) string { return k }, func(_ string, price, _ int) int { return price })
		},
	} {
		t.Run(name, func(t *testing.T) {
			var p model.Pipeline
			s := streamtest.NewScript(&p)
			sales, prices := streamtest.Input[order](s, "sales"), streamtest.Input[upsert](s, "prices")
			if name == "sum of remaining rows" {
				prices.Add(5*second, set("sample", 0))
			}
			prices.Add(10*second, set("tea", 100))
			prices.Add(20*second, deletionOf("tea"))
			sales.Add(15*second, buy("tea", 1))
			sales.Add(25*second, buy("tea", 2))
			s.Watermark(100 * second)
			s.End()
			log := transforms.Map(transforms.Changes(table(prices.Collection())), func(c transforms.Change[order]) upsert {
				if c.Kind == transforms.Delete {
					return deletionOf(c.Old.Key)
				}
				return set(c.New.Key, c.New.Value)
			})
			sold := streamtest.Capture(transforms.JoinAsOf(sales.Collection(), log, func(_ string, sale int, price *int, found bool) string {
				if !found {
					return fmt.Sprintf("%d: not for sale", sale)
				}
				return fmt.Sprintf("%d: for %d", sale, *price)
			}))
			streamtest.Replay(t, &p, func(t testing.TB) { sold.Want(t, "1: for 100", "2: not for sale") })
		})
	}
}

// A row whose key is NaN is deleted, even though NaN is not equal to itself.
func TestRowWithNaNKeyIsDeleted(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewStream[upsert](&p).Add(10*second, set("tea", 1)).Add(20*second, deletionOf("tea")).End()
	rows := transforms.KeyBy(transforms.UpsertTable(s, time.Hour), func(order) float64 { return math.NaN() })
	streamtest.Collect(t, changeKinds(rows)).Want(t, "insert", "delete")
}

// pricesOnly filters out the deletions.
func pricesOnly(c model.PCollection[upsert]) orders {
	return transforms.FilterMap(c, func(p *upsert, to *order) bool {
		if p.Value != nil {
			*to = buy(p.Key, *p.Value)
		}
		return p.Value != nil
	})
}
