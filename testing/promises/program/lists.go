package main

import (
	"fmt"
	"iter"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// lists joins keys that have thousands of elements, a few, or one. With a small memory budget, they are stored in
// format 6 encodings.
func lists(p *model.Pipeline) {
	rows := read(p)
	left := transforms.FlatMap(rows, func(r Row) iter.Seq[model.KV[int64, int64]] {
		return func(yield func(model.KV[int64, int64]) bool) {
			for i, k := range []int64{0, 1 + r.ID%5, 10 + r.ID%100, 1000 + r.ID, 10_000 + r.ID} {
				if !yield(model.KVOf(k, r.ID*5+int64(i))) {
					return
				}
			}
		}
	}, model.Name("left"))
	right := transforms.Map(rows, func(r Row) model.KV[int64, int64] { return model.KVOf(r.ID%400, r.ID) }, model.Name("right"))
	write(transforms.JoinWithin(left, right, transforms.Within{Before: 24 * time.Hour, After: 24 * time.Hour}, func(k, a, b int64) string {
		return fmt.Sprint(k, " ", a, " ", b)
	}, model.Name("lists")), "pairs")
}
