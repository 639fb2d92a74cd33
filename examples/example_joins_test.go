package examples_test

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/local"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

func Example_windowJoin() {
	var p model.Pipeline
	// Each element is an order number and the minute of the event.
	timeOf := func(e model.KV[string, int]) model.Timestamp {
		return model.Timestamp(0).Add(time.Duration(e.Value) * time.Minute)
	}
	orders := transforms.WithTimestamps(transforms.Create(&p, model.KVOf("A", 2), model.KVOf("B", 8)), timeOf)
	payments := transforms.WithTimestamps(transforms.Create(&p, model.KVOf("A", 5), model.KVOf("B", 12)), timeOf)

	tenMinutes := model.WindowingStrategy{Windows: windowing.Fixed{Size: 10 * time.Minute}}
	paid := transforms.Join(transforms.Window(orders, tenMinutes), transforms.Window(payments, tenMinutes),
		func(id string, orderedAt, paidAt int) string {
			return fmt.Sprintf("%s was paid after %d minutes", id, paidAt-orderedAt)
		})
	transforms.ForEach(paid, func(line string) { fmt.Println(line) })
	if _, err := local.Run(context.Background(), &p, local.Options{}); err != nil {
		fmt.Println(err)
	}
	// Output:
	// A was paid after 3 minutes
}

func Example_intervalJoin() {
	var p model.Pipeline
	timeOf := func(e model.KV[string, int]) model.Timestamp {
		return model.Timestamp(0).Add(time.Duration(e.Value) * time.Minute)
	}
	orders := transforms.WithTimestamps(transforms.Create(&p, model.KVOf("B", 8), model.KVOf("C", 1)), timeOf)
	payments := transforms.WithTimestamps(transforms.Create(&p, model.KVOf("B", 12), model.KVOf("C", 17)), timeOf)

	paid := transforms.LeftJoinWithin(orders, payments, transforms.Within{After: 10 * time.Minute},
		func(id string, orderedAt, paidAt int, found bool) string {
			if !found {
				return id + " was not paid in time"
			}
			return fmt.Sprintf("%s was paid after %d minutes", id, paidAt-orderedAt)
		})
	transforms.ForEach(paid, func(line string) { fmt.Println(line) })
	if _, err := local.Run(context.Background(), &p, local.Options{}); err != nil {
		fmt.Println(err)
	}
	// Unordered output:
	// B was paid after 4 minutes
	// C was not paid in time
}

func Example_temporalJoin() {
	var p model.Pipeline
	// A price is valid from its timestamp on: 3 from minute 5, and 4 from minute 12.
	validFrom := map[int]time.Duration{3: 5 * time.Minute, 4: 12 * time.Minute}
	prices := transforms.WithTimestamps(transforms.Create(&p, model.KVOf("tea", 3), model.KVOf("tea", 4)),
		func(price model.KV[string, int]) model.Timestamp {
			return model.Timestamp(0).Add(validFrom[price.Value])
		})

	// A sale is a product and the minute of the sale.
	sales := transforms.WithTimestamps(transforms.Create(&p, model.KVOf("tea", 2), model.KVOf("tea", 9), model.KVOf("tea", 16)),
		func(sale model.KV[string, int]) model.Timestamp {
			return model.Timestamp(0).Add(time.Duration(sale.Value) * time.Minute)
		})

	charged := transforms.JoinAsOf(sales, prices, func(product string, minute, price int, found bool) string {
		if !found {
			return fmt.Sprintf("%s had no price at minute %d", product, minute)
		}
		return fmt.Sprintf("%s cost %d at minute %d", product, price, minute)
	})
	transforms.ForEach(charged, func(line string) { fmt.Println(line) })
	if _, err := local.Run(context.Background(), &p, local.Options{}); err != nil {
		fmt.Println(err)
	}
	// Unordered output:
	// tea had no price at minute 2
	// tea cost 3 at minute 9
	// tea cost 4 at minute 16
}
