// Package charset defines character encodings and line endings for the file connectors, and converts text to UTF-8.
// Invariant: an encoding is detected only from a byte order mark, never guessed from the content.
package charset

import (
	"bytes"
	"fmt"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/japanese"
	"golang.org/x/text/transform"
)

// An Encoding is a character encoding. A file's byte order mark overrides it, except that [Bytes] ignores a UTF-16
// mark. [Named] returns the encodings that have no constant.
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

func (e Encoding) String() string {
	if e.Valid() {
		return nameOf(e)
	}
	return fmt.Sprintf("Encoding(%d)", uint8(e))
}

// Valid reports whether e is one of the encodings of this package.
func (e Encoding) Valid() bool { return int(e) < len(codecs) }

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

// AppendUTF8 converts text from e to UTF-8 and appends it to dst. An invalid character becomes U+FFFD.
// Auto and Bytes append text unchanged.
func (e Encoding) AppendUTF8(dst, text []byte) []byte {
	if !e.Valid() || codecs[e] == nil {
		return append(dst, text...)
	}
	dst, _, _ = transform.Append(codecs[e].NewDecoder(), dst, text) // decoders replace invalid text, and do not fail
	return dst
}

// Decode is like [Encoding.AppendUTF8], but an invalid character becomes the byte 0xff, so that it is invalid in UTF-8
// too. The second result is false if there is such a character.
//
// Not for users.
func (e Encoding) Decode(dst, text []byte) (_ []byte, valid bool) {
	start := len(dst)
	dst = e.AppendUTF8(dst, text)
	decoded := dst[start:]
	replacement := []byte("\ufffd")
	if !e.Valid() || codecs[e] == nil || !bytes.Contains(decoded, replacement) {
		return dst, true
	}

	// UTF-16 and GB18030 can also encode U+FFFD itself.
	if original, err := codecs[e].NewEncoder().Bytes(decoded); err == nil && bytes.Equal(original, text) {
		return dst, true
	}
	return append(dst[:start], bytes.ReplaceAll(decoded, replacement, []byte{0xff})...), false
}

// ReusesASCII reports whether a code unit of a longer character can equal an ASCII character, as the second byte of 表
// in Shift_JIS equals a backslash. Only line endings can be found in such text before it is converted.
//
// Not for users.
func (e Encoding) ReusesASCII() bool {
	if e <= UTF16BE || !e.Valid() {
		return false
	}
	_, isSingleByte := codecs[e].(*charmap.Charmap)
	return !isSingleByte && codecs[e] != japanese.EUCJP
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
