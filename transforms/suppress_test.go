package transforms_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
)

// The price changes three times within a minute.
func ExampleSuppress() {
	var p model.Pipeline
	quotes := streamtest.NewStream[model.KV[string, int]](&p).
		Add(10*second, model.KVOf("tea", 3)).
		Add(20*second, model.KVOf("tea", 5)).
		Add(30*second, model.KVOf("tea", 4)).
		Elapse(time.Minute).
		Add(40*second, model.KVOf("tea", 6)).
		End()

	prices := transforms.Suppress(transforms.Table(quotes), triggers.AfterProcessingTime{Delay: time.Minute})
	transforms.ForEach(transforms.Changes(prices), func(c transforms.Change[model.KV[string, int]]) {
		fmt.Println(c.Kind, c.Old.Value, "->", c.New.Value)
	})
	runExample(&p)
	// Output:
	// insert 0 -> 4
	// update 4 -> 6
}

// Deletions are also delayed. A row that is deleted before the trigger fires is never emitted.
func TestSuppressByTime(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewStream[upsert](&p).
		Add(1*second, set("tea", 3), set("salt", 1)).
		Add(2*second, deletionOf("salt")).
		Elapse(time.Minute). // tea is 3
		Add(3*second, deletionOf("tea")).
		Add(4*second, set("milk", 2)).
		Elapse(time.Minute). // only milk remains
		Add(5*second, deletionOf("milk")).
		Add(6*second, set("milk", 2)).
		Elapse(time.Minute). // nothing has changed
		Add(7*second, set("tea", 5)).
		End()
	few := transforms.Suppress(transforms.UpsertTable(s, time.Hour), triggers.AfterProcessingTime{Delay: time.Minute})
	wantChanges(t, changesOf(t, &p, few), "insert : 0 tea: 3; ", "insert : 0 milk: 2; delete tea: 3 : 0; ", "insert : 0 tea: 5; ")
}

// An insert or a deletion counts as one element, and an update counts as two.
func TestSuppressByCount(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewStream[upsert](&p).
		Add(1*second, set("tea", 3)).     // 1
		Add(2*second, set("tea", 4)).     // 3: sent
		Add(3*second, set("tea", 5)).     // 2
		Add(4*second, set("tea", 6)).     // 4: sent
		Add(5*second, set("salt", 1)).    // another key
		Add(6*second, set("tea", 7)).     // 2
		Add(7*second, deletionOf("tea")). // 3: sent
		End()
	few := transforms.Suppress(transforms.UpsertTable(s, time.Hour), triggers.AfterCount{N: 3})
	wantChanges(t, changesOf(t, &p, few), "insert : 0 tea: 4; ", "update tea: 4 tea: 6; ", "delete tea: 6 : 0; ", "insert : 0 salt: 1; ")
}

// Ann and Bob both have the key Lima. Both rows are emitted, and the downstream aggregation sums them.
func TestSuppressOfRowsWithTheSameKey(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewStream[upsert](&p).
		Add(1*second, set("ann", 3)).
		Add(2*second, set("bob", 2)).
		Elapse(time.Minute).
		Add(3*second, set("bob", 4)).
		Elapse(time.Minute).
		End()
	inLima := transforms.Map(transforms.UpsertTable(s, time.Hour), func(o order) order { return buy("Lima", o.Value) })
	few := transforms.Suppress(inLima, triggers.AfterProcessingTime{Delay: time.Minute})
	wantChanges(t, changesOf(t, &p, transforms.CombinePerKey(few, transforms.Sum)), "insert : 0 Lima: 5; ", "update Lima: 5 Lima: 7; ")
}

// The rows of a table join are inserted and deleted as either input changes.
func TestSuppressOfAJoin(t *testing.T) {
	var p model.Pipeline
	s, price, stock, prices, pieces := peopleAndPlaces(&p)
	price.Add(1*second, set("tea", 3))
	stock.Add(2*second, set("tea", 10))
	stock.Add(3*second, set("tea", 20))
	s.Elapse(time.Minute) // 60
	stock.Add(4*second, deletionOf("tea"))
	price.Add(5*second, set("tea", 4))
	s.Elapse(time.Minute) // nothing is left
	s.End()
	worth := transforms.Join(prices, pieces, func(name string, price, n int) order { return buy(name, price*n) })
	few := transforms.Suppress(worth, triggers.AfterProcessingTime{Delay: time.Minute})
	wantChanges(t, changesOf(t, &p, few), "insert : 0 tea: 60; ", "delete tea: 60 : 0; ")
}
