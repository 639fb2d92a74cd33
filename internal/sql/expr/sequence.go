package expr

import (
	"math"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// A sequence is a regular expression that needs no backtracking, such as id=([^&]*) or ^(\d{4})-(\d+)$. It consists of
// literals and greedy runs of characters, and no run accepts a character that can follow it. Each start therefore has one
// longest match, with one choice of groups, and a plain loop finds it several times faster than package regexp.
type sequence struct {
	items []item
	// prefix is the literal with which each match starts, or "". isAnchored is set if a match must start at offset 0.
	prefix     string
	isAnchored bool
	groups     int
}

// maxSequenceGroups limits the groups of a sequence, so that their offsets need no allocation.
const maxSequenceGroups = 7

// offsets has the start and the end of a match, and then those of each group.
type offsets [2 + 2*maxSequenceGroups]int

type itemKind uint8

const (
	literalItem itemKind = iota
	runItem
	boundaryItem // the start or the end of a group
	textStartItem
	textEndItem
)

type item struct {
	kind    itemKind
	literal string
	// slot is the index of a boundary in offsets.
	slot int

	// A run has between least and most bytes for which accepts is set.
	accepts     *[256]bool
	least, most int
	// hasWide is set if the run's class has a character outside ASCII. The run handles such characters only if accepts is
	// set for their bytes.
	hasWide bool
}

// compileSequence returns the sequence of a pattern in Go's syntax, or nil if the pattern is not one.
func compileSequence(source string) *sequence {
	tree, err := syntax.Parse(source, syntax.Perl)
	if err != nil || tree.MaxCap() > maxSequenceGroups {
		return nil
	}
	q := &sequence{groups: tree.MaxCap()}
	if !q.add(tree) {
		return nil
	}
	for i := range q.items {
		if q.items[i].kind == runItem && !q.items[i].separateFrom(q.items[i+1:]) {
			return nil
		}
	}

	first := slices.IndexFunc(q.items, func(it item) bool { return it.kind != boundaryItem })
	if first >= 0 {
		q.prefix = q.items[first].literal
		q.isAnchored = q.items[first].kind == textStartItem
	}
	return q
}

// add appends the items of an expression, and reports whether a sequence can have it.
func (q *sequence) add(tree *syntax.Regexp) bool {
	switch tree.Op {
	case syntax.OpConcat:
		return !slices.ContainsFunc(tree.Sub, func(sub *syntax.Regexp) bool { return !q.add(sub) })
	case syntax.OpCapture:
		q.items = append(q.items, item{kind: boundaryItem, slot: 2 * tree.Cap})
		isValid := q.add(tree.Sub[0])
		q.items = append(q.items, item{kind: boundaryItem, slot: 2*tree.Cap + 1})
		return isValid
	case syntax.OpLiteral:
		literal := string(tree.Rune)
		q.items = append(q.items, item{kind: literalItem, literal: literal})
		return tree.Flags&syntax.FoldCase == 0 && isASCII(literal)
	case syntax.OpBeginText:
		q.items = append(q.items, item{kind: textStartItem})
		return len(q.items) == 1
	case syntax.OpEndText:
		q.items = append(q.items, item{kind: textEndItem})
		return true
	}

	if tree.Flags&syntax.NonGreedy != 0 {
		return false
	}
	switch {
	case tree.Op == syntax.OpStar:
		return q.addRun(tree.Sub[0], 0, math.MaxInt)
	case tree.Op == syntax.OpPlus:
		return q.addRun(tree.Sub[0], 1, math.MaxInt)
	case tree.Op == syntax.OpQuest:
		return q.addRun(tree.Sub[0], 0, 1)
	case tree.Op == syntax.OpRepeat && tree.Max < 0:
		return q.addRun(tree.Sub[0], tree.Min, math.MaxInt)
	case tree.Op == syntax.OpRepeat:
		return tree.Max > 0 && q.addRun(tree.Sub[0], tree.Min, tree.Max)
	}
	return q.addRun(tree, 1, 1)
}

// addRun appends the repetitions of an expression, and reports whether that expression is a single character.
func (q *sequence) addRun(tree *syntax.Regexp, least, most int) bool {
	var ranges []rune // pairs of a first and a last character, in order
	switch {
	case tree.Op == syntax.OpCharClass:
		ranges = tree.Rune
	case tree.Op == syntax.OpAnyChar:
		ranges = []rune{0, unicode.MaxRune}
	case tree.Op == syntax.OpAnyCharNotNL:
		ranges = []rune{0, '\n' - 1, '\n' + 1, unicode.MaxRune}
	case tree.Op == syntax.OpLiteral && len(tree.Rune) == 1 && tree.Flags&syntax.FoldCase == 0:
		ranges = []rune{tree.Rune[0], tree.Rune[0]}
	default:
		return false
	}

	run := item{kind: runItem, accepts: new([256]bool), least: least, most: most}
	countsCharacters := least > 1 || most != math.MaxInt
	for pair := range slices.Chunk(ranges, 2) {
		last := min(pair[1], utf8.RuneSelf-1)
		if pair[0] <= utf8.RuneSelf && pair[1] == unicode.MaxRune && !countsCharacters {
			last = math.MaxUint8
		}
		for c := pair[0]; c <= last; c++ {
			run.accepts[c] = true
		}
		run.hasWide = run.hasWide || pair[1] >= utf8.RuneSelf
	}
	q.items = append(q.items, run)
	return true
}

// separateFrom reports whether the end of a run is certain, given the items after it. If they can start with a character
// outside ASCII, the run no longer handles such characters.
func (run *item) separateFrom(rest []item) bool {
	if run.least == run.most {
		return true
	}
	for _, next := range rest {
		if next.kind == literalItem {
			return !run.accepts[next.literal[0]]
		}
		if next.kind != runItem {
			continue
		}
		for c := range utf8.RuneSelf {
			if run.accepts[c] && next.accepts[c] {
				return false
			}
		}
		if next.hasWide {
			clear(run.accepts[utf8.RuneSelf:])
		}
		if next.least > 0 {
			break
		}
	}
	return true
}

// An outcome is the result of a search with a sequence.
type outcome uint8

const (
	unmatched outcome = iota
	matched
	// undecided leaves the search to package regexp.
	undecided
)

// find searches for the first match at or after an offset, and stores it in m. A nil sequence decides nothing.
func (q *sequence) find(s string, from int, m *offsets) outcome {
	if q == nil {
		return undecided
	}

	// Each attempt may read the rest of the text, so the work must be limited to stay linear.
	budget := 4*(len(s)-from) + 64
	for start := from; start <= len(s); start++ {
		if q.prefix != "" {
			skipped := strings.Index(s[start:], q.prefix)
			if skipped < 0 {
				break
			}
			start += skipped
		}

		end, result := q.matchAt(s, start, m)
		if result != unmatched || q.isAnchored {
			m[0] = start
			m[1] = end
			return result
		}
		budget -= end - start
		if budget < 0 {
			return undecided
		}
	}
	return unmatched
}

// yieldMatches yields the matches after an offset, with their groups. If it cannot decide a search, it returns the offset
// of that search and true.
func (q *sequence) yieldMatches(s string, from int, yield func([]int) bool) (int, bool) {
	var m offsets
	for from <= len(s) {
		if result := q.find(s, from, &m); result != matched {
			return from, result == undecided
		}
		if !yield(slices.Clone(m[:2+2*q.groups])) {
			break
		}
		from = m[1]
		if m[0] == m[1] {
			_, size := utf8.DecodeRuneInString(s[from:])
			from += max(size, 1)
		}
	}
	return from, false
}

// matchAt tries one start, and returns the offset that it has reached.
func (q *sequence) matchAt(s string, at int, m *offsets) (int, outcome) {
	for i := range q.items {
		it := &q.items[i]
		switch it.kind {
		case literalItem:
			if !strings.HasPrefix(s[at:], it.literal) {
				return at, unmatched
			}
			at += len(it.literal)
		case runItem:
			start := at
			limit := at + min(it.most, len(s)-at)
			for at < limit && it.accepts[s[at]] {
				at++
			}
			if at < limit && it.hasWide && s[at] >= utf8.RuneSelf {
				return at, undecided
			}
			if at-start < it.least {
				return at, unmatched
			}
		case boundaryItem:
			m[it.slot] = at
		case textStartItem:
			if at != 0 {
				return at, unmatched
			}
		case textEndItem:
			if at != len(s) {
				return at, unmatched
			}
		}
	}
	return at, matched
}
