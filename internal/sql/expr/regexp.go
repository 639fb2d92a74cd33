package expr

import (
	"cmp"
	"fmt"
	"iter"
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/sql/value"
)

// A pattern is a regular expression that chooses among possible matches as PostgreSQL does. There, the whole expression
// and then each of its parts takes the longest text, or the shortest if its first quantifier is non-greedy. Package regexp
// finds where a match starts. It also chooses the same groups if only single characters are repeated, all greedily.
type pattern struct {
	first *regexp.Regexp
	// later also matches the preceding character. It is nil if no assertion depends on that character.
	later *regexp.Regexp
	whole part
	// wholeEnds is set if the shortest match is preferred.
	wholeEnds matcher
	simple    bool // package regexp chooses the groups

	prefix string   // the flags, in Go's syntax
	tokens []string // not yet parsed
	groups int
}

// The traits of a part.
const (
	longest = 1 << iota
	shortest
	captures
)

// A part is a subexpression of a pattern.
type part struct {
	source string
	// prefers is longest or shortest, or 0 for a fixed length. Traits includes those of all nested parts.
	prefers, traits int
	// assign stores the offsets of the groups in m, given that the part matches s[from:to]. It may be nil without groups.
	assign func(m []int, s string, from, to int)
}

var (
	regexpOptions = regexp.MustCompile(`^\(\?(?:[is]+|i?mi?)\)`)
	regexpToken   = regexp.MustCompile(`(?s)\\[pPx]\{.*?\}|\\(?:[pP].|x[[:xdigit:]]+|[0-7]{1,3}|.)|\[\^?\]?(?:\[:\^?\w+:\]|\\.|[^\]])*\]|\(\?.|(?:[*+?]|\{\d+,?\d*\})\??|.`)
	// extensionToken matches syntax of RE2, such as a named group. A pattern with it follows the rules of RE2.
	extensionToken = regexp.MustCompile(`^(?:\\Q|\(\?[^:])`)
	// unsupportedToken matches constructs of PostgreSQL that Go would read as literals.
	unsupportedToken = regexp.MustCompile(`^(?:\[.*\[(?:\..+\.|=.+=)\]|\\x\w{3}|\{(?:\d+,)?0\d)`)
	quantifier       = regexp.MustCompile(`^(?:[*+?]|\{(\d+)(,?)(\d*)\})(\??)$`)
)

// compileRegexp compiles a regular expression with PostgreSQL's flags i and g. A dot matches a line ending.
func compileRegexp(source, flags value.Value) *pattern {
	if strings.Trim(flags.S, "ig") != "" {
		value.Fail("the regular expression flags %q are not supported; use i and g", flags.S)
	}
	options := regexpOptions.FindString(source.S)
	p := &pattern{simple: true, prefix: "(?s" + strings.ReplaceAll(flags.S, "g", "") + ")" + options, tokens: regexpToken.FindAllString(source.S[len(options):], -1)}
	for i, token := range p.tokens {
		switch {
		case token == `\b` || token == `\B`:
			value.Fail(`\b and \B have other meanings in PostgreSQL; write a word boundary as \y`)
		case token == `\y`:
			p.tokens[i] = `\b`
		case unsupportedToken.MatchString(token):
			value.Fail("the regular expression %q is invalid or not supported: remove the construct that starts with %s", source.S, token)
		case !strings.Contains(options, "m"):
		case token == ".": // in PostgreSQL, that option also keeps these two from matching a line ending
			p.tokens[i] = `[^\n]`
		case strings.HasPrefix(token, "[^]"), strings.HasPrefix(token, "[^-"):
			p.tokens[i] = `[^\n\` + token[2:]
		case strings.HasPrefix(token, "[^"):
			p.tokens[i] = `[^\n` + token[2:]
		}
	}
	compile := func(before, after string) *regexp.Regexp {
		re, err := regexp.Compile(p.prefix + before + strings.Join(p.tokens, "") + after)
		if err != nil {
			reason, _, _ := strings.Cut(strings.TrimPrefix(err.Error(), "error parsing regexp: "), ": `")
			value.Fail("the regular expression %q is invalid or not supported: %s", source.S, reason)
		}
		return re
	}
	p.first = compile("", "")
	if slices.ContainsFunc(p.tokens, func(t string) bool { return t == "^" || t == `\A` || t == `\b` }) {
		p.later = compile(".(", ")")
	}
	if slices.ContainsFunc(p.tokens, extensionToken.MatchString) {
		p.groups = p.first.NumSubexp()
		if slices.ContainsFunc(p.tokens, func(t string) bool { return len(t) > 1 && t[len(t)-1] == '?' && quantifier.MatchString(t) }) {
			return p
		}
	} else {
		p.whole = p.alternatives()
	}
	if p.whole.prefers == shortest {
		p.wholeEnds = p.compile(p.whole.source)
	} else if p.first.Longest(); p.later != nil {
		p.later.Longest()
	}
	return p
}

// matches iterates over the matches in s. Each has the offsets of its groups, as in [regexp.Regexp.FindSubmatchIndex].
func (p *pattern) matches(s string) iter.Seq[[]int] {
	return func(yield func([]int) bool) {
		for from := 0; from <= len(s); {
			re := p.first
			if _, size := utf8.DecodeLastRuneInString(s[:from]); size > 0 && p.later != nil {
				re, from = p.later, from-size
			}
			m := re.FindStringSubmatchIndex(s[from:])
			if m == nil {
				return
			}
			m = m[len(m)-2*p.groups-2:]
			for i := range m {
				if m[i] += from; m[i] < from || i > 1 && !p.simple {
					m[i] = -1
				}
			}
			if p.whole.prefers == shortest {
				m[1] = p.wholeEnds(s, m[0], m[1])[0]
			}
			if !p.simple {
				p.whole.capture(m, s, m[0], m[1])
			}
			if from = m[1]; !yield(m) {
				return
			} else if _, size := utf8.DecodeRuneInString(s[from:]); m[0] == m[1] {
				from += max(size, 1)
			}
		}
	}
}

func (a part) capture(m []int, s string, from, to int) {
	if a.traits&captures != 0 {
		a.assign(m, s, from, to)
	}
}

func (p *pattern) next() (token string) {
	token, p.tokens = p.tokens[0], p.tokens[1:]
	return token
}

func (p *pattern) branchEnds() bool {
	return len(p.tokens) == 0 || p.tokens[0] == "|" || p.tokens[0] == ")"
}

// alternatives parses up to the end of a group. The first alternative that matches has the groups.
func (p *pattern) alternatives() part {
	a := p.branch()
	if len(p.tokens) == 0 || p.next() == ")" {
		return a
	}
	b, ends := p.alternatives(), p.compile(a.source)
	p.simple = false
	return part{a.source + "|" + b.source, longest, longest | a.traits | b.traits, func(m []int, s string, from, to int) {
		if ends.reach(s, from, to) {
			a.capture(m, s, from, to)
		} else {
			b.capture(m, s, from, to)
		}
	}}
}

// branch parses a sequence. Consecutive atoms count as one part until they have a group or both preferences.
func (p *pattern) branch() (run part) {
	for !p.branchEnds() {
		a := p.quantified(p.atom())
		if run.traits|a.traits >= longest|shortest {
			return p.concat(run, p.concat(a, p.branch()))
		}
		run = part{source: run.source + a.source, prefers: run.traits | a.traits, traits: run.traits | a.traits}
	}
	return run
}

func (p *pattern) concat(a, b part) part {
	left, right := p.compile(a.source), p.compile(b.source)
	return part{a.source + b.source, cmp.Or(a.prefers, b.prefers), a.traits | b.traits, func(m []int, s string, from, to int) {
		middle := a.choose(left(s, from, to), right, s, to)
		a.capture(m, s, from, middle)
		b.capture(m, s, middle, to)
	}}
}

// choose returns the preferred end of a from which the rest matches up to the given offset. One of the ends must qualify.
func (a part) choose(ends []int, rest matcher, s string, to int) int {
	if a.prefers != shortest {
		slices.Reverse(ends)
	}
	for len(ends) > 1 && !rest.reach(s, ends[0], to) {
		ends = ends[1:]
	}
	return ends[0]
}

func (p *pattern) atom() part {
	token := p.next()
	if token[0] != '(' {
		return part{source: token}
	} else if token == "(" {
		p.groups++
	}
	group := p.groups
	inner := p.alternatives()
	if inner.source = "(?:" + inner.source + ")"; token != "(" {
		return inner
	}
	return part{inner.source, inner.prefers, inner.traits | captures, func(m []int, s string, from, to int) {
		m[2*group], m[2*group+1] = from, to
		inner.capture(m, s, from, to)
	}}
}

// quantified parses the quantifier of a, if it has one. The groups are those of the last repetition.
func (p *pattern) quantified(a part) part {
	if len(p.tokens) == 0 || !quantifier.MatchString(p.tokens[0]) {
		return a
	}
	token := p.next()
	q := quantifier.FindStringSubmatch(token)
	least, _ := strconv.Atoi(cmp.Or(q[1], map[byte]string{'+': "1"}[token[0]])) // an omitted bound is 0
	most, _ := strconv.Atoi(cmp.Or(q[3], map[byte]string{'?': "1"}[token[0]], "-1"))
	r := part{a.source + token, longest << len(q[4]), a.traits, nil}
	if q[1] != "" && q[2] == "" {
		most, r.prefers = least, a.prefers
	}
	if most == 0 {
		p.simple = false
		return part{}
	} else if least == 1 && most == 1 && a.traits == captures && p.branchEnds() { // PostgreSQL ignores this preference
		return a
	}
	r.traits |= r.prefers
	p.simple = p.simple && r.prefers != shortest && !strings.HasPrefix(a.source, "(")
	fewer := func(n int) string { // the repetitions other than n of them
		if most < 0 {
			return fmt.Sprintf("%s{%d,}", a.source, max(least-n, 0))
		}
		return fmt.Sprintf("%s{%d,%d}", a.source, max(least-n, 0), most-n)
	}
	if least > 0 {
		r.assign = p.concat(part{source: fewer(1), prefers: r.prefers}, a).assign
		return r
	}
	one, rests := p.compile(a.source), make([]matcher, max(most, 1))
	for i := range rests {
		rests[i] = p.compile(fewer(i + 1))
	}
	r.assign = func(m []int, s string, from, to int) {
		if from == to && (a.prefers == shortest || !one.reach(s, from, to)) {
			return
		}
		for i, end := 0, from; end < to; i++ {
			from = end
			end = a.choose(slices.DeleteFunc(one(s, from, to), func(e int) bool { return e == from }), rests[min(i, len(rests)-1)], s, to)
		}
		a.capture(m, s, from, to)
	}
	return r
}

// A matcher returns the ends of all matches within s[from:to] that start at from, in increasing order.
type matcher func(s string, from, to int) []int

func (ends matcher) reach(s string, from, to int) bool { return slices.Contains(ends(s, from, to), to) }

// compile returns the matcher of a part. It simulates the automaton itself, because package regexp reports only one end.
func (p *pattern) compile(source string) matcher {
	program := sync.OnceValue(func() *syntax.Prog {
		tree, _ := syntax.Parse(p.prefix+source, syntax.Perl) // the whole pattern is valid
		program, _ := syntax.Compile(tree.Simplify())
		return program
	})
	return func(s string, from, to int) (ends []int) {
		program, before := program(), rune(-1)
		if from > 0 {
			before, _ = utf8.DecodeLastRuneInString(s[:from])
		}
		visited, states, next := make([]int, len(program.Inst)), append(make([]uint32, 0, 16), uint32(program.Start)), make([]uint32, 0, 16)
		for at := from; at <= to && len(states) > 0; states, next = next, states[:0] {
			r, size := utf8.DecodeRuneInString(s[at:])
			if size == 0 {
				r, size = -1, 1
			}
			for i := 0; i < len(states); i++ {
				inst, seen := &program.Inst[states[i]], visited[states[i]] > at
				switch visited[states[i]] = at + 1; {
				case seen, inst.Op == syntax.InstFail:
				case inst.Op == syntax.InstMatch:
					ends = append(ends, at)
				case inst.Op == syntax.InstAlt:
					states = append(states, inst.Out, inst.Arg)
				case inst.Op == syntax.InstNop, inst.Op == syntax.InstEmptyWidth && inst.MatchEmptyWidth(before, r):
					states = append(states, inst.Out)
				case inst.MatchRune(r):
					next = append(next, inst.Out)
				}
			}
			at, before = at+size, r
		}
		return ends
	}
}
