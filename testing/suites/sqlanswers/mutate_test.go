package sqlanswers

import (
	"errors"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/model"
)

var tokenPattern = regexp.MustCompile(`'[^']*'|[\w.]+|::|->>?|[<>=|]+|\S`)

// Random bytes rarely get past the parser, so this test exchanges the tokens of valid queries. A query may be rejected
// or fail with an error, but must not panic.
func TestMutatedQueriesDoNotPanic(t *testing.T) {
	var corpus [][]string
	for _, line := range storedExpressions(t) {
		corpus = append(corpus, tokenPattern.FindAllString("SELECT "+line, -1))
	}
	ran := 0
	for seed := *first; seed < *first+10*queryCount(); seed++ {
		g := &generator{Rand: rand.New(rand.NewPCG(seed, 2))}
		tables := []*table{g.table("a"), g.table("b"), g.table("c")}
		generated, _ := inDialects(g.query(g.types(), g.IntN(2)))
		tokens := slices.Clone(pick(g, pick(g, corpus...), tokenPattern.FindAllString(generated, -1)))
		for range 1 + g.IntN(2) {
			i, donor := 1+g.IntN(len(tokens)-1), pick(g, tokens, tokens, pick(g, corpus...))
			j := g.IntN(len(donor))
			tokens = slices.Replace(tokens, i, i+g.IntN(4)/3+g.IntN(2)*min(1, len(tokens)-i-1), slices.Clone(donor[j:min(j+1+g.IntN(4)/3, len(donor))])...)
		}
		sql := strings.Join(tokens, " ")
		if statements, err := syntax.Parse(sql); err != nil || len(statements) != 1 || strings.Contains(sql, "generate_series") { // a series may be long
			continue
		}
		func() {
			defer func() {
				if v := recover(); v != nil {
					t.Errorf("seed %d: %s\npanic: %v", seed, sql, v)
				}
			}()
			all := []form{asFile, asChangelog, asStream}
			_, err := answerOf(sql, tables, [3]form{pick(g, all...), pick(g, all...), pick(g, all...)}, 1)
			if failure, ok := errors.AsType[*model.UserError](err); ok && failure.Panic || err != nil && !ok && !errors.As(err, new(*syntax.Error)) {
				t.Errorf("seed %d: %s\n%v", seed, sql, err)
			} else if err == nil {
				ran++
			}
		}()
	}
	if t.Logf("%d mutated queries ran", ran); ran == 0 {
		t.Error("every query was rejected")
	}
}

func storedExpressions(t *testing.T) (expressions []string) {
	for _, line := range readLines(t, "testdata/expressions.txt") {
		if expression, _, ok := strings.Cut(line, " => "); ok {
			expressions = append(expressions, expression)
		}
	}
	return expressions
}
