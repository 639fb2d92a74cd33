package plan_test

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/millrace/millrace/internal/sql/bind"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/rewrite"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
)

// A table has a schema and a kind, but no rows, because the phases before building need none.
type table struct {
	schema logical.Schema
	kind   physical.InputKind
}

func (t *table) Schema() logical.Schema { return t.schema }

// Statistics gives the tables a, b and c a million, a thousand and ten rows. Their columns k are unique, and x has ten values.
func (t *table) Statistics() *logical.Statistics {
	rows, ok := map[string]float64{"a": 1e6, "b": 1000, "c": 10}[t.schema.Name]
	if !ok {
		return nil
	}
	columns := map[string]logical.ColumnStatistics{"k": {Least: 1, Greatest: rows, Step: 1}, "x": {Least: 1, Greatest: 10, Step: 1}}
	return &logical.Statistics{Rows: rows, Columns: columns}
}

// tables returns the bounded tables a, b and c, the streams s and t with an event time, and the updating table u.
func tables() []*table {
	columns := []value.Field{
		{Name: "k", Type: value.BigInt.Type()},
		{Name: "x", Type: value.BigInt.Type()},
		{Name: "at", Type: value.TimestampTZ.Type()},
	}
	bounded := func(name string) *table {
		return &table{schema: logical.Schema{Name: name, Columns: columns}}
	}
	stream := func(name string) *table {
		schema := logical.Schema{Name: name, Columns: columns, EventTime: "at"}
		return &table{schema: schema, kind: physical.InputKind{Unbounded: true}}
	}
	updating := stream("u")
	updating.schema.Key = []int{0}
	updating.kind.Updating = true
	return []*table{bounded("a"), bounded("b"), bounded("c"), stream("s"), stream("t"), updating}
}

func bindQuery(t *testing.T, sql string) bind.Query {
	t.Helper()
	statements, err := syntax.Parse(sql)
	if err != nil {
		t.Fatal(err)
	}
	var catalog bind.Catalog
	for _, table := range tables() {
		catalog.AddTable(syntax.Pos{}, table)
	}
	return catalog.Bind(statements[0].(*syntax.Query))
}

func rewritten(t *testing.T, sql string, transient bool, disabled ...rewrite.Rule) string {
	t.Helper()
	r := rewrite.Rewriter{Disabled: disabled}
	q := bindQuery(t, sql)
	if transient {
		return r.RewriteTransient(q.Node, q.Exprs).String()
	}
	return r.Rewrite(q.Node).String()
}

// Each rule has a file. The directive applies prints the plan without the rule and with it, and keeps prints a plan that
// the rule must not change.
func TestRewriteRules(t *testing.T) {
	for _, rule := range slices.Concat(rewrite.Rules(), rewrite.TransientRules()) {
		transient := slices.Contains(rewrite.TransientRules(), rule)
		t.Run(string(rule), func(t *testing.T) {
			datadriven.RunTest(t, "testdata/rules/"+string(rule), func(t *testing.T, d *datadriven.TestData) string {
				before := rewritten(t, d.Input, transient, rule)
				after := rewritten(t, d.Input, transient)
				if changed := before != after; changed != (d.Cmd == "applies") {
					d.Fatalf(t, "without the rule:\n%swith it:\n%s", before, after)
				}
				if d.Cmd == "keeps" {
					return after
				}
				return before + "=>\n" + after
			})
		})
	}
}

// Binding converts subqueries to joins.
func TestBinding(t *testing.T) {
	datadriven.RunTest(t, "testdata/binding", func(t *testing.T, d *datadriven.TestData) string {
		return bindQuery(t, d.Input).Node.String()
	})
}

func physicalPlan(t *testing.T, sql string) *physical.Node {
	t.Helper()
	q := bindQuery(t, sql)
	planner := physical.Planner{
		Settings: physical.Settings{AllowUnboundedState: true},
		KindOf:   func(_ syntax.Pos, t logical.Table) physical.InputKind { return t.(*table).kind },
		Shared:   map[physical.Sharing]*physical.Shared{},
	}
	return planner.Plan(new(rewrite.Rewriter).Rewrite(q.Node), q.Exprs)
}

func TestPropertiesOfResults(t *testing.T) {
	const windows = "TUMBLE(s, at, INTERVAL '1' MINUTE)"
	for _, tt := range []struct {
		sql                 string
		updating, unbounded bool
		key                 []string
	}{
		{sql: "SELECT x FROM a"},
		{sql: "SELECT k, sum(x) FROM a GROUP BY k", key: []string{"k"}},
		{sql: "SELECT x FROM s WHERE x > 0", unbounded: true},
		{sql: "SELECT k, sum(x) FROM s GROUP BY k", updating: true, unbounded: true, key: []string{"k"}},
		{sql: "SELECT sum(x) FROM " + windows + " GROUP BY window_start, window_end", unbounded: true, key: []string{"window_start", "window_end"}},
		{sql: "SELECT k, x FROM u WHERE x > 0", updating: true, unbounded: true, key: []string{"k"}},
		{sql: "SELECT s.x FROM s JOIN a USING (k)", unbounded: true},
		{sql: "SELECT s.x FROM s JOIN u USING (k)", updating: true, unbounded: true},
		{sql: "SELECT s.x FROM s JOIN u FOR SYSTEM_TIME AS OF s.at USING (k)", unbounded: true},
		{sql: "SELECT s.x FROM s LEFT JOIN t ON s.k = t.k AND t.at BETWEEN s.at AND s.at + INTERVAL '1' HOUR", unbounded: true},
	} {
		root := physicalPlan(t, tt.sql)
		var key []string
		for _, column := range root.Key {
			key = append(key, column.Name)
		}
		if root.Updating != tt.updating || root.Unbounded != tt.unbounded || !slices.Equal(key, tt.key) {
			got := fmt.Sprintf("updating %v, unbounded %v, key %v", root.Updating, root.Unbounded, key)
			t.Errorf("%s: %s; want %v, %v, %v", tt.sql, got, tt.updating, tt.unbounded, tt.key)
		}
	}
}

func TestEstimatedRows(t *testing.T) {
	for sql, want := range map[string]float64{
		"SELECT * FROM a WHERE k BETWEEN 101 AND 300":           200,
		"SELECT * FROM a WHERE x IN (1, 2) AND 1000 >= k":       200,
		"SELECT * FROM a JOIN b USING (k)":                      1000,
		"SELECT * FROM a JOIN c ON a.x = c.k WHERE c.x = 1":     1e5,
		"SELECT * FROM a LEFT JOIN b USING (k)":                 1e6,
		"SELECT x, count(*) FROM a GROUP BY x":                  10,
		"SELECT count(*) FROM s":                                1,
		"SELECT * FROM a ORDER BY x LIMIT 7":                    7,
		"SELECT k FROM b UNION ALL SELECT k FROM c":             1010,
		"SELECT * FROM generate_series(1, 5000) n CROSS JOIN c": 50_000,
	} {
		got, known := logical.EstimateRows(new(rewrite.Rewriter).Rewrite(bindQuery(t, sql).Node))
		if math.Round(got) != want || !known {
			t.Errorf("%s: %v rows, known %v; want %v", sql, got, known, want)
		}
	}
	if _, known := logical.EstimateRows(bindQuery(t, "SELECT * FROM a JOIN s USING (k)").Node); known {
		t.Error("the size of a stream is known")
	}
}
