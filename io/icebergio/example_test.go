package icebergio_test

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/millrace/millrace/io/icebergio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

func ExampleWrite() {
	dir := must(os.MkdirTemp("", "warehouse"))
	defer os.RemoveAll(dir)
	cat, db := openCatalog(dir) // a SQL catalog on SQLite
	defer db.Close()

	type Price struct {
		Product string `iceberg:"product"`
		Cents   int64  `iceberg:"price,scale=2"`
	}
	var p model.Pipeline
	quotes := transforms.Table(transforms.Create(&p, model.KVOf("tea", 300), model.KVOf("salt", 99), model.KVOf("tea", 425)))
	prices := transforms.Map(quotes, func(kv model.KV[string, int]) Price { return Price{kv.Key, int64(kv.Value)} }, transforms.KeepsKeys())
	icebergio.Write(prices, icebergio.WriteOptions{
		Catalog:        cat,
		Table:          "shop.items",
		Key:            []string{"product"}, // omit to append
		PartitionBy:    []string{"bucket(4, product)"},
		CommitInterval: 5 * time.Minute,
	})
	if _, err := (direct.Runner{Parallelism: 1}).Run(context.Background(), &p); err != nil { // one task, so that quotes stay in order
		fmt.Println(err)
	}
	for _, row := range scan(cat) {
		fmt.Print(row)
	}
	// Output:
	// {"price":"0.99","product":"salt"}
	// {"price":"4.25","product":"tea"}
}
