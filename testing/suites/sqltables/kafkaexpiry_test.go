package sqltables_test

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

func TestWorkersResumeQueriesWhoseStateExpires(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it restarts worker processes")
	t.Parallel()
	const hours = " FROM TUMBLE(t, ts, '1 hour') GROUP BY window_start"
	const late = " ALLOW LATENESS '1 day'"
	for name, c := range map[string]struct{ query, before, after string }{
		"frame": {"SELECT shop, sum(cents) OVER (PARTITION BY shop ORDER BY ts RANGE '3 hours' PRECEDING) FROM t", "a,1\n", "a,9\nb,2\n"},
		"top": {
			"SELECT 'h' || extract(hour FROM window_start), sum(cents)" + hours + ", shop QUALIFY row_number() OVER (PARTITION BY window_start ORDER BY sum(cents) DESC) = 1" + late,
			"h0,1\n", "h0,4\nh2,2\nh3,8\n",
		},
		"union": {
			"SELECT 's' || extract(hour FROM window_start), sum(cents)" + hours + " UNION ALL SELECT 'once' || extract(hour FROM window_start), 1" + hours + " HAVING count(*) = 1" + late,
			"once0,1\ns0,1\n", "once2,1\nonce3,1\ns0,5\ns2,2\ns3,8\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			a := application{cluster: newCluster(t), columns: "shop text, cents int, ts timestamp, WATERMARK FOR ts AS ts"}
			order := func(shop string, cents, hour int) {
				a.produce(fmt.Sprintf(`1|{"shop": %q, "cents": %d, "ts": "2024-03-01 %02d:00:00"}`, shop, cents, hour))
			}
			order("a", 1, 0)
			order("b", 2, 2)
			first := a.start(c.query)
			first.Await("shop,total\n"+c.before, a.totals)
			first.Stop()

			order("c", 4, 0)
			order("a", 8, 3)
			order("d", 0, 9)
			second := a.start(c.query)
			second.Await("shop,total\n"+c.after, a.totals)
			second.Stop()
			sqljob.Lacks(t, second.Output(), "partial")
		})
	}
}
