package streamsql_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
)

const longHop = " FROM HOP(orders, at, INTERVAL '1' SECOND, INTERVAL '20' SECOND) GROUP BY shop, window_start"

// busyOrders returns an order per second for each of several shops, so that sliding windows subtract their slices. Some
// sums exceed 64 bits.
func busyOrders(from, to int) (orders []Order) {
	for second := from; second < to; second++ {
		for shop := range 12 {
			cents := (second*7 + shop) % 5
			if second%25 < 3 {
				cents = math.MaxInt - cents
			}
			orders = append(orders, Order{second % 9, fmt.Sprint("shop", shop), cents, at(second)})
		}
	}
	return orders
}

func TestSubtractingSlicesEqualsMergingThem(t *testing.T) {
	for _, aggregates := range []string{
		"count(*), count(cents) FILTER (WHERE id = 1), sum(cents), avg(cents), sum(id) FILTER (WHERE cents > 9)",
		"count(DISTINCT cents), sum(DISTINCT id), bool_and(cents < 9), bool_or(cents > 9)",
		"sum((id / 4.0)::numeric(8, 2)), sum(id * INTERVAL '1 day 1 hour')",
		"sum(CASE WHEN cents > 9 THEN 0.125 ELSE 1 END), sum(cents::float8) < 100",
	} {
		// max cannot subtract, so the second query merges all slices.
		const columns = "SELECT concat_ws(' ', shop, window_start, %s)" + longHop
		merged, err := newJob(t).run(fmt.Sprintf(columns, aggregates)+" HAVING max(id) >= 0", busyOrders(0, 80)...)
		if err != nil || merged == "" {
			t.Fatalf("%s: got %q and error %v", aggregates, merged, err)
		}
		newJob(t).want(t, merged, fmt.Sprintf(columns, aggregates), busyOrders(0, 80)...)
	}
}

func TestANewAggregateIsCompleteOnceTheOldSlicesHaveLeftTheWindow(t *testing.T) {
	j := newJob(t)
	if _, err := j.run("SELECT concat(count(*))"+longHop, busyOrders(0, 30)...); err != nil {
		t.Fatal(err)
	}
	clear(j.rows)
	const edited = "SELECT concat_ws(' ', extract(epoch FROM window_start)::int - %d, count(*), count(id))" + longHop
	got, err := j.run(fmt.Sprintf(edited, at(0)/1_000_000), busyOrders(30, 60)...)
	rows := strings.Split(got, "; ")
	if err != nil || !slices.Contains(rows, "29 20") || !slices.Contains(rows, "30 20 20") || slices.Contains(rows, "30 20") {
		t.Errorf("got %q and error %v", got, err)
	}
}
