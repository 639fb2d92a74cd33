package main

import (
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
)

// This file has the jobs and their input. Each element is a function of its number, so a resumed job reads the same input.

type message struct {
	ID     string
	Number int64
}

func deduplicate(b *benchmark) {
	messages := transforms.Map(b.readNumbers(*keys+*keys/9), messageAt)
	firsts := transforms.Deduplicate(messages, func(m message) string { return m.ID }, *within)
	writeTotals(b, firsts, func(m *message) uint64 { return hashText(uint64(m.Number), m.ID) })
}

// messageAt gives every tenth message the ID of a random earlier one.
func messageAt(i int64) message {
	key := uint64(i - i/10)
	if i%10 == 9 {
		// The first delivery must be well inside the period, or the result would depend on the timing of watermarks.
		candidates := min(key, uint64(*within/spacing)/2)
		key -= 1 + random(uint64(i))%candidates
	}
	return message{ID: randomText(key, 2), Number: i}
}

const (
	ordersPerCustomer = 20
	joinQuery         = `SELECT o.id, o.cents, o.note, c.name FROM orders o JOIN customers c ON c.id = o.customer`
)

type customer struct {
	ID   int64
	Name string
}

type order struct {
	ID, Customer, Cents int64
	Note                string
}

type joinedOrder struct {
	ID, Cents  int64
	Note, Name string
}

// A changelog inserts the customers, then inserts the orders, and then updates random rows. One update in 100 renames a
// customer. The others change the amount of an order, and a tenth of those also assign it to a random customer.
type changelog struct{ customers, orders int64 }

func (l changelog) inserts() int64 { return l.customers + l.orders }
func (l changelog) length() int64  { return l.inserts() + l.orders/4 }

func (l changelog) isCustomer(i int64) bool {
	return i < l.customers || i >= l.inserts() && i%100 == 0
}

func (l changelog) customerAt(i int64) customer {
	id := i
	if i >= l.inserts() {
		id = int64(random(uint64(i))) % l.customers
	}
	return customer{ID: id, Name: randomText(uint64(i), 2)}
}

func (l changelog) orderAt(i int64) order {
	r := int64(random(uint64(i)))
	id := i - l.customers
	if i >= l.inserts() {
		id = r % l.orders
	}

	owner := int64(random(^uint64(id)))
	if i >= l.inserts() && i%10 == 1 {
		owner = int64(random(uint64(r)))
	}
	return order{ID: id, Customer: owner % l.customers, Cents: r >> 32 % 1_000_000, Note: randomText(uint64(id), 6)}
}

func join(b *benchmark) {
	changes := changelog{customers: *keys / ordersPerCustomer, orders: *keys}
	numbers := b.readNumbers(changes.length())
	customers := transforms.Map(transforms.Filter(numbers, changes.isCustomer), changes.customerAt)
	orders := transforms.Map(transforms.Filter(numbers, func(i int64) bool { return !changes.isCustomer(i) }), changes.orderAt)

	joined := streamsql.Query[joinedOrder](b.pipeline, "join", joinQuery,
		streamsql.From("orders", orders, streamsql.PrimaryKey("id")),
		streamsql.From("customers", customers, streamsql.PrimaryKey("id")))
	writeTotals(b, joined, func(o *joinedOrder) uint64 {
		return hashText(hashText(mix(uint64(o.ID))+uint64(o.Cents), o.Note), o.Name)
	})
}
