package expr

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

// The character classes of package regexp cover only ASCII. Those of PostgreSQL in a UTF-8 locale cover Unicode, except
// for the digits.

const (
	spaceClass = `\t-\r \x{1680}\x{2000}-\x{2006}\x{2008}-\x{200a}\x{2028}\x{2029}\x{205f}\x{3000}`
	blankClass = `\t \x{1680}\x{2000}-\x{2006}\x{2008}-\x{200a}\x{205f}\x{3000}`
)

var alphanumerics = []*unicode.RangeTable{unicode.L, unicode.Nd, unicode.Nl, unicode.Other_Alphabetic}

func isAlphanumeric(r rune) bool { return unicode.In(r, alphanumerics...) }

// unicodeClasses maps each class to its members, in the syntax of a bracket expression without the brackets.
var unicodeClasses = sync.OnceValue(func() map[string]string {
	alnum := `\pL\p{Nd}\p{Nl}` + tableMembers(unicode.Other_Alphabetic)
	graph := complement(`\p{Cc}\p{Cs}\p{Cn}` + spaceClass)
	classes := map[string]string{}
	for name, members := range map[string]string{
		"alnum": alnum,
		"word":  alnum + "_",
		"alpha": complement(complement(alnum) + "0-9"),
		"upper": `\p{Lu}\p{Lt}` + tableMembers(unicode.Other_Uppercase),
		"lower": `\p{Ll}` + tableMembers(unicode.Other_Lowercase),
		"space": spaceClass,
		"blank": blankClass,
		"cntrl": `\p{Cc}`,
		"graph": graph,
		"print": complement(`\p{Cc}\p{Cs}\p{Cn}\x{2028}\x{2029}`),
		"punct": complement(complement(graph) + alnum),
	} {
		classes["[:"+name+":]"] = members
		classes["[:^"+name+":]"] = complement(members)
	}
	for escape, name := range map[string]string{`\w`: "word", `\W`: "^word", `\s`: "space", `\S`: "^space"} {
		classes[escape] = classes["[:"+name+":]"]
	}
	return classes
})

func tableMembers(table *unicode.RangeTable) string {
	var b []byte
	add := func(low, high, stride uint32) {
		if stride == 1 {
			b = fmt.Appendf(b, `\x{%x}-\x{%x}`, low, high)
			return
		}
		for r := low; r <= high; r += stride {
			b = fmt.Appendf(b, `\x{%x}`, r)
		}
	}
	for _, r := range table.R16 {
		add(uint32(r.Lo), uint32(r.Hi), uint32(r.Stride))
	}
	for _, r := range table.R32 {
		add(r.Lo, r.Hi, r.Stride)
	}
	return string(b)
}

// complement returns the characters that are not among the members of a class.
func complement(members string) string {
	class, err := syntax.Parse("[^"+members+"]", syntax.Perl)
	if err != nil {
		panic(err)
	}
	var b []byte
	for i := 0; i < len(class.Rune); i += 2 {
		b = fmt.Appendf(b, `\x{%x}-\x{%x}`, class.Rune[i], class.Rune[i+1])
	}
	return string(b)
}

var classItem = regexp.MustCompile(`(?s)(?:\[:\^?\w+:\]|\\[wWsS])-?|\\.`)

// withUnicodeClasses returns a token of a pattern with its classes extended to Unicode.
func withUnicodeClasses(token string) string {
	switch {
	case token == `\w`, token == `\W`, token == `\s`, token == `\S`:
		return "[" + unicodeClasses()[token] + "]"
	case token[0] != '[':
		return token
	}
	return "[" + classItem.ReplaceAllStringFunc(token[1:], func(item string) string {
		class, hasHyphen := strings.CutSuffix(item, "-")
		members, ok := unicodeClasses()[class]
		switch {
		case !ok:
			return item
		case hasHyphen: // it must not form a range with the last member
			return members + `\-`
		}
		return members
	})
}

// assertionHolds reports whether an assertion such as ^ or a word boundary holds at an offset.
func assertionHolds(inst *syntax.Inst, s string, at int) bool {
	before := asASCII(utf8.DecodeLastRuneInString(s[:at]))
	after := asASCII(utf8.DecodeRuneInString(s[at:]))
	return inst.MatchEmptyWidth(before, after)
}

// asASCII returns an ASCII character that assertions treat like r, or -1 at the end of the text.
func asASCII(r rune, size int) rune {
	switch {
	case size == 0:
		return -1
	case r < utf8.RuneSelf:
		return r
	case isAlphanumeric(r):
		return 'a'
	}
	return ' '
}

// needsSimulation reports whether package regexp could misplace a word boundary of p in s.
func (p *pattern) needsSimulation(s string) bool { return p.hasBoundary && !isASCII(s) }

// test reports whether p matches a part of s.
func (p *pattern) test(s string) bool {
	if result := p.sequence.find(s, 0, new(offsets)); result != undecided {
		return result == matched
	}
	if !p.needsSimulation(s) {
		return p.first.MatchString(s)
	}
	for range p.matches(s, false) {
		return true
	}
	return false
}

// simulate is matches without package regexp.
func (p *pattern) simulate(s string, from int, withGroups bool, yield func([]int) bool) {
	starts := p.withRest.starts(s, 0, len(s))
	for ; from <= len(s); from++ {
		if !starts[len(s)-from] {
			continue
		}
		m := []int{from, p.whole.choose(p.exactly, s, from, len(s), func(int) bool { return true })}
		if withGroups {
			m = p.withGroups(m, s)
		}
		if !yield(m) {
			return
		}
		from = max(from, m[1]-1)
	}
}
