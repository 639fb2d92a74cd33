package main

import (
	"cmp"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// This file has the queries on updating tables. ../differential repeats its changelog and its hashes.

type (
	order    struct{ Customer, Product, Cents int64 }
	orderRow = model.KV[int64, order]
	pair     = model.KV[int64, int64]
	pairs    = model.PCollection[pair]
)

// A change is an upsert or deletion of an order, or an upsert of a customer. The tables share a source, so that every run
// interleaves them in the same way.
type change struct {
	ID, Region          int64
	IsCustomer, Deleted bool
	Order               order
}

// These sizes follow from the number of orders, so that a group has the same size at every scale.
func customerCount() uint64 { return *rows / 20 }
func productCount() uint64  { return *rows / 200 }
func groupCount() uint64    { return max(1, *rows/2000) }

// generateChange specifies the changelog. After the initial customers, 1 % of the changes move a customer. Of the rest,
// 20 % delete an order and 80 % insert or update one; a tenth of those assign a random customer and product.
func generateChange(i int64, c *change) model.Timestamp {
	a := mix(uint64(i))
	b := mix(a)
	switch {
	case uint64(i) < customerCount():
		*c = change{IsCustomer: true, ID: i, Region: int64(b % groupCount())}
	case a%100 == 0:
		*c = change{IsCustomer: true, ID: int64(a >> 8 % customerCount()), Region: int64(b % groupCount())}
	default:
		id := a >> 8 % (*rows * 5 / 4)
		owner := mix(^id)
		if b>>8%10 == 0 {
			owner = mix(b)
		}
		*c = change{ID: int64(id), Deleted: b%5 == 0}
		c.Order.Customer = int64(owner % customerCount())
		c.Order.Product = int64(owner >> 32 % productCount())
		c.Order.Cents = int64(1 + b>>24%1_000_000)
	}
	return epoch + model.Timestamp(i*10)
}

func ordersOf(changes model.PCollection[change]) model.PCollection[orderRow] {
	return transforms.UpsertTable(transforms.FilterMap(changes, func(c *change, out *model.KV[int64, *order]) bool {
		*out = model.KV[int64, *order]{Key: c.ID}
		if !c.IsCustomer && !c.Deleted {
			out.Value = new(c.Order)
		}
		return !c.IsCustomer
	}), 0)
}

func mapOrders(b *benchmark, f func(orderRow) pair) pairs {
	return transforms.Map(ordersOf(read(b, generateChange)), f)
}

func centsByCustomer(o orderRow) pair { return model.KVOf(o.Value.Customer, o.Value.Cents) }

func groupOf(o orderRow) int64 { return o.Value.Customer % int64(groupCount()) }

func centsByRegion(b *benchmark) pairs {
	changes := read(b, generateChange)
	orders := ordersOf(changes)
	regions := transforms.Table(transforms.FilterMap(changes, func(c *change, out *pair) bool {
		*out = model.KVOf(c.ID, c.Region)
		return c.IsCustomer
	}))
	return transforms.Values(transforms.JoinByForeignKey(orders, regions,
		func(_ int64, o order) int64 { return o.Customer },
		func(_ int64, o order, region int64) pair { return model.KVOf(region, o.Cents) }))
}

func hashRow(key int64, value uint64) uint64 { return mix(mix(uint64(key)) + value) }

func hashPair(p pair) uint64 { return hashRow(p.Key, uint64(p.Value)) }

func sumByCustomer(b *benchmark) {
	collect(b, transforms.CombinePerKey(mapOrders(b, centsByCustomer), transforms.Sum), hashPair)
}

func sumAndCountByCustomer(b *benchmark) {
	both := transforms.Combine2(transforms.Sum[int64], transforms.Counting[int64], model.KVOf[int64, int64])
	collect(b, transforms.CombinePerKey(mapOrders(b, centsByCustomer), both), func(row model.KV[int64, pair]) uint64 {
		return hashRow(row.Key, mix(uint64(row.Value.Key))+uint64(row.Value.Value))
	})
}

func sumByRegion(b *benchmark) {
	collect(b, transforms.CombinePerKey(centsByRegion(b), transforms.Sum), hashPair)
}

func maxByGroup(b *benchmark) {
	amounts := mapOrders(b, func(o orderRow) pair { return model.KVOf(groupOf(o), o.Value.Cents) })
	collect(b, transforms.CombinePerKey(amounts, transforms.Max), hashPair)
}

func topByRegion(b *benchmark) {
	top := transforms.CombinePerKey(centsByRegion(b), transforms.Top(10, cmp.Compare[int64]))
	collect(b, top, func(row model.KV[int64, []int64]) uint64 {
		var hash uint64
		for _, cents := range row.Value {
			hash = mix(hash + uint64(cents))
		}
		return hashRow(row.Key, hash)
	})
}

// countPairs joins even orders with odd orders of the same product.
func countPairs(b *benchmark) {
	orders := ordersOf(read(b, generateChange))
	side := func(parity int64) pairs {
		return transforms.FilterMap(orders, func(o *orderRow, out *pair) bool {
			*out = model.KVOf(o.Value.Product, o.Value.Cents)
			return o.Key%2 == parity
		})
	}
	joined := transforms.Join(side(0), side(1), func(product, even, odd int64) pair { return model.KVOf(product, even+odd) })
	collect(b, transforms.CombinePerKey(joined, transforms.Counting), hashPair)
}

func countProducts(b *benchmark) {
	products := mapOrders(b, func(o orderRow) pair { return model.KVOf(groupOf(o), o.Value.Product) })
	collect(b, transforms.CombinePerKey(transforms.Distinct(products), transforms.Counting), hashPair)
}
