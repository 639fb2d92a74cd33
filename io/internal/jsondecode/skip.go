package jsondecode

// Skip validates the JSON value that starts at b[i], and returns the index after it. If the value is invalid, it
// returns the index of the error. It accepts the same values as [encoding/json.Valid], several times faster.
func Skip(b []byte, i int) (end int, ok bool) {
	if hasByteAt(b, i, '"') { // the most common value takes one call
		if end = plainStringEnd(b, i+1); hasByteAt(b, end, '"') {
			return end + 1, true
		}
	}
	return skipValue(b, i, 0)
}

// SkipSpace returns the index of the first byte at or after b[i] that is not white space.
func SkipSpace(b []byte, i int) int {
	for i < len(b) && b[i] <= ' ' && IsSpace(b[i]) {
		i++
	}
	return i
}

func skipValue(b []byte, i, depth int) (int, bool) {
	if i >= len(b) {
		return i, false
	}
	switch c := b[i]; c {
	case '"':
		return skipString(b, i)
	case '{', '[':
		return skipComposite(b, i, depth+1)
	case 't':
		return skipLiteral(b, i, "true")
	case 'f':
		return skipLiteral(b, i, "false")
	case 'n':
		return skipLiteral(b, i, "null")
	}
	return skipNumber(b, i)
}

func skipComposite(b []byte, i, depth int) (_ int, ok bool) {
	closing := b[i] + 2 // in ASCII, the closing bracket is two after the opening one
	if depth > maxDepth {
		return i, false
	}
	if i = SkipSpace(b, i+1); hasByteAt(b, i, closing) {
		return i + 1, true
	}
	for {
		if closing == '}' {
			if !hasByteAt(b, i, '"') {
				return i, false
			}
			if i, ok = skipString(b, i); !ok {
				return i, false
			}
			if i = SkipSpace(b, i); !hasByteAt(b, i, ':') {
				return i, false
			}
			i = SkipSpace(b, i+1)
		}
		if i, ok = skipValue(b, i, depth); !ok {
			return i, false
		}
		if i = SkipSpace(b, i); hasByteAt(b, i, closing) {
			return i + 1, true
		} else if !hasByteAt(b, i, ',') {
			return i, false
		}
		i = SkipSpace(b, i+1)
	}
}

func hasByteAt(b []byte, i int, c byte) bool { return i < len(b) && b[i] == c }

// isSpecialStringByte is true for the bytes that need special handling in a JSON string: control characters, the quote and
// the backslash.
var isSpecialStringByte = func() (table [256]bool) {
	for c := range table {
		table[c] = c < ' ' || c == '"' || c == '\\'
	}
	return table
}()

// plainStringEnd returns the index of the first control character, quote or backslash at or after b[i], or len(b).
func plainStringEnd(b []byte, i int) int {
	for ; i+8 <= len(b); i += 8 {
		if ends := endsOfString(wordAt(b, i)); ends != 0 {
			return i + firstMarked(ends)
		}
	}
	for i < len(b) && !isSpecialStringByte[b[i]] {
		i++
	}
	return i
}

func skipString(b []byte, i int) (int, bool) {
	for i = plainStringEnd(b, i+1); i < len(b); i++ {
		if !isSpecialStringByte[b[i]] {
			continue
		}
		if b[i] != '\\' || i+1 == len(b) {
			return i + 1, b[i] == '"'
		}
		switch i++; b[i] {
		case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		case 'u':
			for range 4 {
				if i++; i == len(b) || b[i]-'0' > 9 && b[i]|0x20-'a' > 5 {
					return i, false
				}
			}
		default:
			return i, false
		}
	}
	return i, false
}

func skipLiteral(b []byte, i int, word string) (int, bool) {
	if end := i + len(word); end <= len(b) && string(b[i:end]) == word {
		return end, true
	}
	return i, false
}

func skipNumber(b []byte, i int) (_ int, ok bool) {
	if hasByteAt(b, i, '-') {
		i++
	}
	if hasByteAt(b, i, '0') {
		i++
	} else if i, ok = skipDigits(b, i); !ok {
		return i, false
	}
	if hasByteAt(b, i, '.') {
		if i, ok = skipDigits(b, i+1); !ok {
			return i, false
		}
	}
	if hasByteAt(b, i, 'e') || hasByteAt(b, i, 'E') {
		if i++; hasByteAt(b, i, '+') || hasByteAt(b, i, '-') {
			i++
		}
		return skipDigits(b, i)
	}
	return i, true
}

func skipDigits(b []byte, start int) (i int, ok bool) {
	for i = start; i < len(b) && b[i]-'0' <= 9; {
		i++
	}
	return i, i > start
}
