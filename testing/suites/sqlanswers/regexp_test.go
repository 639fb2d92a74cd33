package sqlanswers

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/model"
)

// pattern returns a regular expression over a small alphabet, so that most texts match it in several ways.
func (g *generator) pattern(depth int) (s string) {
	for range 1 + g.IntN(3) {
		atom := pick(g, "a", "a", "b", "b", "é", ".", "[ab]", "[^a]", `\s`)
		if depth > 0 && g.IntN(2) == 0 {
			atom = pick(g, "(", "(", "(?:") + g.pattern(depth-1) + ")"
		}
		if g.IntN(2) == 0 {
			atom += pick(g, "*", "*", "+", "+", "?", "?", "{2}", "{0,2}", "{1,2}", "{2,}", "{1,1}", "{0}") + pick(g, "", "", "?")
		}
		if s += atom; g.IntN(20) == 0 {
			s += pick(g, "^", "$", `\y`)
		}
	}
	if g.IntN(4) == 0 {
		s += "|" + pick(g, g.pattern(depth-1), g.pattern(depth-1), "")
	}
	return s
}

// Each seed has 10 patterns with 8 texts each.
func TestGeneratedPatternsEqualPostgreSQL(t *testing.T) {
	conn, digests := connect(t), []string(nil)
	stored := storedLines(t, "testdata/patterns.txt", &digests)
	if conn == nil && *first+queryCount() > uint64(len(stored)) {
		t.Skip("set MILLRACE_POSTGRES to a connection URL to run patterns without stored answers")
	}
	for seed := *first; seed < *first+queryCount(); seed++ {
		g, rows := &generator{Rand: rand.New(rand.NewPCG(seed, 2))}, []string(nil)
		for range 10 {
			pattern := g.pattern(g.IntN(3))
			for range 8 {
				text := ""
				for range g.IntN(9) {
					text += pick(g, "a", "a", "a", "b", "b", "b", "é", " ")
				}
				rows = append(rows, fmt.Sprintf("('%s', '%s')", pattern, text))
			}
		}
		sql := `SELECT p, s, s ~ p, regexp_match(s, p)::text, substring(s FROM p), regexp_count(s, p), regexp_replace(s, p, '<\&:\1:\2>', 'g')
			FROM (VALUES ` + strings.Join(rows, ", ") + ") t(p, s)"
		var p model.Pipeline
		a, _, err := addScript(&p, script.New(), sql)
		if err == nil {
			err = run(&p, 1)
		}
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		cells, _ := a.cells()
		got := canonical(a.types(), cells)
		if conn == nil {
			if digestOf(got) != stored[seed] {
				t.Errorf("seed %d differs; set MILLRACE_POSTGRES to see how", seed)
			}
			continue
		}
		types, cells, err := ask(t, conn, strings.Replace(sql, "t(p, s)", `u(p, x), LATERAL (SELECT x COLLATE "C.utf8") t(s)`, 1))
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		want := canonical(types, cells)
		digests = append(digests, digestOf(want))
		gotLines := strings.Split(got, "\n")
		for i, line := range strings.Split(want, "\n") {
			if gotLines[i] != line {
				t.Errorf("seed %d:\n got %s\nwant %s", seed, gotLines[i], line)
				break
			}
		}
	}
}
