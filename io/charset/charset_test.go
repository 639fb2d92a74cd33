package charset_test

import (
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
		{charset.Windows1252, "\x7f\x80 \x93K\xf6ln\x94 \x81\x9f\xa0", "\x7f€ “Köln” \u0081Ÿ\u00a0"},
		{charset.UTF16LE, "a\x00\xac\x20\x3d\xd8\x00\xde", "a€😀"},
		{charset.UTF16BE, "\x00a\x20\xac\xd8\x3d\xde\x00", "a€😀"},
		{charset.UTF16LE, "\x3d\xd8a\x00\x00\xdeb", "\ufffda\ufffd\ufffd"}, // halves
	} {
		if got := string(c.encoding.AppendUTF8([]byte(">"), []byte(c.text))); got != ">"+c.want {
			t.Errorf("%q in %v: %q", c.text, c.encoding, got)
		}
	}
}
