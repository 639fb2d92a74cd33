package charset

import (
	"fmt"
	"slices"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/ianaindex"
	"golang.org/x/text/encoding/japanese"
	"golang.org/x/text/encoding/korean"
	"golang.org/x/text/encoding/simplifiedchinese"
	"golang.org/x/text/encoding/traditionalchinese"
	"golang.org/x/text/encoding/unicode"
)

// constantNames has the names of the constants. Checkpoints store them.
var constantNames = []string{"auto", "bytes", "Latin-1", "Windows-1252", "UTF-16LE", "UTF-16BE"}

// codecs has the codec of each Encoding, or nil if it converts nothing. The indexes after the constants may differ
// between releases, so checkpoints store names.
var codecs = listCodecs()

func listCodecs() []encoding.Encoding {
	list := []encoding.Encoding{
		Latin1:      charmap.ISO8859_1,
		Windows1252: charmap.Windows1252,
		UTF16LE:     unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM),
		UTF16BE:     unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM),
	}
	for _, codec := range slices.Concat(charmap.All, japanese.All, korean.All, simplifiedchinese.All, traditionalchinese.All) {
		if hasIndependentLines(codec) && !slices.Contains(list, codec) {
			list = append(list, codec)
		}
	}
	return list
}

// hasIndependentLines reports whether the byte "\n" always ends a line, and resets any state. Readers rely on that to
// split a file and to resume in it. EBCDIC has other line endings, and HZ can escape them.
func hasIndependentLines(codec encoding.Encoding) bool {
	if table, ok := codec.(*charmap.Charmap); ok {
		return table.DecodeByte('\n') == '\n'
	}
	return codec != simplifiedchinese.HZGB2312
}

// Named returns the encoding with the given IANA name or WHATWG label, in any case, such as "ISO-8859-2", "Shift_JIS",
// "windows-1250" or "KOI8-R". It also accepts the result of [Encoding.String]. "UTF-8", "US-ASCII" and "UTF-16" are
// [Auto], so UTF-16 without a byte order mark needs "UTF-16LE" or "UTF-16BE".
//
// The encodings are those of golang.org/x/text, except EBCDIC, HZ-GB-2312 and UTF-32.
func Named(name string) (Encoding, error) {
	isName := func(other string) bool { return strings.EqualFold(name, other) }
	if i := slices.IndexFunc(constantNames, isName); i >= 0 {
		return Encoding(i), nil
	}

	// IANA comes first, because browsers read some encodings as others, such as ISO-8859-9 as windows-1254.
	codec, ianaErr := ianaindex.IANA.Encoding(name)
	if codec == nil {
		codec, _ = htmlindex.Get(name)
	}
	if codec == nil && ianaErr != nil {
		return Auto, fmt.Errorf("unknown encoding %q; use an IANA name, such as UTF-8, windows-1252, ISO-8859-2 or Shift_JIS", name)
	}
	if codec != nil {
		if i := slices.Index(codecs, codec); i >= 0 {
			return Encoding(i), nil
		}
		if canonical, _ := ianaindex.MIME.Name(codec); slices.Contains([]string{"UTF-8", "US-ASCII", "UTF-16"}, canonical) {
			return Auto, nil
		}
	}
	return Auto, fmt.Errorf("encoding %q is not supported; convert the files to UTF-8, for example with iconv", name)
}

// nameOf returns the name of a valid encoding.
func nameOf(e Encoding) string {
	if int(e) < len(constantNames) {
		return constantNames[e]
	}
	name, err := ianaindex.MIME.Name(codecs[e])
	if err != nil {
		name, _ = htmlindex.Name(codecs[e]) // one of the two indexes has each codec
	}
	return name
}
