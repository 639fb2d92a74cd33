package sqlanswers

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/model"
)

func cellsOf(t *testing.T, sql string) string {
	t.Helper()
	var p model.Pipeline
	a, _, err := addScript(&p, script.New(), sql)
	if err == nil {
		err = run(&p, 1)
	}
	if err != nil {
		t.Fatalf("%s\n%v", sql, err)
	}
	cells, _ := a.cells()
	return fmt.Sprint(cells)
}

// PostgreSQL's counterpart of the cast is jsonb_populate_record.
func TestACastToAStructKeepsOnlyItsFields(t *testing.T) {
	const typ, rows = "struct(a int, l struct(b text)[])", ` FROM (VALUES ('{"a":1,"x":1,"l":[{"b":2,"x":1},{}]}'), ('{"l":[{"b":"2"},{"x":2}],"a":"1"}')) t(s)`
	const want = `[[{"a": 1, "l": [{"b": "2"}, {"b": null}]} 2]]`
	if conn := connect(t); conn != nil {
		_, cells, err := ask(t, conn, "CREATE TEMP TABLE e (b text); CREATE TEMP TABLE r (a int, l e[]); SELECT to_jsonb(jsonb_populate_record(NULL::r, s::jsonb)), count(*)"+rows+" GROUP BY 1")
		if fmt.Sprint(cells) != want {
			t.Errorf("PostgreSQL has %v and error %v", cells, err)
		}
	}
	for _, e := range []string{
		"s::" + typ, "s::jsonb::" + typ, "s::" + typ + "::jsonb", "try_cast(s AS " + typ + ")", "s::struct(x int, a text, l jsonb)::" + typ, "(ARRAY[s]::" + typ + "[])[1]",
		`'{"a":1,"x":1,"l":[{"b":2},{}]}'::` + typ,
	} {
		if got := cellsOf(t, "SELECT "+e+", count(*)"+rows+" GROUP BY 1"); got != want {
			t.Errorf("%s\n got %s\nwant %s", e, got, want)
		}
	}
}

func TestRowNumbersWithoutAnOrderDoNotDependOnArrival(t *testing.T) {
	g := &generator{Rand: rand.New(rand.NewPCG(1, 1))}
	tables, want := []*table{g.table("a")}, ""
	for len(tables[0].rows) < 5 {
		tables[0] = g.table("a")
	}
	for i, f := range []form{asFile, asFile, asFile, asChangelog} {
		rows := tables[0].rows
		g.Shuffle(len(rows), func(i, j int) { rows[i], rows[j] = rows[j], rows[i] })
		got, err := answerOf("SELECT *, row_number() OVER (), lag(ts) OVER () FROM a", tables, [3]form{f}, 1+i)
		if i == 0 {
			want = got
		}
		if got != want || err != nil {
			t.Errorf("as a %s: error %v, got\n%s\nwant\n%s", f, err, got, want)
		}
	}
}

// PostgreSQL accepts these patterns, and Go would give them another meaning.
func TestPatternsThatGoWouldMisreadAreRejected(t *testing.T) {
	for _, pattern := range []string{`[[.a.]]`, `[b[=a=]]`, `\x41B`, `\ba`, `a{01}`} {
		if _, _, err := addScript(new(model.Pipeline), script.New(), "SELECT 'a' ~ '"+pattern+"'"); err == nil {
			t.Errorf("%s is accepted", pattern)
		}
	}
}

// PostgreSQL rejects these patterns.
func TestPatternsWithTheSyntaxOfRE2FollowItsRules(t *testing.T) {
	const query = `SELECT regexp_match('k=12', '(?P<key>\w)=(?P<n>\d+?)'), 'a.b' ~ '^\Qa.b\E$', 'axb' ~ '\Qa.b\E', substring('xAb' FROM 'x((?i:a)b|A)')`
	if got, want := cellsOf(t, query), "[[{k,1} t f Ab]]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
