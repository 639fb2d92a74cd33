package streamsql_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// shopAt returns the version of a key in a log that is in order of time, or "-". A negative amount is a deletion.
func shopAt(versions []Order, id int, t model.Timestamp) string {
	shop := "-"
	for _, v := range versions {
		switch {
		case v.ID != id || v.At > t:
		case v.Cents < 0:
			shop = "-"
		default:
			shop = v.Shop
		}
	}
	return shop
}

// addGeneratedLogs fills the streams a and b, and the table t.
func (j *scriptJob) addGeneratedLogs(random *rand.Rand, from, to int) {
	for second := from; second < to; second++ {
		for _, table := range []string{"a", "b", "t"} {
			row := Order{random.IntN(3), fmt.Sprint(table, second), random.IntN(3) - 1, at(second)}
			if random.IntN(2) == 0 {
				j.add(table, row)
			}
		}
	}
}

func TestATemporalJoinFollowsAnIntervalJoin(t *testing.T) {
	for seed, tt := range []struct {
		join        string
		least, most int
		asOf        string
	}{
		{"JOIN", -5, 10, "a"},
		{"JOIN", -5, 10, "b"},
		{"JOIN", 0, 10, "a"},
		{"JOIN", -10, -2, "b"},
		{"LEFT JOIN", -2, 3, "a"},
		{"LEFT JOIN", -6, -1, "a"},
	} {
		for _, bounded := range []bool{false, true} {
			t.Run(fmt.Sprintf("%v, bounded %v", tt, bounded), func(t *testing.T) {
				j := newScriptJob(t)
				j.bounded = bounded
				script := fmt.Sprintf(`INSERT INTO out SELECT concat_ws(' ', a.shop, b.shop, coalesce(t.shop, '-'))
					FROM a %s b ON b.id = a.id AND b.at BETWEEN a.at + INTERVAL '%d seconds' AND a.at + INTERVAL '%d seconds'
					LEFT JOIN t FOR SYSTEM_TIME AS OF %s.at ON t.id = a.id WHERE a.id < 3`, tt.join, tt.least, tt.most, tt.asOf)
				random := rand.New(rand.NewPCG(uint64(seed), 0))

				// The job stops while rows wait in both joins.
				j.addGeneratedLogs(random, 0, 40)
				if !bounded {
					if err := j.run(anyResult, script); err != nil {
						t.Fatal(err)
					}
				}
				j.addGeneratedLogs(random, 40, 80)

				var want []string
				for _, a := range j.logs["a"] {
					before := len(want)
					for _, b := range j.logs["b"] {
						seconds := int(b.At.Sub(a.At) / time.Second)
						if b.ID == a.ID && tt.least <= seconds && seconds <= tt.most {
							asOf := map[string]model.Timestamp{"a": a.At, "b": b.At}[tt.asOf]
							want = append(want, a.Shop+" "+b.Shop+" "+shopAt(j.logs["t"], a.ID, asOf))
						}
					}
					if len(want) == before && tt.join == "LEFT JOIN" {
						want = append(want, a.Shop+" "+shopAt(j.logs["t"], a.ID, a.At))
					}
				}
				slices.Sort(want)

				// These rows only advance the watermarks.
				for _, table := range []string{"a", "b", "t"} {
					j.add(table, Order{9, "", 0, at(1000)})
				}
				j.want(strings.Join(want, "; "), script)
				if strings.Contains(j.log.String(), "late") {
					t.Errorf("the log mentions late rows:\n%s", &j.log)
				}
			})
		}
	}
}

func TestATemporalJoinRejectsTheTimeOfAnOuterSide(t *testing.T) {
	_, err := planOnly(t, `INSERT INTO out SELECT t.shop
		FROM a LEFT JOIN b ON b.at BETWEEN a.at - INTERVAL '1' MINUTE AND a.at + INTERVAL '1' MINUTE
		JOIN t FOR SYSTEM_TIME AS OF b.at ON t.id = a.id`)
	if err == nil || !strings.Contains(err.Error(), "needs the event-time column") {
		t.Errorf("the error is %v", err)
	}
}

func TestATimeFilterFollowsATemporalJoin(t *testing.T) {
	for _, join := range []string{"JOIN", "LEFT JOIN"} {
		for elapsed, want := range map[time.Duration]Line{time.Minute: "300", 80 * time.Second: "200", time.Hour: "0"} {
			var p model.Pipeline
			script := streamtest.NewScript(&p)
			orders := streamtest.Input[Order](script, "orders")
			prices := streamtest.Input[Order](script, "prices")
			add(prices, Order{0, "a", 100, at(10)}, Order{0, "a", 200, at(20)})
			add(orders, Order{1, "a", 0, at(15)}, Order{2, "a", 0, at(25)})
			prices.Watermark(at(30))
			orders.Watermark(at(30)).Elapse(elapsed)
			script.End()

			query := "SELECT coalesce(sum(p.cents), 0) FROM orders o " + join + " prices FOR SYSTEM_TIME AS OF o.at p ON p.shop = o.shop " +
				"WHERE o.at > now() - INTERVAL '1' MINUTE"
			sum := streamsql.Query[Line](&p, "q", query, stream("orders", orders.Collection()), stream("prices", prices.Collection(), streamsql.PrimaryKey("shop")))
			streamtest.Collect(t, sum).WantFinal(t, model.GlobalWindow, want)
			streamtest.Run(t, &p)
		}
	}
}

func TestADeletionFromAGoTableKeepsThePastVersion(t *testing.T) {
	var p model.Pipeline
	script := streamtest.NewScript(&p)
	orders := streamtest.Input[Order](script, "orders")
	prices := streamtest.Input[model.KV[string, *Order]](script, "prices")
	prices.Add(at(10), model.KVOf("a", &Order{0, "a", 3, at(10)}))
	prices.Add(at(500), model.KV[string, *Order]{Key: "a"})
	add(orders, Order{1, "a", 0, at(100)}, Order{2, "a", 0, at(500)})
	script.End()

	table := transforms.Values(transforms.UpsertTable(prices.Collection(), time.Hour))
	const query = "SELECT concat(o.id, ' ', p.cents) FROM orders o LEFT JOIN prices FOR SYSTEM_TIME AS OF o.at p ON p.shop = o.shop"
	priced := streamsql.Query[Line](&p, "q", query, stream("orders", orders.Collection()), stream("prices", table, streamsql.PrimaryKey("shop")))
	streamtest.Collect(t, priced).Want(t, "1 3", "2 ")
	streamtest.Run(t, &p)
}
