package columnar

import (
	"bytes"
	"strings"
	"testing"
)

func TestShortenedTextsKeepTheirOrder(t *testing.T) {
	var texts []string
	for _, zeros := range []int{0, 1, 2, 126, 127, 128, 254, 255} {
		for _, rest := range []string{"", "\x00", "/", "1", "10", "100a", "\xff"} {
			texts = append(texts, strings.Repeat("0", zeros)+rest)
		}
	}
	for _, a := range texts {
		for _, b := range texts {
			if bytes.Compare(appendShortened(nil, a), appendShortened(nil, b)) != strings.Compare(a, b) {
				t.Fatalf("the order of %q and %q has changed", a, b)
			}
		}
	}
}
