package clickhouseio_test

import (
	"fmt"
	"os"
	"time"

	"github.com/millrace/millrace/io/clickhouseio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

type Order struct {
	Customer string
	Cents    int64
	At       time.Time
}

// This pipeline appends all orders to one table, and keeps each customer's latest order in another.
func ExampleSink() {
	var p model.Pipeline
	orders := transforms.Create(&p, Order{"ada", 250, time.Now()})
	latest := transforms.Values(transforms.Table(transforms.KeyBy(orders, func(o Order) string { return o.Customer })))

	to := clickhouseio.Options{URL: "http://localhost:8123", User: "loader", Password: os.Getenv("CLICKHOUSE_PASSWORD"), Table: "orders"}
	transforms.Write(orders, clickhouseio.Sink[Order](to), model.Name("Orders"))

	to.Table, to.Key = "latest_orders", []string{"customer"}
	transforms.Write(latest, clickhouseio.Sink[Order](to), model.Name("Latest"))

	guarantees, err := direct.Runner{Checkpoints: direct.Checkpoints{Dir: "state"}}.Guarantees(&p)
	if err != nil {
		fmt.Println(err)
	}
	for _, g := range guarantees {
		fmt.Println(g)
	}
	// Output:
	// Orders: at least once: exactly once if the table deduplicates inserts, which the sink checks and logs when it connects
	// Latest: exactly once: checkpoints store the source positions together with the sink's prepared output
}
