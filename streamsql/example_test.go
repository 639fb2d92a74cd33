package streamsql_test

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/local"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
)

type Total struct {
	Shop        string
	WindowStart time.Time
	Revenue     int
}

func Totals(p *model.Pipeline, orders model.PCollection[Order]) model.PCollection[Total] {
	return streamsql.Query[Total](p, "totals", `
		SELECT shop, window_start, sum(net(cents)) AS revenue
		FROM TUMBLE(orders, at, INTERVAL '1' MINUTE)
		GROUP BY shop, window_start`,
		streamsql.From("orders", orders, streamsql.EventTime("at")),
		streamsql.Func("net", func(cents int) int { return cents * 100 / 119 }))
}

func ExampleQuery() {
	var p model.Pipeline
	orders := transforms.Create(&p, Order{Shop: "north", Cents: 119, At: at(5)}, Order{Shop: "north", Cents: 238, At: at(50)})
	transforms.ForEach(Totals(&p, orders), func(t Total) { fmt.Println(t.Shop, t.WindowStart.Format(time.TimeOnly), t.Revenue) })
	if _, err := local.Run(context.Background(), &p, local.Options{}); err != nil {
		fmt.Println(err)
	}
	// Output: north 00:00:00 300
}

func ExampleExplain() {
	var p model.Pipeline
	plan, err := streamsql.Explain("SELECT shop, max(cents) FROM orders WHERE id > 0 GROUP BY shop", streamsql.From("orders", transforms.Create(&p, Order{})))
	fmt.Print(plan, err)
	// Output:
	// result: append-only, bounded
	//   aggregate (max(cents)) by (shop); state: bounded by the input
	//     filter (id > 0)
	//       read orders (id, shop, cents)
	// executor: stream engine
	// <nil>
}

func ExampleParam() {
	var p model.Pipeline
	orders := transforms.Create(&p, Order{ID: 1, Shop: "Joe's", Cents: 500}, Order{ID: 2, Shop: "Joe's", Cents: 90})
	ids := streamsql.Query[int](&p, "large", "SELECT id FROM orders WHERE shop = $shop AND cents >= $least",
		streamsql.From("orders", orders), streamsql.Param("shop", "Joe's"), streamsql.Param("least", 100))
	transforms.ForEach(ids, func(id int) { fmt.Println(id) })
	if _, err := local.Run(context.Background(), &p, local.Options{}); err != nil {
		fmt.Println(err)
	}
	// Output: 1
}
