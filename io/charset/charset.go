// Package charset names the ways in which files store text: their encodings and their line ends.
// It has the names, and converts; the connectors of files do the reading. Its invariant: only a
// byte order mark tells an encoding. Nothing is guessed from the text.
package charset

import (
	"bytes"
	"fmt"
	"unicode/utf16"
	"unicode/utf8"
)

// An Encoding is a way of storing characters as bytes. If a file begins with a byte order mark,
// the mark counts, whatever the Encoding says. Only [Bytes] ignores a mark of UTF-16.
type Encoding uint8

const (
	// Auto is UTF-8, or UTF-16 if the file begins with its byte order mark.
	Auto Encoding = iota
	// Bytes converts nothing and checks nothing.
	Bytes
	// Latin1 is ISO 8859-1.
	Latin1
	// Windows1252 is what Windows and Excel write in Western Europe and America. It is Latin1
	// with some more characters, such as € and curly quotes.
	Windows1252
	// UTF16LE is UTF-16 with the low byte first, which Windows calls Unicode.
	UTF16LE
	// UTF16BE is UTF-16 with the high byte first.
	UTF16BE
)

var names = [...]string{"auto", "bytes", "Latin-1", "Windows-1252", "UTF-16LE", "UTF-16BE"}

func (e Encoding) String() string {
	if e.Valid() {
		return names[e]
	}
	return fmt.Sprintf("Encoding(%d)", uint8(e))
}

// Valid reports whether e is one of the encodings of this package.
func (e Encoding) Valid() bool { return int(e) < len(names) }

// OfHead returns the encoding of a file with these first bytes, and the length of its byte order
// mark. That is 0 if it has none. UTF-8 is Auto. Three bytes are enough.
func OfHead(head []byte) (e Encoding, mark int) {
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

// windows1252 has the characters of the bytes 0x80 to 0x9f. The others are those of Latin-1.
var windows1252 = []rune("€\u0081‚ƒ„…†‡ˆ‰Š‹Œ\u008dŽ\u008f\u0090‘’“”•–—˜™š›œ\u009džŸ")

// AppendUTF8 appends text, which is stored in e, to dst as UTF-8. Half a character of UTF-16
// becomes U+FFFD. Auto and Bytes append text as it is.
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

// appendUTF16 converts text whose units have their low byte at the index low.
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

// A LineEnd says what ends the lines of a file.
type LineEnd uint8

const (
	// AutoEnd is LF, unless the connector says that it recognizes files of CR.
	AutoEnd LineEnd = iota
	// LF is "\n" or "\r\n". A "\r" by itself is part of its line.
	LF
	// CR is "\r", as old Macs and some instruments write it. "\n" and "\r\n" end a line, too.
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
