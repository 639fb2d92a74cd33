//go:build bench

package tables

import (
	"cmp"
	"testing"

	"github.com/millrace/millrace/internal/util/splitmix"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

type order struct{ Customer, Product, Cents int64 }

// A shop is a changelog of about size live orders. Its groups have the same sizes at every scale.
type shop struct {
	size      uint64
	orders    model.PCollection[model.KV[int64, order]]
	customers rows // the region of each
}

func (s shop) groups() uint64 { return max(1, s.size/2000) }

// newShop returns ten changes per order. After the initial customers, 1 % of them move a customer. Of the rest, 20 % delete
// an order and 80 % insert or update one; a tenth of those assign a random customer and product.
func newShop(p *model.Pipeline, size uint64) (s shop) {
	s.size = size
	customers, all := size/20, transforms.GenerateSequence(p, source.Sequence{To: int64(10 * size)})
	draw := func(i int64) (a, b uint64, isCustomer bool) {
		a = splitmix.Hash(uint64(i))
		return a, splitmix.Hash(a), uint64(i) < customers || a%100 == 0
	}
	s.customers = transforms.Table(transforms.FilterMap(all, func(i *int64, out *row) bool {
		a, b, isCustomer := draw(*i)
		if *out = model.KVOf(*i, int64(b%s.groups())); uint64(*i) >= customers {
			out.Key = int64(a >> 8 % customers)
		}
		return isCustomer
	}))
	s.orders = transforms.UpsertTable(transforms.FilterMap(all, func(i *int64, out *model.KV[int64, *order]) bool {
		a, b, isCustomer := draw(*i)
		id := a >> 8 % (size * 5 / 4)
		owner := splitmix.Hash(^id)
		if b>>8%10 == 0 {
			owner = splitmix.Hash(b)
		}
		if out.Key, out.Value = int64(id), nil; b%5 != 0 {
			out.Value = &order{int64(owner % customers), int64(owner >> 32 % (size / 200)), int64(1 + b>>24%1_000_000)}
		}
		return !isCustomer
	}), 0)
	return s
}

// rowsOf returns a row for each order whose number is a multiple of step plus offset.
func (s shop) rowsOf(step, offset int64, f func(order) row) rows {
	return transforms.FilterMap(s.orders, func(o *model.KV[int64, order], out *row) bool {
		*out = f(o.Value)
		return o.Key%step == offset
	})
}

func (s shop) centsByRegion() rows {
	return transforms.Values(transforms.JoinByForeignKey(s.orders, s.customers, func(_ int64, o order) int64 { return o.Customer },
		func(_ int64, o order, region int64) row { return model.KVOf(region, o.Cents) }))
}

// BenchmarkQueries runs the queries that docs/reference/performance.md compares with differential dataflow.
func BenchmarkQueries(b *testing.B) {
	for _, q := range []struct {
		name  string
		size  uint64
		build func(shop)
	}{
		{"sum", 200_000, func(s shop) {
			cents := s.rowsOf(1, 0, func(o order) row { return model.KVOf(o.Customer, o.Cents) })
			discard(transforms.CombinePerKey(cents, transforms.Combine2(transforms.Sum[int64], transforms.Counting[int64], model.KVOf[int64, int64])))
		}},
		{"region", 40_000, func(s shop) { discard(transforms.CombinePerKey(s.centsByRegion(), transforms.Sum)) }},
		{"max", 20_000, func(s shop) {
			discard(transforms.CombinePerKey(s.rowsOf(1, 0, func(o order) row { return model.KVOf(o.Customer%int64(s.groups()), o.Cents) }), transforms.Max))
		}},
		{"top", 10_000, func(s shop) {
			discard(transforms.CombinePerKey(s.centsByRegion(), transforms.Top(10, cmp.Compare[int64])))
		}},
		{"join", 200, func(s shop) {
			byProduct := func(o order) row { return model.KVOf(o.Product, o.Cents) }
			discard(transforms.CombinePerKey(transforms.Join(s.rowsOf(2, 0, byProduct), s.rowsOf(2, 1, byProduct), paired), transforms.Counting))
		}},
		{"distinct", 200_000, func(s shop) {
			products := s.rowsOf(1, 0, func(o order) row { return model.KVOf(o.Customer%int64(s.groups()), o.Product) })
			discard(transforms.CombinePerKey(transforms.Distinct(products), transforms.Counting))
		}},
	} {
		b.Run(q.name, func(b *testing.B) {
			for b.Loop() {
				b.ReportMetric(float64(10*q.size)/cpuSeconds(b, func(p *model.Pipeline) { q.build(newShop(p, q.size)) }), "changes/CPU-s")
			}
		})
	}
}
