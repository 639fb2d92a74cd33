package sqltables_test

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

func (c *cluster) produceAll(records ...*kgo.Record) {
	sqljob.Must(c.t, c.client.ProduceSync(context.Background(), records...).FirstErr())
}

func atSecond(second int) time.Time { return time.Date(2026, 1, 1, 0, 0, second, 0, time.UTC) }

// priceRow returns a row of the table of prices. Its time is local to the zone.
func priceRow(item string, cents, second int, zone *time.Location) string {
	return fmt.Sprintf(`{"item":%q,"cents":%d,"at":%q}`, item, cents, atSecond(second).In(zone).Format(time.DateTime))
}

// priceRecord returns a record of the table of prices, which is a tombstone if the value is "".
func priceRecord(key, value string, second int) *kgo.Record {
	r := &kgo.Record{Topic: "in", Key: []byte(key), Timestamp: atSecond(second)}
	if value != "" {
		r.Value = []byte(value)
	}
	return r
}

func orderRecord(id int, item string, second int, zone *time.Location) *kgo.Record {
	value := fmt.Appendf(nil, `{"id":%d,"item":%q,"at":%q}`, id, item, atSecond(second).In(zone).Format(time.DateTime))
	return &kgo.Record{Topic: "out", Value: value}
}

// pricedOrders returns a script whose result has the price of each order, or "-".
func (c *cluster) pricedOrders(delay int, options string) string {
	watermark := fmt.Sprintf(", at timestamp, WATERMARK FOR at AS at - INTERVAL '%d' SECOND", delay)
	return c.table("t", "item text PRIMARY KEY, cents int"+watermark, ", to_end = true"+options) +
		c.table("orders", "id int, item text"+watermark, ", to_end = true") +
		"SELECT string_agg(coalesce(t.cents::text, '-'), ' ' ORDER BY o.id) AS cents " +
		"FROM orders o LEFT JOIN t FOR SYSTEM_TIME AS OF o.at ON t.item = o.item"
}

func TestALaterTombstoneKeepsThePastVersion(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"UTC", "Asia/Tokyo", "America/Denver"} {
		zone, err := time.LoadLocation(name)
		sqljob.Must(t, err)
		c := newCluster(t)
		c.produceAll(priceRecord("tea", priceRow("tea", 3, 10, zone), 10), priceRecord("tea", "", 500))
		c.produceAll(orderRecord(1, "tea", 100, zone), orderRecord(2, "tea", 499, zone), orderRecord(3, "tea", 500, zone))
		sqljob.Equal(t, sqljob.Run(t, "SET timezone = '"+name+"';"+c.pricedOrders(0, "")), "cents\n3 3 -\n")
	}
}

// History is loaded, so the timestamps of the records are a day ahead of the rows.
func TestATombstoneMakesNoLaterRowLate(t *testing.T) {
	t.Parallel()
	const loaded = 86400
	c := newCluster(t)
	c.produceAll(
		priceRecord("tea", priceRow("tea", 3, 10, time.UTC), loaded),
		priceRecord("tea", "", loaded),
		priceRecord("tea", priceRow("tea", 4, 30, time.UTC), loaded),
	)
	c.produceAll(orderRecord(1, "tea", 20, time.UTC), orderRecord(2, "tea", 40, time.UTC), orderRecord(3, "tea", 2*loaded, time.UTC))
	sqljob.Equal(t, sqljob.Run(t, c.pricedOrders(0, ""), "-source-batch=1"), "cents\n3 4 4\n")

	// Without a temporal join, the clock of the records does not decide which rows a tombstone overrides.
	table := c.table("t", "item text PRIMARY KEY, cents int, at timestamp, WATERMARK FOR at AS at", ", to_end = true, keep_deletions = '1 hour'")
	sqljob.Equal(t, sqljob.Run(t, table+"SELECT cents FROM t"), "cents\n4\n")
}

// A priceChange is one step of a generated history. An item is "" before an insert, and after a deletion.
type priceChange struct {
	second, arrival int
	// id identifies the row in its source.
	id            int
	from, to      string
	cents         int
	before, after string
}

// A priceHistory has the changes in the order of their arrival, and the price of each item at each second.
type priceHistory struct {
	changes []priceChange
	prices  []map[string]int
}

var pricedItems = strings.Fields("a b c d e f")

// generatePrices returns changes that are out of order by less than delay. Those of one item stay in order.
func generatePrices(random *rand.Rand, delay int, changesKeys bool) (h priceHistory) {
	current := map[string]priceChange{}
	arrivals := map[string]int{}
	for second := range 600 {
		item := pricedItems[random.IntN(len(pricedItems))]
		if random.IntN(4) == 0 {
			c := priceChange{second: second, id: second, to: item, cents: second}
			if former, exists := current[item]; exists {
				c.id = former.id
				c.from = item
				c.before = former.after
				other := pricedItems[random.IntN(len(pricedItems))]
				if _, isTaken := current[other]; changesKeys && !isTaken && random.IntN(2) == 0 {
					c.to = other
				} else if random.IntN(2) == 0 {
					c.to = ""
				}
			}

			c.arrival = max(second+random.IntN(max(delay, 1)), arrivals[c.from], arrivals[c.to])
			delete(current, c.from)
			if c.to != "" {
				c.after = priceRow(c.to, c.cents, second, time.UTC)
				current[c.to] = c
			}
			arrivals[item] = c.arrival
			arrivals[cmp.Or(c.to, item)] = c.arrival
			h.changes = append(h.changes, c)
		}

		prices := map[string]int{}
		for item, c := range current {
			prices[item] = c.cents
		}
		h.prices = append(h.prices, prices)
	}
	slices.SortStableFunc(h.changes, func(a, b priceChange) int { return cmp.Compare(a.arrival, b.arrival) })
	return h
}

func (c priceChange) asUpsert() []*kgo.Record {
	return []*kgo.Record{priceRecord(cmp.Or(c.to, c.from), c.after, c.second)}
}

// asDebezium returns the records of a connector that is a minute behind its source.
func (c priceChange) asDebezium(key string) []*kgo.Record {
	const lag = 60
	op := "u"
	if c.from == "" {
		op = "c"
	} else if c.to == "" {
		op = "d"
	}
	event := fmt.Sprintf(`{"op":%q,"before":%s,"after":%s,"source":{"txId":%d,"ts_ms":%d}}`,
		op, cmp.Or(c.before, "null"), cmp.Or(c.after, "null"), c.second+1, atSecond(c.second).UnixMilli())
	records := []*kgo.Record{priceRecord(key, event, c.second+lag)}
	if op == "d" {
		records = append(records, priceRecord(key, "", c.second+lag))
	}
	return records
}

func (c priceChange) asDebeziumByItem() []*kgo.Record {
	return c.asDebezium(fmt.Sprintf(`{"item":%q}`, cmp.Or(c.to, c.from)))
}

func (c priceChange) asDebeziumWithoutKey() []*kgo.Record {
	event := c.asDebezium("")[0]
	event.Key = nil
	return []*kgo.Record{event}
}

func TestGeneratedTemporalJoinsWithDeletionsEqualTheHistory(t *testing.T) {
	t.Parallel()
	const debezium = ", format = 'debezium'"
	const keepsDeletions = ", keep_deletions = '1 hour'"
	for i, format := range []struct {
		name, options string
		encode        func(priceChange) []*kgo.Record
		changesKeys   bool
	}{
		{"upserts", "", priceChange.asUpsert, false},
		{"upserts with keep_deletions", keepsDeletions, priceChange.asUpsert, false},
		{"Debezium", debezium, priceChange.asDebeziumByItem, false},
		{"Debezium with unique keys", debezium + ", unique_record_keys = true", priceChange.asDebeziumByItem, false},
		{"Debezium with keep_deletions", debezium + keepsDeletions, priceChange.asDebeziumByItem, false},
		{"Debezium with changes of the key", debezium, priceChange.asDebeziumWithoutKey, true},
	} {
		for _, delay := range []int{0, 30} {
			t.Run(fmt.Sprint(format.name, " and a delay of ", delay), func(t *testing.T) {
				random := rand.New(rand.NewPCG(uint64(i), uint64(delay)))
				history := generatePrices(random, delay, format.changesKeys)
				var records []*kgo.Record
				for _, change := range history.changes {
					records = append(records, format.encode(change)...)
				}

				var want []string
				for second, prices := range history.prices {
					for _, item := range pricedItems {
						records = append(records, orderRecord(len(want), item, second, time.UTC))
						if cents, exists := prices[item]; exists {
							want = append(want, fmt.Sprint(cents))
						} else {
							want = append(want, "-")
						}
					}
				}

				c := newCluster(t)
				c.produceAll(records...)
				got := sqljob.Run(t, c.pricedOrders(delay, format.options), fmt.Sprint("-source-batch=", 1+random.IntN(50)))
				sqljob.Equal(t, got, "cents\n"+strings.Join(want, " ")+"\n")
			})
		}
	}
}
