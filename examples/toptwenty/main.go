// Toptwenty serves a live ranking of the hour's twenty best-selling products. Start it and open
//
//	http://localhost:8080/tables/top        the ranking, refreshed every second
//	http://localhost:8080/tables/sales      all products, searchable
//	http://localhost:8080/                  the pipeline
//
// The tables are also served as JSON, for example by curl localhost:8080/tables/sales/product-7. With -state-dir,
// the ranking is available immediately after a restart. The orders are synthetic; replace the source with your own.
package main

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/local"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/queries"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

func main() {
	local.Program{
		Options: local.Options{Status: "localhost:8080"},
		Build: func(p *model.Pipeline) error {
			numbers := transforms.GenerateSequence(p, source.Sequence{Unbounded: true, Count: 2000, Per: time.Second}, model.Name("Orders"))
			Rank(transforms.Map(numbers, syntheticProduct))
			return nil
		},
	}.Main()
}

// A Seller is a product and its number of units sold.
type Seller struct {
	Product string
	Sold    int64
}

// Rank publishes each product's sales in the current hour, and the top twenty under the key "hour".
func Rank(products model.PCollection[string]) queries.Table[string, []Seller] {
	hours := transforms.Window(products, model.WindowingStrategy{
		Windows: windowing.Fixed{Size: time.Hour},
		Trigger: triggers.AfterWatermark{Early: triggers.AfterProcessingTime{Delay: 500 * time.Millisecond}},
		Panes:   model.Retracting, // a new count retracts the old one from the ranking
	})
	sales := transforms.Count(hours, model.Name("Sales"))
	thisHour := queries.ExpireAfter(0) // a product without orders in the new hour leaves the table
	queries.Publish(sales, "sales", thisHour)

	sellers := transforms.Map(sales, func(s model.KV[string, int64]) model.KV[string, Seller] {
		return model.KVOf("hour", Seller{s.Key, s.Value})
	})
	return queries.Publish(transforms.CombinePerKey(sellers, transforms.Top(20, compareByUnitsSold), model.Name("Ranking")), "top", thisHour)
}

func compareByUnitsSold(a, b Seller) int {
	return cmp.Or(cmp.Compare(a.Sold, b.Sold), cmp.Compare(b.Product, a.Product))
}

// syntheticProduct returns a synthetic product for order n. The distribution is heavily skewed.
func syntheticProduct(n int64) string {
	return fmt.Sprint("product-", int(math.Pow(1000, rand.New(rand.NewPCG(uint64(n), 0)).Float64())))
}
