package transforms_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// Salt is sold out.
func ExampleUpsertTable() {
	type price = model.KV[string, *int]
	var p model.Pipeline
	changes := streamtest.NewStream[price](&p).
		Add(10*second, price{Key: "tea", Value: new(3)}).
		Add(20*second, price{Key: "salt", Value: new(1)}).
		Add(30*second, price{Key: "tea", Value: new(4)}).
		Add(40*second, price{Key: "salt"}).
		End()

	prices := transforms.UpsertTable(changes, time.Hour)
	transforms.ForEach(transforms.Changes(prices), func(c transforms.Change[model.KV[string, int]]) {
		fmt.Println(c.Kind, c.Old, c.New)
	})
	runExample(&p)
	// Output:
	// insert : 0 tea: 3
	// insert : 0 salt: 1
	// update tea: 3 tea: 4
	// delete salt: 1 : 0
}

// An update with a price of zero leaves the price unchanged.
func ExampleMergeTable() {
	type price = model.KV[string, *int]
	var p model.Pipeline
	changes := streamtest.NewStream[price](&p).
		Add(10*second, price{Key: "tea", Value: new(3)}).
		Add(20*second, price{Key: "tea", Value: new(0)}).
		Add(30*second, price{Key: "tea", Value: new(4)}).
		End()

	prices := transforms.MergeTable(changes, time.Hour, func(stored, update *int) {
		if *update == 0 && stored != nil {
			*update = *stored
		}
	})
	transforms.ForEach(transforms.Changes(prices), func(c transforms.Change[model.KV[string, int]]) {
		fmt.Println(c.Kind, c.New)
	})
	runExample(&p)
	// Output:
	// insert tea: 3
	// update tea: 4
}

type upsert = model.KV[string, *int]

func set(key string, n int) upsert { return upsert{Key: key, Value: &n} }
func deletionOf(key string) upsert { return upsert{Key: key} }

// The deletion of tea at 50 s is retained until the watermark reaches 80 s.
func TestALateValueDoesNotBringADeletedRowBack(t *testing.T) {
	var p model.Pipeline
	var late model.LateData[upsert]
	s := streamtest.NewStream[upsert](&p).
		Add(10*second, set("tea", 1)).
		Add(10*second, set("salt", 1)).
		Add(50*second, deletionOf("tea")).
		Watermark(79*second).
		Add(49*second, set("tea", 2)). // older than the deletion
		Watermark(80*second).
		Add(49*second, set("tea", 3)).  // dropped, because the deletion is no longer in state
		Add(11*second, set("salt", 4)). // the key has a row, so the change is not too late
		Add(50*second, set("tea", 5)).
		Add(12*second, deletionOf("salt")).
		End()
	table := transforms.UpsertTable(s, 30*time.Second, late.To())
	dropped := streamtest.CaptureDropped(late.Collection())
	wantChanges(t, changesOf(t, &p, table),
		"insert : 0 tea: 1; ", "insert : 0 salt: 1; ", "delete tea: 1 : 0; ", "update salt: 1 salt: 4; ", "insert : 0 tea: 5; ", "delete salt: 4 : 0; ")
	dropped.WantDropped(t, streamtest.TooLate(set("tea", 3)))
}

// The deletion arrives before the value that it deletes.
func TestADeletionMayOvertakeItsValue(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewStream[upsert](&p).
		Add(20*second, deletionOf("tea")).
		Add(10*second, set("tea", 1)).
		Add(20*second, set("tea", 2)). // of changes with equal timestamps, the last wins
		Add(20*second, deletionOf("tea")).
		Add(20*second, deletionOf("tea")).
		End()
	wantChanges(t, changesOf(t, &p, transforms.UpsertTable(s, 0)), "insert : 0 tea: 2; ", "delete tea: 2 : 0; ")
}

// A deleted row is removed from downstream joins and sums, and a later row with the same key is added to them.
func TestDeletedRowsAreRemovedDownstream(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	price, stock := streamtest.Input[upsert](s, "price"), streamtest.Input[upsert](s, "stock")
	price.Add(10*second, set("tea", 3), set("salt", 1))
	stock.Add(10*second, set("tea", 100))
	stock.Add(20*second, set("salt", 50))
	price.Add(30*second, deletionOf("salt"))
	s.Watermark(60 * second)
	price.Add(70*second, set("salt", 2))
	stock.Add(80*second, deletionOf("tea"))
	stock.Add(90*second, deletionOf("salt"))
	s.End()
	products := transforms.Join(transforms.UpsertTable(price.Collection(), 0), transforms.UpsertTable(stock.Collection(), 0),
		func(name string, price, pieces int) order { return buy(name, price*pieces) })
	worth := transforms.KeyBy(transforms.CombineGlobally(transforms.Values(products), transforms.Sum), func(int) string { return "all" })
	wantChanges(t, changesOf(t, &p, worth),
		"insert : 0 all: 300; ", "update all: 300 all: 350; ", "update all: 350 all: 300; ", "update all: 300 all: 400; ",
		"update all: 400 all: 100; ", "delete all: 100 : 0; ")
}

// A late deletion updates downstream results at the current watermark, not at the end of time.
func TestALateDeletionChangesTheTotalNow(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewStream[upsert](&p).
		Add(10*second, set("tea", 3)).
		Add(20*second, set("salt", 1)).
		Watermark(90*second).
		Add(30*second, deletionOf("salt")).
		Watermark(150 * second).
		End()
	total := transforms.CombineGlobally(transforms.Values(transforms.UpsertTable(s, time.Hour)), transforms.Sum)
	minutes := transforms.Window(changeKinds(total), model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}})
	out := streamtest.Capture(transforms.CombineGlobally(minutes, transforms.Counting))
	streamtest.Replay(t, &p, func(t testing.TB) {
		out.WantFinal(t, model.Window{Start: 0, End: 60 * second}, 2)
		out.WantFinal(t, model.Window{Start: 60 * second, End: 120 * second}, 1)
	})
}

// An unchanged value causes no downstream work.
func TestAnEqualValueIsNoNewRow(t *testing.T) {
	for name, table := range map[string]func(orders) orders{
		"Table":         func(c orders) orders { return transforms.Table(c) },
		"ExpiringTable": func(c orders) orders { return transforms.ExpiringTable(c, time.Hour) },
		"UpsertTable": func(c orders) orders {
			return transforms.UpsertTable(transforms.Map(c, func(o order) upsert { return set(o.Key, o.Value) }), time.Hour)
		},
	} {
		var p model.Pipeline
		var rows []string
		quotes := orderScript(&p).
			Add(10*second, buy("tea", 3)).
			Add(20*second, buy("tea", 3)).
			Watermark(25*second).
			Add(15*second, buy("tea", 3)). // late
			Add(30*second, buy("tea", 4)).
			End()
		transforms.ForEachElement(table(quotes), func(_ context.Context, e model.Element[order]) error {
			rows = append(rows, fmt.Sprintf("%v taken back: %t", e.Value, e.Pane.Retraction))
			return nil
		}, model.WithRetractions())
		streamtest.Run(t, &p, streamtest.Parallelism(1))
		if want := []string{"tea: 3 taken back: false", "tea: 3 taken back: true", "tea: 4 taken back: false"}; !slices.Equal(rows, want) {
			t.Errorf("%s: the rows are %q, want %q", name, rows, want)
		}
	}
}
