package pgio_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/millrace/millrace/io/pgio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

type Price struct {
	Product string // the primary key
	Cents   int64
}

func Charges(usage model.PCollection[model.KV[string, int64]], url string) model.PCollection[int64] {
	prices := pgio.Upserts(usage.Pipeline(), pgio.Options{URL: url, Table: "prices"}, func(p Price) string { return p.Product })
	return transforms.JoinAsOf(usage, prices, func(_ string, units int64, price *Price, found bool) int64 {
		if !found {
			return 0
		}
		return units * price.Cents
	})
}

// Usage is charged at the price that was valid at its event time.
func ExampleUpserts() {
	var p model.Pipeline
	Charges(transforms.Create(&p, model.KVOf("storage", int64(3))), "dbname=shop")
	fmt.Println(p.Err())
	// Output: <nil>
}

type Checking struct{ ID, Cents int64 }

type Savings struct {
	IBAN    string
	Balance int64
}

func Total(p *model.Pipeline, url string) model.PCollection[int64] {
	bank := pgio.ShareSlot(p, pgio.Options{URL: url, Slot: "bank"})
	checking := pgio.SharedTable(bank, "checking", func(c Checking) int64 { return c.ID })
	savings := pgio.SharedTable(bank, "savings", func(s Savings) string { return s.IBAN })
	return transforms.CombineGlobally(transforms.Flatten(
		transforms.Map(checking, func(c model.KV[int64, Checking]) int64 { return c.Value.Cents }),
		transforms.Map(savings, func(s model.KV[string, Savings]) int64 { return s.Value.Balance }),
	), transforms.Sum[int64])
}

// At every checkpoint, the total includes either both halves of a transfer or neither.
func ExampleShareSlot() {
	var p model.Pipeline
	Total(&p, "dbname=bank")
	fmt.Println(p.Err())
	// Output: <nil>
}

func ExampleChanges() {
	var p model.Pipeline
	changes := pgio.Changes[Price](&p, pgio.Options{URL: os.Getenv("DATABASE_URL"), Table: "prices"})
	transforms.ForEach(changes, func(c pgio.Change[Price]) { fmt.Println(c.Op, c.Row) })
	if _, err := (direct.Runner{Checkpoints: direct.Checkpoints{Dir: "state"}}).Run(context.Background(), &p); err != nil {
		log.Fatal(err)
	}
}
