package oneline_test

import (
	"testing"

	"github.com/millrace/millrace/internal/util/oneline"
)

func TestOf(t *testing.T) {
	for in, want := range map[string]string{
		"":                       "",
		"tea\tfür zwei":          "tea\tfür zwei",
		"tea\nlevel=ERROR\r\n":   `tea\nlevel=ERROR\r\n`,
		"\x1b[2Ktea\u0085\u2028": `\x1b[2Ktea\u0085\u2028`,
	} {
		if got := oneline.Escape(in); got != want {
			t.Errorf("%q became %q, want %q", in, got, want)
		}
	}
}
