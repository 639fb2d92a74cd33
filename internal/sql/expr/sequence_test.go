package expr

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

func randomText(r *rand.Rand, pieces []string, most int) (s string) {
	for range r.IntN(most + 1) {
		s += pieces[r.IntN(len(pieces))]
	}
	return s
}

func TestSequencesMatchLikeGeneralPatterns(t *testing.T) {
	atoms := []string{"a", "b", "ab", "=", "1", "é", ".", "[ab]", "[^a]", "[^=]", "[aé]", `\d`, `\w`, `\s`, `\S`, "(a|b)", "()"}
	quantifiers := []string{"", "", "*", "+", "?", "{2}", "{1,2}", "{2,}", "{0}", "*?"}
	characters := []string{"a", "a", "b", "=", "1", " ", "\n", "é", "\u2003", "A", "\xff"}
	r := rand.New(rand.NewPCG(1, 2))
	sequences := 0
	patterns := thorough.Size(800, 4000)
	for range patterns {
		source := randomText(r, []string{"^", "", "", "(?m)"}, 1)
		for range 1 + r.IntN(4) {
			part := atoms[r.IntN(len(atoms))] + quantifiers[r.IntN(len(quantifiers))]
			if r.IntN(3) == 0 {
				part = "(" + part + ")"
			}
			source += part + randomText(r, []string{"$", "", "", "", ""}, 1)
		}
		flags := text(randomText(r, []string{"i", "", ""}, 1))
		fast := compileConstantRegexp(text(source), flags)
		if fast.sequence == nil {
			continue
		}
		sequences++

		general := compileRegexp(text(source), flags)
		for range 40 {
			s := randomText(r, characters, 8)
			got := slices.Collect(fast.matches(s, true))
			want := slices.Collect(general.matches(s, true))
			if !slices.EqualFunc(got, want, slices.Equal) || fast.test(s) != general.test(s) || firstGroup(fast, s) != firstGroup(general, s) {
				t.Fatalf("%q with flags %q in %q: got %v, want %v", source, flags.S, s, got, want)
			}
		}
	}
	if sequences < patterns/8 {
		t.Errorf("only %d patterns are sequences", sequences)
	}
}

func TestASequenceLeavesQuadraticSearchesToPackageRegexp(t *testing.T) {
	p := compileConstantRegexp(text("[a-z]+@"), value.Null)
	s := strings.Repeat("a", 1000) + " b@"
	if got := p.sequence.find(s, 0, new(offsets)); got != undecided {
		t.Errorf("got outcome %d", got)
	}
	if got := firstGroup(p, s); got.S != "b@" {
		t.Errorf("got %q", got.S)
	}
}

func TestTextFunctionsOnWordsEqualThoseOnBytes(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		s := randomText(r, []string{"a", "z", "/", "/", ".", "0", "@", "[", "\x00"}, 20)
		s += randomText(r, []string{"A", "Z", "É", "\xaf"}, 1) + randomText(r, []string{"a", "/"}, 10)
		if lower(s) != strings.ToLower(s) || runes(s) != int64(utf8.RuneCountInString(s)) {
			t.Fatalf("%q: lower is %q, and the length %d", s, lower(s), runes(s))
		}
		for i, want := range append(strings.Split(s, "/"), "") {
			if got := partBetween(s, '/', int64(i+1)); got != want {
				t.Fatalf("part %d of %q is %q, want %q", i+1, s, got, want)
			}
		}
	}
}
