package expr

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/sql/value"
)

// A likePattern has the parts of a pattern of LIKE that its percent signs separate. Each part matches a fixed number of
// characters, so its first occurrence is always the best one, and matching needs no backtracking.
type likePattern []likePart

// A likePart has at least one piece. Only the last one may lack a literal.
type likePart []likePiece

// A likePiece is a run of underscores, and the literal text that follows it.
type likePiece struct {
	underscores int
	literal     string
}

// compileLike returns the function that matches a pattern of LIKE.
func compileLike(pattern, escape value.Value) func(string) bool {
	if escape.Null {
		escape.S = `\`
	} else if runes(escape.S) > 1 {
		value.Fail("ESCAPE needs one character, not %q", escape.S)
	}

	parts := likePattern{{{}}}
	var literal strings.Builder // of the last piece
	isEscaped := false
	for _, r := range pattern.S {
		part := &parts[len(parts)-1]
		piece := &(*part)[len(*part)-1]
		switch {
		case !isEscaped && string(r) == escape.S:
			isEscaped = true
		case !isEscaped && r == '%':
			parts = append(parts, likePart{{}})
			literal.Reset()
		case !isEscaped && r == '_' && piece.literal == "":
			piece.underscores++
		case !isEscaped && r == '_':
			*part = append(*part, likePiece{underscores: 1})
			literal.Reset()
		default:
			literal.WriteRune(r)
			piece.literal = literal.String()
			isEscaped = false
		}
	}
	if isEscaped {
		value.Fail("the pattern %q ends with the escape character; write that character twice", pattern.S)
	}
	return parts.matches
}

func (p likePattern) matches(s string) bool {
	s, ok := p[0].cutPrefix(s)
	if len(p) == 1 || !ok {
		return ok && s == ""
	}
	s, ok = p[len(p)-1].cutSuffix(s)
	for i := 1; i < len(p)-1 && ok; i++ {
		s, ok = p[i].cutThroughFirst(s)
	}
	return ok
}

// cutPrefix returns the rest of a text that starts with the part.
func (p likePart) cutPrefix(s string) (rest string, ok bool) {
	for _, piece := range p {
		s, ok = skipCharacters(s, piece.underscores)
		if !ok || !strings.HasPrefix(s, piece.literal) {
			return "", false
		}
		s = s[len(piece.literal):]
	}
	return s, true
}

// cutSuffix returns the rest of a text that ends with the part.
func (p likePart) cutSuffix(s string) (rest string, ok bool) {
	for _, piece := range slices.Backward(p) {
		s, ok = strings.CutSuffix(s, piece.literal)
		for n := 0; n < piece.underscores && ok; n++ {
			_, size := utf8.DecodeLastRuneInString(s)
			s = s[:len(s)-size]
			ok = size > 0
		}
		if !ok {
			return "", false
		}
	}
	return s, true
}

// cutThroughFirst returns the text after the first occurrence of the part.
func (p likePart) cutThroughFirst(s string) (rest string, ok bool) {
	s, ok = skipCharacters(s, p[0].underscores)
	for ok {
		i := strings.Index(s, p[0].literal)
		if i < 0 {
			break
		}
		if rest, isMatch := p[1:].cutPrefix(s[i+len(p[0].literal):]); isMatch {
			return rest, true
		}
		s, ok = skipCharacters(s[i:], 1)
	}
	return "", false
}

// skipCharacters returns a text without its first n characters, unless it has fewer.
func skipCharacters(s string, n int) (rest string, ok bool) {
	for range n {
		if s == "" {
			return "", false
		}
		_, size := utf8.DecodeRuneInString(s)
		s = s[size:]
	}
	return s, true
}
