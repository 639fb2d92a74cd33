package pace

import (
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
)

type record struct {
	K  string
	V  int
	At model.Timestamp
}

// query reads the streams a and b, and the table latest, whose updates are those of b.
func query(sql string) func(a, b rows) texts {
	from := func(name string, c rows, opts ...streamsql.TableOption) streamsql.Option {
		records := transforms.MapElement(c, func(e model.Element[row]) record { return record{e.Value.Key, e.Value.Value, e.Timestamp} })
		return streamsql.From(name, records, append(opts, streamsql.EventTime("at"))...)
	}
	return func(a, b rows) texts {
		return streamsql.Query[string](a.Pipeline(), "q", sql,
			from("a", a), from("b", b), from("latest", b, streamsql.PrimaryKey("k")), streamsql.AllowUnboundedState())
	}
}

const (
	aggregates = "SELECT concat_ws(' ', k, sum(v), count(DISTINCT v % 3), string_agg(v::text, ','), max(at)) FROM "
	pairs      = "SELECT concat(a.v, ' ', b.v) FROM "
	tumbleA    = "TUMBLE(a, at, INTERVAL '10' SECOND) "
	byWindow   = "GROUP BY k, window_start"
	near       = "a.k = b.k AND b.at BETWEEN a.at - INTERVAL '2' SECOND AND a.at + INTERVAL '5' SECOND"
)

var sqlSubjects = []subject{
	{"SQL TUMBLE", "", query(aggregates + tumbleA + byWindow)},
	{"SQL HOP", "", query(aggregates + "HOP(a, at, INTERVAL '2' SECOND, INTERVAL '6' SECOND) " + byWindow)},
	{"SQL SESSION", "", query(aggregates + "SESSION(a, at, INTERVAL '5' SECOND) " + byWindow)},
	{"SQL EMIT", "", query(aggregates + tumbleA + byWindow + " EMIT AFTER DELAY INTERVAL '1' SECOND")},
	{"SQL GROUP BY", "", query(aggregates + "a GROUP BY k")},
	{"SQL DISTINCT", "", query("SELECT DISTINCT concat(k, v % 3) FROM a")},
	{"SQL EXCEPT", "", query("SELECT concat(k, v % 3) FROM a EXCEPT SELECT concat(k, v % 3) FROM b")},
	{"SQL LIMIT", "", query("SELECT v::text FROM a ORDER BY at DESC LIMIT 3")},
	{"SQL first row", "", query("SELECT v::text FROM (SELECT v, row_number() OVER (PARTITION BY k ORDER BY at) n FROM a) t WHERE n = 1")},
	{"SQL last row", "", query("SELECT DISTINCT ON (k) v::text FROM a ORDER BY k, at DESC")},
	{"SQL top-N", "", query("SELECT v::text FROM (SELECT v, row_number() OVER (PARTITION BY window_start ORDER BY v % 3) n FROM " + tumbleA + ") t WHERE n <= 2")},
	{"SQL rank", "", query("SELECT concat(v, ' ', rank() OVER (PARTITION BY k ORDER BY v % 5)) FROM a")},
	{"SQL lag", "", query("SELECT concat(v, ' ', lag(v) OVER (PARTITION BY k ORDER BY at)) FROM a")},
	{"SQL RANGE", "", query("SELECT concat(v, ' ', sum(v) OVER (PARTITION BY k ORDER BY at RANGE INTERVAL '5' SECOND PRECEDING)) FROM a")},
	{"SQL window join", "", query(pairs + tumbleA + "a LEFT JOIN TUMBLE(b, at, INTERVAL '10' SECOND) b ON a.k = b.k AND a.window_start = b.window_start")},
	{"SQL interval join", "", query(pairs + "a JOIN b ON " + near)},
	{"SQL outer interval join", "", query(pairs + "a FULL JOIN b ON " + near)},
	{"SQL NOT EXISTS", "", query("SELECT v::text FROM a WHERE NOT EXISTS (SELECT 1 FROM b WHERE " + near + ")")},
	{"SQL temporal join", ties, query(pairs + "a LEFT JOIN latest FOR SYSTEM_TIME AS OF a.at AS b ON a.k = b.k")},
	{"SQL join with a table", ties, query(pairs + "a LEFT JOIN latest b ON a.k = b.k")},
	{"SQL now", "pace, clock", query("SELECT k FROM a WHERE at > now() - INTERVAL '5' SECOND")},
}
