package sqlanswers

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sql/plan"
	sqlrewrite "github.com/millrace/millrace/internal/sql/rewrite"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

// A rewrite rule must not change results, so a query has PostgreSQL's stored answer without it too.
func TestGeneratedQueriesDoNotNeedRewriteRules(t *testing.T) {
	stored := readLines(t, "testdata/generated.txt")
	rules := sqlrewrite.Rules()
	for seed := *first; seed < min(*first+queryCount(), uint64(len(stored))); seed++ {
		if stored[seed] == "rejected" {
			continue
		}
		g := &generator{Rand: rand.New(rand.NewPCG(seed, 1))}
		tables := []*table{g.table("a"), g.table("b"), g.table("c")}
		sql, _ := inDialects(g.query(g.types(), 1+g.IntN(2)))

		session := sessionWith(tables, [3]form{asFile, asFile, asFile})
		session.Disabled = []sqlrewrite.Rule{rules[seed%uint64(len(rules))]}
		got, err := answerIn(session, sql, 1)
		if err != nil || digestOf(got) != stored[seed] {
			t.Errorf("seed %d without %v: error %v\n%s\ngot:\n%s", seed, session.Disabled, err, sql, got)
		}
	}
}

// A transient plan has PostgreSQL's answer with all rules and without any one of them, whatever sizes its tables claim.
func TestTransientPlansEqualPostgreSQL(t *testing.T) {
	stored := readLines(t, "testdata/generated.txt")
	rules := slices.Concat(sqlrewrite.TransientRules(), sqlrewrite.Rules())
	for seed := *first; seed < min(*first+queryCount(), uint64(len(stored))); seed++ {
		if stored[seed] == "rejected" {
			continue
		}
		g := &generator{Rand: rand.New(rand.NewPCG(seed, 1))}
		tables := []*table{g.table("a"), g.table("b"), g.table("c")}
		sql, _ := inDialects(g.query(g.types(), 1+g.IntN(2)))

		for _, disabled := range [][]sqlrewrite.Rule{nil, {rules[seed%uint64(len(rules))]}} {
			got, err := answerIn(transientSession(g, tables, disabled), sql, 1)
			if err != nil || digestOf(got) != stored[seed] {
				t.Errorf("seed %d without %v: error %v\n%s\ngot:\n%s", seed, disabled, err, sql, got)
			}
		}
	}
}

// transientSession returns a session whose tables have random statistics.
func transientSession(g *generator, tables []*table, disabled []sqlrewrite.Rule) *script.Session {
	s := script.New()
	s.Transient = true
	s.Disabled = disabled
	for _, t := range tables {
		statistics := &plan.Statistics{Rows: math.Pow10(g.IntN(6)), Columns: map[string]plan.ColumnStatistics{}}
		planned := t.planned(asFile)
		for _, c := range planned.Columns { // joins are reordered only on counted keys
			statistics.Columns[c.Name] = plan.ColumnStatistics{Distinct: statistics.Rows}
		}
		planned.Measure = func() *plan.Statistics { return statistics }
		s.AddTable(syntax.Pos{}, planned)
	}
	return s
}

// The generated queries rarely have many tables, so these are compared with the plans of stored jobs.
func TestTransientPlansOfManyJoinsEqualStoredPlans(t *testing.T) {
	rules := sqlrewrite.TransientRules()
	withRows := uint64(0)
	count := queryCount() / thorough.Size[uint64](3, 1) // each query is slow
	for seed := *first; seed < *first+count; seed++ {
		g := &generator{Rand: rand.New(rand.NewPCG(seed, 2))}
		sql := g.manyJoins()
		want, err := answerIn(script.New(), sql, 1)
		if err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, sql)
		}
		if strings.Contains(want, "\n") {
			withRows++
		}
		for _, disabled := range [][]sqlrewrite.Rule{nil, {rules[seed%uint64(len(rules))]}} {
			got, err := answerIn(transientSession(g, nil, disabled), sql, 1)
			if err != nil || got != want {
				t.Errorf("seed %d without %v: error %v\n%s\ngot:\n%s\nwant:\n%s", seed, disabled, err, sql, got, want)
			}
		}
	}
	if 3*withRows < count {
		t.Errorf("only %d results have rows, so they show little", withRows)
	}
}

// manyJoins returns a query that joins three to five inputs with the columns k and x.
func (g *generator) manyJoins() string {
	number := func() string { return pick(g, "0", "1", "1", "2", "2", "3", "NULL::int") }
	var views []string
	for _, name := range []string{"a", "b", "c"} {
		rows := []string{"(1, 1)"}
		for range g.IntN(12) {
			rows = append(rows, fmt.Sprintf("(%s, %s)", number(), number()))
		}
		views = append(views, fmt.Sprintf("%s (k, x) AS (VALUES %s)", name, strings.Join(rows, ", ")))
	}
	view := func() string { return pick(g, "a", "b", "c") }
	input := func() string {
		return pick(g, view(), view(), view(),
			"(SELECT k, max(x) AS x FROM "+view()+" GROUP BY k)",
			"(SELECT k, rank() OVER (PARTITION BY k ORDER BY x) AS x FROM "+view()+")",
			"(SELECT k, x FROM "+view()+" UNION ALL SELECT x, k FROM "+view()+")")
	}
	column := func(tables int) string { return fmt.Sprintf("t%d.%s", g.IntN(tables), pick(g, "k", "x")) }

	count := 3 + g.IntN(3)
	from := input() + " t0"
	for i := 1; i < count; i++ {
		from += fmt.Sprintf(" %s %s t%d ON t%[3]d.%s = %s%s",
			pick(g, "JOIN", "JOIN", "JOIN", "LEFT JOIN"), input(), i, pick(g, "k", "x"), column(i), pick(g, "", "", "", " + 0"))
	}
	simple := func() string {
		return column(count) + pick(g, " = 1", " < 3", " IN (1, 2)", " IS NOT NULL", " IS NULL", " <> 0", " <= "+column(count))
	}
	condition := func() string {
		return pick(g, "true", simple(), simple(),
			fmt.Sprintf("(%s AND %s OR %s AND %s)", simple(), simple(), simple(), simple()),
			fmt.Sprintf("%s IN (SELECT k FROM %s)", column(count), view()),
			fmt.Sprintf("NOT EXISTS (SELECT 1 FROM %s s WHERE s.k = %s AND s.x = 0)", view(), column(count)),
			fmt.Sprintf("(%s, %s) NOT IN (SELECT k, x FROM %s WHERE x > 1 OR k = 0)", column(count), column(count), view()))
	}

	// The numbers show whether the rows have kept their order. Groups have none.
	ordinal := "0"
	if !strings.Contains(from, "GROUP BY") {
		ordinal = "row_number() OVER ()"
	}
	return fmt.Sprintf("WITH %s SELECT %s, %s, %s, %s FROM %s WHERE %s AND %s",
		strings.Join(views, ", "), ordinal, column(count), column(count), column(count), from, condition(), condition())
}

func TestTheLatestPlansOfFilesAndChangingTablesEqualPostgreSQL(t *testing.T) {
	stored := readLines(t, "testdata/generated.txt")
	for seed := *first; seed < min(*first+queryCount(), uint64(len(stored))); seed++ {
		if stored[seed] == "rejected" {
			continue
		}
		g := &generator{Rand: rand.New(rand.NewPCG(seed, 1))}
		tables := []*table{g.table("a"), g.table("b"), g.table("c")}
		sql, _ := inDialects(g.query(g.types(), 1+g.IntN(2)))
		for _, f := range []form{asFile, asChangelog} {
			s := script.New()
			s.Version.Set(plan.HighestVersion)
			for _, table := range tables {
				s.AddTable(syntax.Pos{}, table.planned(f))
			}
			if got, err := answerIn(s, sql, 2); err != nil || digestOf(got) != stored[seed] {
				t.Errorf("seed %d as a %s: error %v\n%s\ngot:\n%s", seed, f, err, sql, got)
			}
		}
	}
}
