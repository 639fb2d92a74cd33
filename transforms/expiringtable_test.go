package transforms_test

import (
	"context"
	"fmt"
	"maps"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// Ann sends two heartbeats, and Bob sends one. The number of users online changes once Bob has been silent for a
// minute.
func ExampleExpiringTable() {
	var p model.Pipeline
	heartbeats := streamtest.NewStream[model.KV[string, int]](&p). // the value is the user's app version
									Add(0, model.KVOf("ann", 7), model.KVOf("bob", 6)).
									Add(50*second, model.KVOf("ann", 7)).
									Watermark(70 * second).
									End()

	online := transforms.ExpiringTable(heartbeats, time.Minute)
	transforms.ForEachElement(transforms.Changes(online), func(_ context.Context, e model.Element[transforms.Change[model.KV[string, int]]]) error {
		_, err := fmt.Println(e.Value.Kind, e.Value.Old.Key+e.Value.New.Key)
		return err
	})
	runExample(&p)
	// Unordered output:
	// insert ann
	// insert bob
	// delete bob
}

// The price of salt is not updated, so its row expires and is removed from the join and the sum.
func TestADeletionTravelsThroughJoinsAndSums(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	price, stock := streamtest.Input[order](s, "price"), streamtest.Input[order](s, "stock")
	stock.Add(0, of("tea", 100)...)
	stock.Add(0, of("salt", 50)...)
	price.Add(10*second, of("tea", 3)...)
	price.Add(20*second, of("salt", 1)...)
	price.Add(60*second, of("tea", 4)...)
	s.Watermark(80 * second)
	price.Add(90*second, of("salt", 2)...) // a new row
	s.End()
	products := transforms.Join(transforms.ExpiringTable(price.Collection(), time.Minute), transforms.Table(stock.Collection()),
		func(name string, price, pieces int) order { return buy(name, price*pieces) })
	worth := transforms.KeyBy(transforms.CombineGlobally(transforms.Values(products), transforms.Sum), func(int) string { return "all" })
	wantChanges(t, changesOf(t, &p, worth),
		"insert : 0 all: 300; ", "update all: 300 all: 350; ", "update all: 350 all: 450; ", "update all: 450 all: 400; ", "update all: 400 all: 500; ")
}

// When the last row expires, the sum is deleted without a replacement.
func TestASumOfNoRowsIsDeleted(t *testing.T) {
	var p model.Pipeline
	s := orderScript(&p).Add(10*second, buy("tea", 3)).Watermark(70 * second).End()
	wantChanges(t, changesOf(t, &p, transforms.CombinePerKey(transforms.ExpiringTable(s, time.Minute), transforms.Sum)),
		"insert : 0 tea: 3; ", "delete tea: 3 : 0; ")
}

func TestAValueThatIsTooOldMakesNoRow(t *testing.T) {
	var p model.Pipeline
	var late model.LateData[order]
	s := orderScript(&p).Watermark(100*second).Add(40*second, buy("tea", 1)).Add(41*second, buy("salt", 2)).End()
	rows := streamtest.Capture(transforms.ExpiringTable(s, time.Minute, late.To()))
	dropped := streamtest.CaptureDropped(late.Collection())
	streamtest.Replay(t, &p, func(t testing.TB) {
		rows.Want(t, buy("salt", 2))
		dropped.WantDropped(t, streamtest.TooLate(buy("tea", 1)))
	})
}

// As long as nothing expires, an ExpiringTable emits the same output as a Table.
func TestAnExpiringTableEmitsWhatATableDoes(t *testing.T) {
	said := func(table func(orders) orders) (out []string) {
		var p model.Pipeline
		k := streamtest.Capture(table(prices(&p)))
		streamtest.Run(t, &p, streamtest.Parallelism(1))
		for _, e := range k.Elements() {
			out = append(out, fmt.Sprint(e.Step, e.Timestamp, e.Window, e.Pane, e.Value))
		}
		return out
	}
	wantChanges(t, said(func(c orders) orders { return transforms.ExpiringTable(c, time.Hour) }),
		said(func(c orders) orders { return transforms.Table(c) })...)
}

// After each step, applying the changes so far yields the same table as a loop over all values.
func TestExpiringTableWithRandomScripts(t *testing.T) {
	type value struct {
		at model.Timestamp
		n  int
	}
	rapid.Check(t, func(rt *rapid.T) {
		const after = 30 * second
		var p model.Pipeline
		script := orderScript(&p)
		rows := map[string]value{}
		var want []map[string]int // after each step
		watermark := model.Timestamp(0)
		for i := range rapid.IntRange(1, 30).Draw(rt, "steps") {
			at := max(0, watermark+model.Timestamp(rapid.IntRange(-40, 40).Draw(rt, "at"))*second)
			if rapid.IntRange(0, 3).Draw(rt, "kind") == 0 {
				watermark = max(watermark, at)
				script.Watermark(watermark)
			} else {
				key := rapid.SampledFrom([]string{"ann", "bob", "cid"}).Draw(rt, "key")
				script.Add(at, buy(key, i))
				if old, some := rows[key]; at+after > watermark && (!some || at >= old.at) {
					rows[key] = value{at, i}
				}
			}
			maps.DeleteFunc(rows, func(_ string, v value) bool { return v.at+after <= watermark })
			table := map[string]int{}
			for key, v := range rows {
				table[key] = v.n
			}
			want = append(want, table)
		}
		changes := streamtest.Capture(transforms.Changes(transforms.ExpiringTable(script.End(), 30*time.Second)))
		streamtest.Run(t, &p, streamtest.Parallelism(rapid.IntRange(1, 3).Draw(rt, "tasks")))
		byStep := map[int][]transforms.Change[order]{}
		for _, e := range changes.Elements() {
			byStep[e.Step] = append(byStep[e.Step], e.Value)
		}
		got := map[string]int{}
		for i, table := range want {
			for _, c := range byStep[i+1] {
				if c.Kind == transforms.Delete {
					delete(got, c.Old.Key)
				} else {
					got[c.New.Key] = c.New.Value
				}
			}
			if !maps.Equal(got, table) {
				rt.Fatalf("after step %d: got %v, want %v (%v)", i+1, got, table, byStep)
			}
		}
		if last := byStep[len(want)+1]; len(last) > 0 {
			rt.Fatalf("the end of the input has changed something: %v", last)
		}
	})
}
