package sqlio_test

import (
	"database/sql"
	"time"

	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

type Order struct {
	ID         int64
	ProductID  string
	Quantity   int64 `db:"qty"`
	ModifiedAt time.Time
}

type Product struct {
	ID    string
	Cents int64
}

var db *sql.DB // from sql.Open

func ExampleRead() {
	var p model.Pipeline
	orders := sqlio.Read[Order](&p, db, sqlio.ReadOptions{Table: "orders", Key: []string{"id"}})
	transforms.Print(orders)
}

func ExamplePoll() {
	var p model.Pipeline
	orders := sqlio.Poll[Order](&p, db, sqlio.PollOptions{
		Table: "orders", Column: "modified_at", Key: []string{"id"},
	})
	transforms.Print(orders)
}

func ExampleLookup() {
	var p model.Pipeline
	orders := sqlio.Poll[Order](&p, db, sqlio.PollOptions{Table: "orders", Column: "id"})
	products := sqlio.Lookup(&p, db, func(p Product) string { return p.ID }, sqlio.LookupOptions{Table: "products"})
	totals := transforms.MapWith(orders, products, func(o Order, products map[string]Product) int64 {
		return o.Quantity * products[o.ProductID].Cents
	})
	transforms.Print(totals)
}

func ExampleUpsert() {
	var p model.Pipeline
	products := transforms.Create(&p, Product{"tea", 250}, Product{"jam", 400})
	sqlio.Write(products, db, "catalog", sqlio.Upsert[Product]("products", "id"), sqlio.WriteOptions{})
}

func ExampleMirror() {
	var p model.Pipeline
	updates := transforms.Create(&p, model.KVOf("tea", Product{"tea", 250}))
	products := transforms.Values(transforms.Table(updates))
	sqlio.Mirror(products, db, sqlio.MirrorOptions{Table: "products", Key: []string{"id"}})
}

// An archive table is read in parallel, and a table of recent orders is polled.
func ExampleSource() {
	var p model.Pipeline
	archived := sqlio.Source[Order](db, sqlio.ReadOptions{Table: "archived_orders", Key: []string{"id"}})
	recent := sqlio.PollSource[Order](db, sqlio.PollOptions{Table: "orders", Column: "id"})
	modifiedAt := func(o Order) model.Timestamp { return model.TimestampOf(o.ModifiedAt) }
	cutover := time.Date(2025, time.March, 1, 0, 0, 0, 0, time.UTC)
	orders := transforms.Flatten(transforms.Backfill(&p,
		source.WithEventTime(archived, modifiedAt, source.AtEnd()),
		source.WithEventTime(recent, modifiedAt, source.BoundedOutOfOrderness(time.Minute)),
		cutover))
	transforms.Print(orders)
}
