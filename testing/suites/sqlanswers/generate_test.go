package sqlanswers

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/value"
)

// A generator makes random tables and queries. Values come from small sets, so that keys collide, and queries avoid
// run-time errors and results that depend on the order of equal rows.
type generator struct {
	*rand.Rand
	aliases int
}

const tableColumns = "id integer, k integer, n bigint, d numeric(8,2), f double precision, s text, y boolean, t timestamp, ts timestamp"

var (
	fields = []value.Field{
		{Name: "id", Type: value.Int.Type()}, {Name: "k", Type: value.Int.Type()}, {Name: "n", Type: value.BigInt.Type()},
		{Name: "d", Type: value.Type{Kind: value.Numeric, Precision: 8, Scale: 2}}, {Name: "f", Type: value.Double.Type()}, {Name: "s", Type: value.Text.Type()},
		{Name: "y", Type: value.Bool.Type()}, {Name: "t", Type: value.Timestamp.Type()}, {Name: "ts", Type: value.Timestamp.Type()},
	}
	words = []string{"", "a", "ab", "Ab", "b", "b a", "abc", "10"}
)

const leapDay = 19782 * value.Day

func (g *generator) table(name string) *table {
	t := &table{name: name, columns: fields, key: []int{0}}
	for range min(g.IntN(20)*4, 36) {
		row := []value.Value{
			{N: g.Int64N(14)}, {N: g.Int64N(4)}, {N: g.Int64N(21) - 10}, {N: g.Int64N(41)*25 - 300, Aux: 2}, value.OfFloat(float64(g.IntN(17)-8) / 4), {S: pick(g, words...)},
			value.OfBool(g.IntN(2) == 0), {N: leapDay + g.Int64N(8)*9*value.Hour}, {N: leapDay + g.Int64N(40)*value.Second},
		}
		for i := 1; i < len(row)-1; i++ {
			if g.IntN(5) == 0 {
				row[i] = value.Null
			}
		}
		t.change(row, g.IntN(5) == 0)
	}
	g.Shuffle(len(t.changes), func(i, j int) { t.changes[i], t.changes[j] = t.changes[j], t.changes[i] })
	return t
}

func pick[T any](g *generator, choices ...T) T { return choices[g.IntN(len(choices))] }

// A column has one of the types int, num, float, text, bool and time.
type column struct{ sql, typ string }

var types = []string{"int", "int", "int", "num", "float", "text", "text", "bool", "time"}

// templates has the expressions of each type. A type in braces stands for an operand.
var templates = map[string][]string{
	"int": {"({int} + {int})", "({int} - {int})", "({int} * 3)", "({int} / nullif({int}, 0))", "({int} % 3)", "(- {int})", "abs({int})", "length({text})",
		"strpos({text}, 'b')", "({num})::int", "({float})::bigint", "({bool})::int", "extract(hour from {time})::int", "(({time})::date - date '2024-02-01')"},
	"num": {"({num} + {int})", "({num} - {num})", "({num} * 1.5)", "round({num} / nullif({num}, 0), 3)", "round({num}, 1)", "trunc({num})", "ceil({num})", "({num} % 2)",
		"({int})::numeric", "({num})::numeric(12,1)", "extract(epoch from {time} - {time})", "abs({num})"},
	"float": {"({float} + {int})", "({float} * 0.5)", "({float} - {float})", "floor({float})", "round({float})", "({int})::float8", "abs({float})"},
	"text": {"({text} || {text})", "upper({text})", "substr({text}, ({int})::int, 2)", "replace({text}, 'a', 'b')", "({int})::text", "concat({text}, {int})", "trim({text})",
		"left({text}, ({int})::int)", "split_part({text}, 'b', 2)", "to_char({time}, 'YYYY-MM-DD HH24')"},
	"bool": {"({int} = {int})", "({int} < {num})", "({num} >= {float})", "({text} <> {text})", "({text} < {text})", "({time} <= {time})", "({bool} AND {bool})", "({bool} OR {bool})", "(NOT {bool})",
		"({int} IS NULL)", "({text} IS NOT DISTINCT FROM {text})", "({int} BETWEEN {int} AND 5)", "({int} IN (1, 2, {int}))", "({num} NOT IN (1, 0.5, {int}))", "({text} LIKE '_b%')", "({text} ~ '^a.')", "({bool} IS NOT TRUE)"},
	"time": {"({time} + interval '1 day 3 hours')", "({time} - interval '1 month')", "date_trunc('day', {time})"},
	"":     {"coalesce({}, {})", "CASE WHEN {bool} THEN {} ELSE {} END", "CASE {int} WHEN 1 THEN {} WHEN 2 THEN {} END", "nullif({}, {})", "greatest({}, {})", "least({}, {})"},
}

var (
	literals = map[string][]string{
		"int": {"0", "1", "2", "(-3)", "NULL::int"}, "num": {"0.50", "1.0", "2.25"}, "float": {"0.5::float8", "2::float8"}, "text": {"'a'::text", "'b'::text", "NULL::text"},
		"bool": {"true", "true", "false", "NULL::boolean"}, "time": {"timestamp '2024-02-29 09:00:00'"},
	}
	operand = regexp.MustCompile(`\{\w*\}`)
)

func (g *generator) fill(template, own string, scope []column, depth int) string {
	return operand.ReplaceAllStringFunc(template, func(s string) string {
		if s == "{}" {
			return g.expr(own, scope, depth)
		}
		return g.expr(s[1:len(s)-1], scope, depth)
	})
}

func (g *generator) expr(typ string, scope []column, depth int) string {
	if depth > 0 && g.IntN(3) > 0 {
		return g.fill(pick(g, templates[pick(g, typ, typ, typ, "")]...), typ, scope, depth-1)
	}
	if own := slices.DeleteFunc(slices.Clone(scope), func(c column) bool { return c.typ != typ }); len(own) > 0 && g.IntN(8) > 0 {
		return pick(g, own...).sql
	}
	return pick(g, literals[typ]...)
}

// aggregates has the aggregates of each type. Floating-point results are exact, because the inputs are multiples of 1/4.
var aggregates = map[string][]string{
	"int":   {"count(*)", "count({text})", "count(DISTINCT {int})", "count(DISTINCT {num})", "min({int})", "max({int})", "sum(({int})::int)", "percentile_disc(0.5) WITHIN GROUP (ORDER BY {int})", "mode() WITHIN GROUP (ORDER BY {int})"},
	"num":   {"sum({num})", "sum(DISTINCT {num})", "avg({int})", "avg({num})", "max({num})", "sum(({int})::bigint)", "var_samp({int})", "stddev_pop({num})"},
	"float": {"sum({float})", "min({float})", "percentile_cont(0.25) WITHIN GROUP (ORDER BY {int} DESC)"},
	"text":  {"min({text})", "max({text})"},
	"bool":  {"bool_and({bool})", "bool_or({bool})"},
	"time":  {"min({time})", "max({time})"},
}

func (g *generator) aggregate(typ string, scope []column, over string) string {
	template := pick(g, aggregates[typ]...)
	for over != "" && (strings.Contains(template, "DISTINCT") || strings.Contains(template, "WITHIN")) {
		template = pick(g, aggregates[typ]...)
	}
	if typ == "text" && over == "" && g.IntN(3) == 0 {
		template = fmt.Sprintf(pick(g, "string_agg(%s, ',' ORDER BY %[1]s DESC)", "array_agg(DISTINCT %s ORDER BY %[1]s)"), g.expr("text", scope, 1))
	}
	if g.IntN(4) == 0 {
		template += " FILTER (WHERE {bool})"
	}
	if template = g.fill(template, typ, scope, 1) + over; typ == "num" {
		return "round(" + template + ", 6)"
	} else if typ == "text" {
		return "(" + template + ")::text"
	}
	return template
}

func (g *generator) alias() string {
	g.aliases++
	return fmt.Sprint("t", g.aliases)
}

func (g *generator) baseTable() (sql, alias string, scope []column) {
	alias = g.alias()
	for i, typ := range strings.Fields("int int int num float text bool time time") {
		scope = append(scope, column{alias + "." + fields[i].Name, typ})
	}
	return pick(g, "a", "b", "c"), alias, scope
}

// from returns an item of FROM. Text of the form «ours|PostgreSQL's» differs between the dialects.
func (g *generator) from(depth int) (string, []column) {
	name, alias, scope := g.baseTable()
	switch n := g.IntN(10); {
	case depth <= 0 || n < 3:
		return name + " " + alias, scope
	case n < 6:
		want := g.types()
		sql, columns := g.query(want, depth-1), columnsOf(alias, want)
		return "(" + sql + ") " + alias, columns
	}
	left, leftScope := g.from(depth - 1)
	right, rightScope := g.from(depth - 2)
	if strings.Contains(right, " JOIN ") && right[0] != '(' {
		right = name + " " + alias
		rightScope = scope
	}
	typ, both := pick(g, types...), slices.Concat(leftScope, rightScope)
	kind, on := pick(g, "", "", "LEFT", "RIGHT", "FULL"), g.expr(typ, leftScope, 1)+" = "+g.expr(typ, rightScope, 1)
	if first := strings.HasSuffix(leftScope[len(leftScope)-1].sql, ".ts"); first && strings.HasSuffix(rightScope[len(rightScope)-1].sql, ".ts") && g.IntN(2) == 0 {
		l, r := leftScope[len(leftScope)-1].sql, rightScope[len(rightScope)-1].sql
		on += fmt.Sprintf(" AND %s %s %s - interval '%d seconds' AND %[3]s + interval '%[5]d seconds' %[6]s %[1]s", r, pick(g, ">", ">="), l, g.IntN(3)*5, g.IntN(3)*4+1, pick(g, ">", ">="))
	}
	if g.IntN(3) == 0 {
		on += " AND " + g.expr("bool", both, 1)
	}
	return fmt.Sprintf("%s %s JOIN %s ON %s", left, kind, right, on), both
}

func (g *generator) types() (want []string) {
	for range 1 + g.IntN(3) {
		want = append(want, pick(g, types...))
	}
	return want
}

func columnsOf(alias string, want []string) (columns []column) {
	for i, typ := range want {
		columns = append(columns, column{fmt.Sprint(alias, ".c", i), typ})
	}
	return columns
}

// subquery returns an expression with a subquery that may refer to the outer scope.
func (g *generator) subquery(typ string, outer []column, isCondition bool) string {
	from, scope := g.from(g.IntN(2))
	where := " FROM " + from + " WHERE " + g.expr("bool", scope, 1)
	if key := pick(g, types...); g.IntN(3) > 0 {
		where += " AND " + g.expr(key, scope, 0) + " = " + g.expr(key, outer, 0)
	}
	other := pick(g, types...)
	switch not := pick(g, "", "NOT "); {
	case typ != "bool" && g.IntN(4) == 0:
		return "(SELECT " + g.expr(typ, scope, 1) + where + " ORDER BY 1 DESC LIMIT 1)"
	case typ != "bool":
		return "(SELECT " + g.aggregate(typ, scope, "") + where + pick(g, "", "", " HAVING count(*) <> 1") + ")"
	case isCondition && g.IntN(3) == 0:
		where += " AND " + g.expr("int", scope, 0) + " < " + g.expr("int", outer, 0)
		fallthrough
	default:
		return pick(g, not+"EXISTS (SELECT 1"+where+")", g.expr(other, outer, 1)+" "+not+"IN (SELECT "+g.expr(other, scope, 1)+where+")")
	}
}

func (g *generator) where(scope []column, depth int) string {
	switch n := g.IntN(10); {
	case n < 4:
		return ""
	case n < 7 || depth <= 0:
		return " WHERE " + g.expr("bool", scope, 2)
	case n < 9:
		return " WHERE " + g.subquery("bool", scope, true)
	}
	return " WHERE " + g.expr("int", scope, 1) + " <= " + g.subquery("int", scope, false)
}

func selectList(want []string, item func(typ string) string) string {
	var items []string
	for i, typ := range want {
		items = append(items, fmt.Sprint(item(typ), " AS c", i))
	}
	return strings.Join(items, ", ")
}

// totalOrder sorts by all columns, so that equal rows are interchangeable.
func (g *generator) totalOrder(columns []column) string {
	var keys []string
	for _, i := range g.Perm(len(columns)) {
		keys = append(keys, columns[i].sql+pick(g, "", " DESC", " NULLS FIRST", " DESC NULLS LAST"))
	}
	return " ORDER BY " + strings.Join(keys, ", ")
}

// query returns a query whose columns c0, c1 and so on have the given types.
func (g *generator) query(want []string, depth int) string {
	from, scope := g.from(depth)
	plain := func(typ string) string { return g.expr(typ, scope, 2) }
	switch n := g.IntN(20); {
	case n < 3:
		return "SELECT " + pick(g, "", "DISTINCT ") + selectList(want, plain) + " FROM " + from + g.where(scope, depth)
	case n < 5 && depth > 0:
		return "SELECT " + selectList(want, func(typ string) string { return g.subquery(typ, scope, false) }) + " FROM " + from
	case n < 7 && depth > 0:
		return "(" + g.query(want, depth-1) + ") " + pick(g, "UNION", "UNION ALL", "UNION ALL", "INTERSECT", "EXCEPT") + " (" + g.query(want, depth-1) + ")"
	case n < 8 && depth > 0:
		name, x, y := g.alias(), g.alias(), g.alias()
		return fmt.Sprintf("WITH %s AS (%s) SELECT %s.* FROM %[1]s %[3]s LEFT JOIN %[1]s %[4]s ON %[3]s.c0 = %[4]s.c0", name, g.query(want, depth-1), x, y)
	case n < 10:
		alias := g.alias()
		return fmt.Sprint("SELECT * FROM (SELECT ", selectList(want, plain), " FROM ", from, ") ", alias, g.totalOrder(columnsOf(alias, want)), " LIMIT ", g.IntN(5), " OFFSET ", g.IntN(3)/2)
	case n < 11:
		alias := g.alias()
		return fmt.Sprint("SELECT ", selectList(want, func(typ string) string { return g.expr(typ, columnsOf(alias, want), 0) }), " FROM (SELECT *, row_number() OVER (PARTITION BY c0", g.totalOrder(columnsOf(alias, want)),
			") AS rn FROM (SELECT ", selectList(want, plain), " FROM ", from, ") ", alias, ") ", alias, " WHERE rn ", pick(g, "= 1", "<= 2", "= 2"))
	case n < 13:
		return g.over(want)
	case n < 16:
		return g.windows(want)
	}
	var keys []column
	for range g.IntN(3) {
		keys = append(keys, pick(g, scope...))
	}
	return g.grouped(want, from+g.where(scope, depth), scope, keys)
}

func (g *generator) grouped(want []string, from string, scope, keys []column) string {
	sql := "SELECT " + selectList(want, func(typ string) string {
		return g.expr(typ, append(slices.Clip(keys), column{g.aggregate(typ, scope, ""), typ}), g.IntN(2))
	}) + " FROM " + from
	for i, k := range keys {
		sql += map[bool]string{true: " GROUP BY ", false: ", "}[i == 0] + k.sql
	}
	return sql + pick(g, " HAVING true", " HAVING true", " HAVING "+g.aggregate("int", scope, "")+" > 1")
}

// over returns a query with window functions. Most are ordered by the event time, so that a stream can compute them.
func (g *generator) over(want []string) string {
	name, alias, scope := g.baseTable()
	return "SELECT " + selectList(want, func(typ string) string {
		partition, key := " OVER ("+pick(g, "", "PARTITION BY k", "PARTITION BY s, y"), pick(g, "ts", "ts", "ts DESC", "t")
		unique := partition + " ORDER BY " + key + ", id"
		switch g.IntN(5) {
		case 0:
			return g.fill(pick(g, "lag({})", "lag({}, 2, {})", "lead({})", "first_value({})", "last_value({})"), typ, scope, 0) + unique + ")"
		case 1:
			return g.aggregate(typ, scope, unique+" ROWS "+pick(g, "2 PRECEDING", "BETWEEN 3 PRECEDING AND 1 PRECEDING", "BETWEEN 1 PRECEDING AND 2 FOLLOWING", "UNBOUNDED PRECEDING", "BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING")+")")
		case 2:
			return g.aggregate(typ, scope, partition+" ORDER BY "+key+" RANGE "+pick(g, "interval '7 seconds' PRECEDING", "BETWEEN interval '9 hours' PRECEDING AND interval '2 seconds' PRECEDING", "BETWEEN CURRENT ROW AND interval '5 seconds' FOLLOWING")+")")
		case 3:
			if typ == "int" {
				return pick(g, "row_number()"+unique, "ntile(3)"+unique, "rank()"+partition+" ORDER BY "+key, "dense_rank()"+partition+" ORDER BY "+key) + ")"
			}
		}
		return g.aggregate(typ, scope, partition+pick(g, "", " ORDER BY "+key)+")")
	}) + " FROM " + name + " " + alias
}

// windowed returns a table with the windows of TUMBLE or HOP.
func (g *generator) windowed(slide, size int) (string, []column) {
	name, alias, scope := g.baseTable()
	ours := fmt.Sprintf("HOP(%s, ts, interval '%d seconds', interval '%d seconds')", name, slide, size)
	if slide == size {
		ours = fmt.Sprintf("TUMBLE(%s, ts, interval '%d seconds')", name, size)
	}
	theirs := fmt.Sprintf(`(SELECT *, window_start + interval '%d seconds' AS window_end FROM %s, generate_series(date_bin('%d seconds', ts, '1970-01-01'),
		ts - interval '%[1]d seconds' + interval '1 microsecond', interval '-%[3]d seconds') window_start)`, size, name, slide)
	return "«" + ours + "|" + theirs + "» " + alias, append(scope, column{alias + ".window_start", "time"}, column{alias + ".window_end", "time"})
}

// windows returns a query that aggregates, joins or ranks the rows of windows.
func (g *generator) windows(want []string) string {
	slide := pick(g, 4, 10)
	size := pick(g, slide, 10, 20)
	from, scope := g.windowed(slide, size)
	bounds := scope[len(scope)-2:]
	switch g.IntN(5) {
	case 0:
		other, more := g.windowed(slide, size)
		from += fmt.Sprintf(" %s JOIN %s ON %s = %s AND %s = %s", pick(g, "", "LEFT", "FULL"), other, bounds[0].sql, more[len(more)-2].sql, scope[1].sql, more[1].sql)
		scope = append(scope, more...)
	case 1:
		alias := g.alias()
		from = fmt.Sprintf(`(SELECT *, row_number() OVER (PARTITION BY window_start, window_end ORDER BY total DESC, k) AS rn
			FROM (SELECT k, window_start, window_end, sum(id) AS total FROM %s GROUP BY k, window_start, window_end) x) %s WHERE rn <= 2`, from, alias)
		scope = []column{{"k", "int"}, {"total", "int"}, {"rn", "int"}, {"window_start", "time"}, {"window_end", "time"}}
		return g.grouped(want, from, scope, scope[3:])
	case 2:
		name, alias, columns := g.baseTable()
		from = fmt.Sprintf(`«SESSION(%s, ts, interval '5 seconds')|(SELECT *, min(ts) OVER w AS window_start, max(ts) OVER w + interval '5 seconds' AS window_end
			FROM (SELECT *, count(*) FILTER (WHERE starts) OVER (PARTITION BY k ORDER BY ts) AS session
			FROM (SELECT *, ts - lag(ts) OVER (PARTITION BY k ORDER BY ts) >= interval '5 seconds' AS starts FROM %[1]s) x) x WINDOW w AS (PARTITION BY k, session))» %s`, name, alias)
		return g.grouped(want, from, columns, []column{columns[1], {"window_start", "time"}, {"window_end", "time"}})
	}
	return g.grouped(want, from+g.where(scope, 0), scope, append(slices.Clip(bounds), pick(g, scope...)))
}

var dialects = regexp.MustCompile(`(?s)«(.*?)\|(.*?)»`)

// inDialects returns a generated query for Millrace and for PostgreSQL.
func inDialects(sql string) (ours, theirs string) {
	return dialects.ReplaceAllString(sql, "$1"), dialects.ReplaceAllString(sql, "$2")
}
