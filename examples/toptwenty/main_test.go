package main

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/local"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

func TestRankingIsEmittedBeforeTheHourEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const orders = 5000
		var p model.Pipeline
		numbers := transforms.GenerateSequence(&p, source.Sequence{Unbounded: true, Count: 1000, Per: time.Second})
		top := Rank(transforms.Map(transforms.Filter(numbers, func(n int64) bool { return n < orders }), syntheticProduct))
		job, err := local.Start(t.Context(), &p, local.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer job.Wait()
		defer job.Stop()
		time.Sleep(7 * time.Second)

		sold := map[string]int64{}
		for n := range int64(orders) {
			sold[syntheticProduct(n)]++
		}
		var want []Seller
		for product, n := range sold {
			want = append(want, Seller{product, n})
		}
		slices.SortFunc(want, func(a, b Seller) int { return compareByUnitsSold(b, a) })
		if row, _, err := top.Get(t.Context(), job, "hour"); err != nil || !slices.Equal(row.Value, want[:20]) {
			t.Errorf("the ranking is %v, %v\nwant %v", row.Value, err, want[:20])
		}
	})
}
