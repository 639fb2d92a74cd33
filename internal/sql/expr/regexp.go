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
// finds where a match starts.
//
// It also chooses the same groups within a match if only single characters are repeated, no group has both preferences,
// and no alternative can match inside another. Among the ways to match a part, one then has all its boundaries furthest
// in the preferred direction, and package regexp tries that way first.
type pattern struct {
	first *regexp.Regexp
	// sequence, if not nil, is tried before package regexp.
	sequence *sequence
	// parsed delays the work that a test for a match does not need, because a pattern may differ in each row.
	parsed sync.Once
	search *regexp.Regexp
	// later is search with the preceding character. It is nil if no assertion depends on that character.
	later func() *regexp.Regexp
	whole part
	// wholeEnds is set if the shortest match is preferred and search may find a longer one.
	wholeEnds *matcher
	simple    bool // package regexp chooses the groups
	// hasBoundary is set if the pattern has a word boundary, which package regexp finds only between ASCII characters.
	// Other texts are matched by exactly, and by withRest, which also matches all that follows.
	hasBoundary       bool
	exactly, withRest *matcher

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
	regexpToken   = regexp.MustCompile(`(?s)\\Q.*?(?:\\E|$)|\\[pPx]\{.*?\}|\\(?:[pP].|x[[:xdigit:]]+|[0-7]{1,3}|.)|\[\^?\]?(?:\[:\^?\w+:\]|\\.|[^\]])*\]|\(\?.|(?:[*+?]|\{\d+,?\d*\})\??|.`)
	// extensionToken matches syntax of RE2, such as a named group. A pattern with it follows the rules of RE2.
	extensionToken = regexp.MustCompile(`^(?:\\Q|\(\?[^:])`)
	// unsupportedToken matches constructs of PostgreSQL that Go would read as literals.
	unsupportedToken = regexp.MustCompile(`^(?:\[.*\[(?:\..+\.|=.+=)\]|\\x\w{3}|\{(?:\d+,)?0\d)`)
	quantifier       = regexp.MustCompile(`^(?:[*+?]|\{(\d+)(,?)(\d*)\})(\??)$`)
	// wordList matches alternatives that overlap only if one occurs in the text of another.
	wordList = regexp.MustCompile(`^(?:[\w /|-]+|\\d\+\|[[:alpha:]|-]+)$`)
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
			p.hasBoundary = true
		case token == `\Y`:
			p.tokens[i] = `\B`
			p.hasBoundary = true
		case strings.HasPrefix(token, `\Q`):
			p.tokens[i] = strings.TrimSuffix(token, `\E`) + `\E`
		case len(token) > 2 && unsupportedToken.MatchString(token):
			value.Fail("the regular expression %q is invalid or not supported: remove the construct that starts with %s", source.S, token)
		case !strings.Contains(options, "m"):
		case token == ".": // in PostgreSQL, that option also keeps these two from matching a line ending
			p.tokens[i] = `[^\n]`
		case strings.HasPrefix(token, "[^]"), strings.HasPrefix(token, "[^-"):
			p.tokens[i] = `[^\n\` + token[2:]
		case strings.HasPrefix(token, "[^"):
			p.tokens[i] = `[^\n` + token[2:]
		}
		p.tokens[i] = withUnicodeClasses(p.tokens[i])
	}
	p.hasBoundary = p.hasBoundary && !slices.ContainsFunc(p.tokens, isExtension)
	p.first = compileRE2(p.prefix+strings.Join(p.tokens, ""), source.S)
	p.first.Longest()
	return p
}

// compileConstantRegexp is like compileRegexp, for a pattern that is used for many rows.
func compileConstantRegexp(source, flags value.Value) *pattern {
	p := compileRegexp(source, flags)
	p.sequence = compileSequence(p.first.String())
	return p
}

// compileRE2 compiles the translation of a pattern.
func compileRE2(translated, source string) *regexp.Regexp {
	re, err := regexp.Compile(translated)
	if err != nil {
		reason, _, _ := strings.Cut(strings.TrimPrefix(err.Error(), "error parsing regexp: "), ": `")
		value.Fail("the regular expression %q is invalid or not supported: %s", source, reason)
	}
	return re
}

func isExtension(token string) bool { return len(token) > 1 && extensionToken.MatchString(token) }

func isQuantifier(token string) bool {
	return strings.IndexByte("*+?{", token[0]) >= 0 && token != "{"
}

func isNonGreedy(token string) bool {
	return len(token) > 1 && token[len(token)-1] == '?' && isQuantifier(token)
}

func (p *pattern) parse() {
	tokens, isLongest := p.tokens, true
	if slices.ContainsFunc(tokens, isExtension) {
		p.groups, isLongest = p.first.NumSubexp(), !slices.ContainsFunc(tokens, isNonGreedy)
	} else {
		p.whole = p.alternatives()
		if p.hasBoundary {
			p.exactly = p.compile(p.whole.source)
			p.withRest = p.compile("(?:" + p.whole.source + ").*")
		}
		hasOneEnd := p.simple && len(tokens) > 0 && tokens[len(tokens)-1] == "$" && !strings.Contains(p.prefix, "m")
		isLongest = p.whole.prefers != shortest || hasOneEnd
	}
	if !isLongest && (!p.simple || p.whole.isMixed()) {
		if !p.simple {
			p.wholeEnds = p.compile(p.whole.source)
		}
		p.simple = false
		for i, t := range tokens { // a greedy part could scan the rest of the text for each match
			if isQuantifier(t) && !isNonGreedy(t) {
				tokens[i] += "?"
			}
		}
	}
	source := strings.Join(tokens, "")
	if p.search = p.first; !isLongest {
		p.search = compileRE2(p.prefix+source, source)
	}
	if slices.ContainsFunc(tokens, func(t string) bool { return t == "^" || t == `\A` || t == `\b` || t == `\B` }) {
		p.later = sync.OnceValue(func() *regexp.Regexp {
			re := compileRE2(p.prefix+".(?:"+source+")", source)
			if isLongest {
				re.Longest()
			}
			return re
		})
	}
}

// matches iterates over the matches in s. Each has its offsets, followed by those of its groups if they are requested.
func (p *pattern) matches(s string, withGroups bool) iter.Seq[[]int] {
	return p.matchesFrom(s, 0, withGroups)
}

// matchesFrom is like matches, but starts at an offset. Assertions still see the text before it.
func (p *pattern) matchesFrom(s string, start int, withGroups bool) iter.Seq[[]int] {
	return func(yield func([]int) bool) {
		p.parsed.Do(p.parse)
		if p.needsSimulation(s) {
			p.simulate(s, start, withGroups, yield)
			return
		}
		start, more := p.sequence.yieldMatches(s, start, yield)
		for from := start; more && from <= len(s); {
			re := p.search
			if _, size := utf8.DecodeLastRuneInString(s[:from]); size > 0 && p.later != nil {
				re, from = p.later(), from-size
			}
			var m []int
			if withGroups && p.simple {
				m = re.FindStringSubmatchIndex(s[from:])
			} else {
				m = re.FindStringIndex(s[from:])
			}
			if m == nil {
				return
			}
			for i := range m {
				if m[i] >= 0 {
					m[i] += from
				}
			}
			if _, size := utf8.DecodeRuneInString(s[m[0]:]); re != p.search {
				m[0] += size
			}
			if p.wholeEnds != nil {
				m[1] = p.whole.choose(p.wholeEnds, s, m[0], m[1], func(int) bool { return true })
			}
			if withGroups && !p.simple {
				m = p.withGroups(m, s)
			}
			if from = m[1]; !yield(m) {
				return
			} else if _, size := utf8.DecodeRuneInString(s[from:]); m[0] == m[1] {
				from += max(size, 1)
			}
		}
	}
}

// withGroups appends the offsets of the groups to those of a match.
func (p *pattern) withGroups(m []int, s string) []int {
	m = append(m, slices.Repeat([]int{-1}, 2*p.groups)...)
	p.whole.capture(m, s, m[0], m[1])
	return m
}

func (a part) isMixed() bool { return a.traits&^captures == longest|shortest }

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
	var branches []part
	var sources []string
	traits := longest
	for more := true; more; more = len(p.tokens) > 0 && p.next() == "|" {
		a := p.branch()
		branches, sources, traits = append(branches, a), append(sources, a.source), traits|a.traits
	}
	if len(branches) == 1 {
		return branches[0]
	}
	source, ends := strings.Join(sources, "|"), make([]*matcher, len(branches))
	lower := strings.ToLower(source)
	p.simple = p.simple && len(source) < 1000 && wordList.MatchString(source)
	for i, a := range branches {
		ends[i], p.simple = p.compile(a.source), p.simple && strings.Count(lower, strings.ToLower(a.source)) == 1
	}
	return part{source, longest, traits, func(m []int, s string, from, to int) {
		i := 0
		for i < len(ends)-1 && !ends[i].reach(s, from, to) {
			i++
		}
		branches[i].capture(m, s, from, to)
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
		middle, candidates := to, 0
		if b.source != "" {
			scan(left.forward(), s, from, to, func(end int) bool { // the next byte often leaves one candidate
				if end == to || right.firstBytes()[s[end]] {
					middle, candidates = end, candidates+1
				}
				return candidates < 2
			})
		}
		if candidates > 1 {
			starts := right.starts(s, from, to)
			middle = a.choose(left, s, from, to, func(end int) bool { return starts[to-end] })
		}
		a.capture(m, s, from, middle)
		b.capture(m, s, middle, to)
	}}
}

// choose returns the preferred end of a among those that fit. There must be one.
func (a part) choose(ends *matcher, s string, from, to int, fits func(end int) bool) int {
	best := -1
	scan(ends.forward(), s, from, to, func(end int) bool {
		if fits(end) {
			best = end
		}
		return best < 0 || a.prefers != shortest
	})
	return best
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
	p.simple = p.simple && !inner.isMixed()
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
	if len(p.tokens) == 0 || !isQuantifier(p.tokens[0]) {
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
	p.simple = p.simple && !strings.HasPrefix(a.source, "(")
	if a.traits&captures == 0 {
		return r
	}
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
	one, rests := p.compile(a.source), make([]*matcher, max(most, 1))
	for i := range rests {
		rests[i] = p.compile(fewer(i + 1))
	}
	r.assign = func(m []int, s string, from, to int) {
		if from == to && (a.prefers == shortest || !one.reach(s, from, to)) {
			return
		}
		var starts []bool
		for i, end := 0, from; end < to && most != 1; i++ {
			if from = end; i < len(rests) {
				starts = rests[i].starts(s, from, to)
			}
			end = a.choose(one, s, from, to, func(end int) bool { return end > from && starts[to-end] })
		}
		a.capture(m, s, from, to)
	}
	return r
}

// A matcher has the automata of a part. They are simulated here, because package regexp reports only one end of a match.
type matcher struct {
	forward, backward func() *syntax.Prog
	// firstBytes marks at least the bytes with which a match can start.
	firstBytes func() *[256]bool
}

// reach reports whether the part matches s[from:to].
func (m *matcher) reach(s string, from, to int) (ok bool) {
	scan(m.forward(), s, from, to, func(end int) bool { ok = end == to; return true })
	return ok
}

// starts reports for each length whether the part matches the suffix of s[from:to] that has this length.
func (m *matcher) starts(s string, from, to int) []bool {
	starts := make([]bool, to-from+1)
	scan(m.backward(), s, to, from, func(start int) bool { starts[to-start] = true; return true })
	return starts
}

func (p *pattern) compile(source string) *matcher {
	program := func(edit func(*syntax.Regexp)) func() *syntax.Prog {
		return sync.OnceValue(func() *syntax.Prog {
			tree, _ := syntax.Parse(p.prefix+source, syntax.Perl) // the whole pattern is valid
			edit(tree)
			program, _ := syntax.Compile(tree.Simplify())
			return program
		})
	}
	m := &matcher{forward: program(func(*syntax.Regexp) {}), backward: program(reverse)}
	m.firstBytes = sync.OnceValue(func() *[256]bool {
		program, first := m.forward(), new([256]bool)
		seen := make([]bool, len(program.Inst))
		for states := []uint32{uint32(program.Start)}; len(states) > 0; states = states[1:] {
			inst, again := &program.Inst[states[0]], seen[states[0]]
			switch seen[states[0]] = true; {
			case again:
			case inst.Op == syntax.InstAlt:
				states = append(states, inst.Out, inst.Arg)
			case inst.Op == syntax.InstNop, inst.Op == syntax.InstEmptyWidth:
				states = append(states, inst.Out)
			default:
				for c := range first {
					first[c] = first[c] || c >= utf8.RuneSelf || inst.MatchRune(rune(c))
				}
			}
		}
		return first
	})
	return m
}

// reverse makes an expression match from right to left.
func reverse(tree *syntax.Regexp) {
	if slices.Reverse(tree.Sub); tree.Op == syntax.OpLiteral {
		slices.Reverse(tree.Rune)
	}
	for _, sub := range tree.Sub {
		reverse(sub)
	}
}

// scan runs a program from one offset toward another, which may be smaller, and yields each offset where it matches.
func scan(program *syntax.Prog, s string, from, to int, yield func(int) bool) {
	visited := append(make([]int, 0, 64), make([]int, len(program.Inst))...)
	states, next := append(make([]uint32, 0, 32), uint32(program.Start)), make([]uint32, 0, 32)
	for at := from; len(states) > 0; states, next = next, states[:0] {
		r, size := utf8.DecodeRuneInString(s[at:])
		if to < from {
			r, size = utf8.DecodeLastRuneInString(s[:at])
			size = -size
		}
		for i := 0; i < len(states); i++ {
			inst, seen := &program.Inst[states[i]], visited[states[i]] == at+1
			switch visited[states[i]] = at + 1; {
			case seen:
			case inst.Op == syntax.InstMatch && !yield(at):
				return
			case inst.Op == syntax.InstAlt:
				states = append(states, inst.Out, inst.Arg)
			case inst.Op == syntax.InstNop, inst.Op == syntax.InstEmptyWidth && assertionHolds(inst, s, at):
				states = append(states, inst.Out)
			case at != to && inst.MatchRune(r):
				next = append(next, inst.Out)
			}
		}
		at += size
	}
}
