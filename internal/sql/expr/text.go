package expr

import (
	"crypto/md5"
	"encoding/hex"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/sql/value"
)

// maxTextBytes limits the text that one function call can produce from short arguments.
const maxTextBytes = 1 << 28

func repeat(s string, n int64) string {
	if n > maxTextBytes/int64(max(len(s), 1)) {
		value.Fail("the text would be longer than %d bytes; use a smaller count", maxTextBytes)
	}
	return strings.Repeat(s, int(max(n, 0)))
}

func (l library) addText() {
	for name, f := range map[string]func(string) string{
		"lower": lower, "upper": strings.ToUpper,
		"md5":     func(s string) string { sum := md5.Sum([]byte(s)); return hex.EncodeToString(sum[:]) },
		"reverse": func(s string) string { r := []rune(s); slices.Reverse(r); return string(r) },
	} {
		l.add(name+"(text) text", unary(func(a value.Value) value.Value { return text(f(a.S)) }))
	}
	for name, f := range map[string]func(s, set string) string{"btrim": strings.Trim, "ltrim": strings.TrimLeft, "rtrim": strings.TrimRight} {
		l.add(name+"(text) text", unary(func(a value.Value) value.Value { return text(f(a.S, " ")) }))
		l.add(name+"(text text) text", binary(func(a, b value.Value) value.Value { return text(f(a.S, b.S)) }))
	}
	l.add("length char_length character_length(text) integer", unary(func(a value.Value) value.Value { return integer(runes(a.S)) }))
	l.add("octet_length(text) integer", unary(func(a value.Value) value.Value { return integer(len(a.S)) }))
	l.add("chr(bigint) text", unary(func(a value.Value) value.Value {
		if a.N <= 0 || a.N > utf8.MaxRune || !utf8.ValidRune(rune(a.N)) {
			value.Fail("chr has no character for %d; pass a Unicode code point other than 0", a.N)
		}
		return text(string(rune(a.N)))
	}))
	l.add("starts_with ^@(text text) boolean", binary(func(a, b value.Value) value.Value { return value.OfBool(strings.HasPrefix(a.S, b.S)) }))
	l.add("strpos(text text) integer", binary(func(a, b value.Value) value.Value {
		if before, _, found := strings.Cut(a.S, b.S); found {
			return integer(runes(before) + 1)
		}
		return integer(0)
	}))
	l.add("repeat(text bigint) text", binary(func(a, n value.Value) value.Value { return text(repeat(a.S, n.N)) }))
	l.add("replace(text text text) text", ternary(func(s, from, to value.Value) value.Value {
		if from.S == "" {
			return s
		}
		return text(strings.ReplaceAll(s.S, from.S, to.S))
	}))
	l.add("left(text bigint) text", binary(func(a, n value.Value) value.Value {
		if n.N < 0 {
			n.N += runes(a.S)
		}
		return text(a.S[:value.RuneOffset(a.S, n.N)])
	}))
	l.add("right(text bigint) text", binary(func(a, n value.Value) value.Value {
		if n.N >= 0 {
			n.N -= runes(a.S)
		}
		return text(a.S[value.RuneOffset(a.S, -n.N):])
	}))
	for _, optional := range []string{"", " bigint"} {
		l.add("substr substring(text bigint"+optional+") text", nary(substring))
	}
	for _, optional := range []string{"", " text"} {
		l.add("lpad(text bigint"+optional+") text", nary(func(a operands) value.Value { s, pad := padding(a); return text(pad + s) }))
		l.add("rpad(text bigint"+optional+") text", nary(func(a operands) value.Value { s, pad := padding(a); return text(s + pad) }))
	}
	l.add("split_part(text text bigint) text", ternary(splitPart))
	for _, params := range prefixes("text text", "text") {
		l.add("string_to_array("+params+") text[]", splitText)
	}
	l.addTextEdits()
	l.addRegexpPositions()
	l.addPatterns()
}

func substring(a operands) value.Value {
	s, start := a[0].S, max(a[1].N, math.MinInt32)
	if s = s[value.RuneOffset(s, start-1):]; a[2].Null {
		return text(s)
	} else if a[2].N < 0 {
		value.Fail("the length of a substring is negative (%d); use greatest(length, 0)", a[2].N)
	}
	return text(s[:value.RuneOffset(s, a[2].N+min(start-1, 0))])
}

func padding(a operands) (s, pad string) {
	if s, pad = a[0].S[:value.RuneOffset(a[0].S, a[1].N)], a[2].S; a[2].Null {
		pad = " "
	}
	missing := a[1].N - runes(s)
	pad = repeat(pad, missing/max(runes(pad), 1)+1)
	return s, pad[:value.RuneOffset(pad, missing)]
}

func splitPart(whole, delimiter, position value.Value) value.Value {
	s, separator, n := whole.S, delimiter.S, position.N
	switch {
	case n == 0:
		value.Fail("the position of split_part is 0; positions start at 1")
	case separator == "" && (n == 1 || n == -1):
		return whole
	case separator == "":
		return text("")
	case n < 0:
		n += int64(strings.Count(s, separator)) + 2
	}
	if len(separator) == 1 && n > 0 {
		return text(partBetween(s, separator[0], n))
	}
	for found := true; found && n > 0; n-- {
		var part string
		if part, s, found = strings.Cut(s, separator); n == 1 {
			return text(part)
		}
	}
	return text("")
}

func textArray(parts []string) value.Value {
	elements := make([]value.Value, len(parts))
	for i, s := range parts {
		elements[i].S = s
	}
	return value.OfArray(value.Text.Type(), elements)
}

func (l library) addPatterns() {
	for _, optional := range []string{"", " text"} {
		for name, fold := range map[string]func(string) string{"like": func(s string) string { return s }, "ilike": lower} {
			l.add(name+"(text text"+optional+") boolean", func(e *Expr, args []Eval) Eval {
				match := prepared(e, 1, 2, func(pattern, escape value.Value) func(string) bool { return compileLike(text(fold(pattern.S)), escape) })
				return nary(func(a operands) value.Value { return value.OfBool(match(a[1], a[2])(fold(a[0].S))) })(e, args)
			})
		}
		l.add("regexp_like(text text"+optional+") boolean", withRegexp(2, func(re *pattern, a operands) value.Value { return value.OfBool(re.test(a[0].S)) }))
		l.add("regexp_match(text text"+optional+") text[]", withRegexp(2, func(re *pattern, a operands) value.Value {
			if groups := matchGroups(re, a[0].S); groups != nil {
				return value.OfArray(value.Text.Type(), groups)
			}
			return value.Null
		}))
		l.add("regexp_replace(text text text"+optional+") text", withRegexp(3, regexpReplace))
	}
	for _, op := range []string{"~", "~*", "!~", "!~*"} {
		l.add(op+"(text text) boolean", func(e *Expr, args []Eval) Eval {
			re := prepared(e, 1, 2, func(source, _ value.Value) *pattern {
				return regexpCompilerOf(e)(source, text(strings.Repeat("i", strings.Count(op, "*"))))
			})
			return binary(func(a, b value.Value) value.Value {
				return value.OfBool(re(b, value.Null).test(a.S) != (op[0] == '!'))
			})(e, args)
		})
	}
	l.add("substring(text text) text", func(e *Expr, args []Eval) Eval {
		re := prepared(e, 1, 2, regexpCompilerOf(e))
		return binary(func(a, b value.Value) value.Value { return firstGroup(re(b, value.Null), a.S) })(e, args)
	})
}

// regexpCompilerOf returns the function that compiles the second argument of e. Only a constant is worth optimizing.
func regexpCompilerOf(e *Expr) func(source, flags value.Value) *pattern {
	if e.Args[1].IsConst() {
		return compileConstantRegexp
	}
	return compileRegexp
}

// withRegexp compiles a function whose second argument is a regular expression, given the index of its flags.
func withRegexp(flags int, f func(re *pattern, a operands) value.Value) compiler {
	return func(e *Expr, args []Eval) Eval {
		re := prepared(e, 1, flags, regexpCompilerOf(e))
		return nary(func(a operands) value.Value { return f(re(a[1], a[flags]), a) })(e, args)
	}
}

// firstGroup returns the first result of matchGroups, or NULL.
func firstGroup(re *pattern, s string) value.Value {
	var found offsets
	switch re.sequence.find(s, 0, &found) {
	case matched:
		group := found[2*min(re.sequence.groups, 1):]
		return text(s[group[0]:group[1]])
	case unmatched:
		return value.Null
	}

	for m := range re.matches(s, true) {
		if group := m[2*min(re.groups, 1):]; group[0] >= 0 {
			return text(s[group[0]:group[1]])
		}
		break
	}
	return value.Null
}

// matchGroups returns the groups of the first match, or the whole match if re has no groups.
func matchGroups(re *pattern, s string) []value.Value {
	for m := range re.matches(s, true) {
		return re.groupsOf(m, s)
	}
	return nil
}

func regexpReplace(re *pattern, a operands) value.Value {
	if strings.Contains(a[3].S, "g") {
		return re.replace(a[0].S, a[2].S, 0, 0)
	}
	return re.replace(a[0].S, a[2].S, 0, 1)
}
