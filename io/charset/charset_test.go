package charset_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/io/charset"
)

func TestTextBecomesUTF8(t *testing.T) {
	for _, c := range []struct {
		encoding   charset.Encoding
		text, want string
	}{
		{charset.Auto, "é\xff", "é\xff"},
		{charset.Bytes, "é\xff", "é\xff"},
		{charset.Latin1, "K\xf6ln \x80\xff", "Köln \u0080ÿ"},
		{charset.Windows1252, "\x7f\x80 \x93K\xf6ln\x94 \x9f\xa0", "\x7f€ “Köln” Ÿ\u00a0"},
		{charset.UTF16LE, "a\x00\xac\x20\x3d\xd8\x00\xde", "a€😀"},
		{charset.UTF16BE, "\x00a\x20\xac\xd8\x3d\xde\x00", "a€😀"},
		{charset.UTF16LE, "\x3d\xd8a\x00\x00\xdeb", "\ufffda\ufffd\ufffd"}, // halves
	} {
		if got := string(c.encoding.AppendUTF8([]byte(">"), []byte(c.text))); got != ">"+c.want {
			t.Errorf("%q in %v: %q", c.text, c.encoding, got)
		}
	}
}

func TestEncodingsByName(t *testing.T) {
	for _, c := range []struct {
		name, text, want string
		valid            bool
	}{
		{"iso-8859-2", "\xa3\xf3d\xbc", "Łódź", true},
		{"cp1250", "\xa3\xf3d\x9f", "Łódź", true},
		{"KOI8-R", "\xcd\xc9\xd2", "мир", true},
		{"latin1", "\x80", "\u0080", true},
		{"Shift_JIS", "\x95\\", "表", true},
		{"ISO-2022-JP", "\x1b$BI=\x1b(B", "表", true},
		{"utf-8", "é\ufffd", "é\ufffd", true},
		{"UTF-16LE", "\xfd\xff", "\ufffd", true},
		{"GB18030", "\x84\x31\xa4\x37", "\ufffd", true},
		{"UTF-16LE", "a\x00\x3d\xd8", "a\xff", false},
		{"Shift_JIS", "a\x95", "a\xff", false},
		{"windows-1252", "a\x81", "a\xff", false},
	} {
		e, err := charset.Named(c.name)
		got, valid := e.Decode([]byte(">"), []byte(c.text))
		if err != nil || string(got) != ">"+c.want || valid != c.valid {
			t.Errorf("%q in %s: %q, %v, %v", c.text, c.name, got, valid, err)
		}
	}
	for name, want := range map[string]string{
		"": "unknown", "klingon": "unknown", "IBM037": "iconv", "HZ-GB-2312": "iconv", "UTF-32": "iconv", "ISO-2022-KR": "iconv",
	} {
		if _, err := charset.Named(name); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %s", name, err, want)
		}
	}
}

// Checkpoints store the names.
func TestEachEncodingHasItsOwnName(t *testing.T) {
	for e := charset.Auto; e.Valid(); e++ {
		if got, err := charset.Named(e.String()); got != e {
			t.Errorf("encoding %d, %v: got %d, %v", e, e, got, err)
		}
	}
	const want = "auto bytes Latin-1 Windows-1252 UTF-16LE UTF-16BE"
	if got := fmt.Sprint(charset.Auto, charset.Bytes, charset.Latin1, charset.Windows1252, charset.UTF16LE, charset.UTF16BE); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
