package expr

import (
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sql/value"
)

// sequencesOf returns each sequence of at most n of the given symbols.
func sequencesOf(n int, symbols ...string) []string {
	all := []string{""}
	if n > 0 {
		for _, rest := range sequencesOf(n-1, symbols...) {
			for _, symbol := range symbols {
				all = append(all, symbol+rest)
			}
		}
	}
	return all
}

func TestLikeAgreesWithARegularExpression(t *testing.T) {
	toRegexp := strings.NewReplacer(`\%`, "%", `\_`, "_", "%", ".*", "_", ".")
	check := func(patterns, texts []string) {
		for _, pattern := range patterns {
			matches := compileLike(text(pattern), value.Null)
			reference := regexp.MustCompile("(?s)^" + toRegexp.Replace(pattern) + "$")
			for _, s := range texts {
				if got := matches(s); got != reference.MatchString(s) {
					t.Fatalf("%q LIKE %q is %t", s, pattern, got)
				}
			}
		}
	}
	check(sequencesOf(6, "a", "é", "%", "_"), sequencesOf(6, "a", "é"))
	check(sequencesOf(4, "%", "_", `\%`, `\_`), sequencesOf(4, "%", "_", "\n", "\xff"))
}
