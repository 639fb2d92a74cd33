package expr

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

// A cost that is quadratic in the length of the text would take many minutes here.
func TestPatternsTakeLinearTime(t *testing.T) {
	s := strings.Repeat("key=12, ", 1<<15)
	for source, want := range map[string]int{
		`^(.*)(, k.*=x|=)(.*)$`: 1,
		`^(.*?)(.*x|, $)`:       1,
		`^(\w+=\d+, )*$`:        1,
		`^(.*?, )*$`:            1,
		`((?:[^"\\]|\\.)*)$`:    2,
		`(\w+?)=(.*)`:           1 << 15,
	} {
		done := make(chan int, 1)
		go func() { done <- len(slices.Collect(compileRegexp(text(source), value.Null).matches(s, true))) }()
		select {
		case got := <-done:
			if got != want {
				t.Errorf("%s has %d matches, want %d", source, got, want)
			}
		case <-time.After(20 * time.Second):
			t.Fatalf("%s is too slow", source)
		}
	}
}

func TestCommonPatternsNeedOnlyPackageRegexp(t *testing.T) {
	for _, source := range []string{`"(GET|POST) ([^ ]+)`, `\[(.*?)\]`, `^(.*?) (.*)$`, `^(\S+) "(.*?)" (\d+|-)`} {
		p := compileRegexp(text(source), value.Null)
		if p.parse(); !p.simple {
			t.Errorf("%s is not simple", source)
		}
	}
}

func TestSimplePatternsAgreeWithTheGeneralMethod(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	atom := func() string {
		if random.IntN(5) == 0 {
			return pick("(a|b)", "(ab|ba)", "(?:aa|b)", "(a|ab)", "(b|aba)", `(\d+|a)`, `(\d+|ab|ba)`, `\y`, "^")
		}
		return pick("a", "b", "1", ".", "[ab]") + pick("", "*", "+", "?", "{1,2}", "*?", "+?", "??", "{2}")
	}
	for range thorough.Size(1000, 5000) {
		source := ""
		for range 1 + random.IntN(4) {
			source += pick(atom(), "("+atom()+")", "("+atom()+atom()+")", "(?:"+atom()+"("+atom()+"))")
		}
		source += pick("", "$")
		p, general := compileRegexp(text(source), value.Null), compileRegexp(text(source), value.Null)
		general.simple = false
		for range 10 {
			s := ""
			for range random.IntN(10) {
				s += pick("a", "a", "b", "b", "1", " ")
			}
			if got, want := slices.Collect(p.matches(s, true)), slices.Collect(general.matches(s, true)); !slices.EqualFunc(got, want, slices.Equal) {
				t.Fatalf("%s on %q: got %v, want %v", source, s, got, want)
			}
		}
	}
}

func TestQuotedTextInAPatternIsLiteral(t *testing.T) {
	for source, s := range map[string]string{`^\Qa.b`: "a.b", `(?m)\Qa.b\E`: "a.b", `\Q[[.a.]]\E`: "[[.a.]]"} {
		if got := matchGroups(compileRegexp(text(source), value.Null), s); len(got) != 1 || got[0].S != s {
			t.Errorf("%s on %q: got %v", source, s, got)
		}
	}
}
