// Package charset defines character encodings and line endings for the file connectors, and converts text to UTF-8.
// Invariant: an encoding is detected only from a byte order mark, never guessed from the content.
package charset

import (
	"bytes"
	"fmt"
	"unicode/utf16"
	"unicode/utf8"
)

// An Encoding is a character encoding. A file's byte order mark overrides it, except that [Bytes] ignores a UTF-16
// mark.
type Encoding uint8

const (
	// Auto is UTF-8, or UTF-16 if the file begins with its byte order mark.
	Auto Encoding = iota
	// Bytes disables conversion and validation.
	Bytes
	// Latin1 is ISO 8859-1.
	Latin1
	// Windows1252 is the default of Windows and Excel in Western Europe and America. It extends Latin1 with
	// characters such as € and curly quotes.
	Windows1252
	// UTF16LE is UTF-16 with the low byte first, which Windows calls Unicode.
	UTF16LE
	// UTF16BE is UTF-16 with the high byte first.
	UTF16BE
)

var encodingNames = [...]string{"auto", "bytes", "Latin-1", "Windows-1252", "UTF-16LE", "UTF-16BE"}

func (e Encoding) String() string {
	if e.Valid() {
		return encodingNames[e]
	}
	return fmt.Sprintf("Encoding(%d)", uint8(e))
}

// Valid reports whether e is one of the encodings of this package.
func (e Encoding) Valid() bool { return int(e) < len(encodingNames) }

// OfHead returns the encoding indicated by the byte order mark in a file's first bytes, and the length of that mark.
// The length is 0 if the file has no mark. UTF-8 is reported as Auto. The first three bytes are enough.
func OfHead(head []byte) (e Encoding, bomLength int) {
	switch {
	case bytes.HasPrefix(head, []byte("\ufeff")):
		return Auto, 3
	case bytes.HasPrefix(head, []byte{0xff, 0xfe}):
		return UTF16LE, 2
	case bytes.HasPrefix(head, []byte{0xfe, 0xff}):
		return UTF16BE, 2
	}
	return Auto, 0
}

// windows1252 maps the bytes 0x80 to 0x9f. All other bytes are as in Latin-1.
var windows1252 = []rune("€\u0081‚ƒ„…†‡ˆ‰Š‹Œ\u008dŽ\u008f\u0090‘’“”•–—˜™š›œ\u009džŸ")

// AppendUTF8 converts text from e to UTF-8 and appends it to dst. An incomplete UTF-16 character becomes U+FFFD.
// Auto and Bytes append text unchanged.
func (e Encoding) AppendUTF8(dst, text []byte) []byte {
	switch e {
	case Latin1, Windows1252:
		for _, c := range text {
			r := rune(c)
			if e == Windows1252 && c >= 0x80 && c <= 0x9f {
				r = windows1252[c-0x80]
			}
			dst = utf8.AppendRune(dst, r)
		}
		return dst
	case UTF16LE:
		return appendUTF16(dst, text, 0)
	case UTF16BE:
		return appendUTF16(dst, text, 1)
	}
	return append(dst, text...)
}

// appendUTF16 converts UTF-16 text; low is the index of the low byte in each code unit.
func appendUTF16(dst, text []byte, low int) []byte {
	unit := func(b []byte) rune { return rune(b[low]) | rune(b[1-low])<<8 }
	for ; len(text) >= 2; text = text[2:] {
		r := unit(text)
		if utf16.IsSurrogate(r) && len(text) >= 4 {
			if r = utf16.DecodeRune(r, unit(text[2:])); r != utf8.RuneError {
				text = text[2:]
			}
		}
		dst = utf8.AppendRune(dst, r)
	}
	if len(text) > 0 {
		dst = utf8.AppendRune(dst, utf8.RuneError)
	}
	return dst
}

// A LineEnd specifies a file's line ending.
type LineEnd uint8

const (
	// AutoEnd means LF, unless the connector documents that it detects CR.
	AutoEnd LineEnd = iota
	// LF is "\n" or "\r\n". A "\r" by itself is part of its line.
	LF
	// CR is "\r", the line ending of classic Mac OS and of some instruments. With CR, "\n" and "\r\n" also end a line.
	CR
)

func (l LineEnd) String() string {
	if l.Valid() {
		return [...]string{"auto", "LF", "CR"}[l]
	}
	return fmt.Sprintf("LineEnd(%d)", uint8(l))
}

// Valid reports whether l is one of the line ends of this package.
func (l LineEnd) Valid() bool { return l <= CR }
