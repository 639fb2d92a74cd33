package program

import (
	"strings"
	"testing"
)

func TestDifferentExecutablesHaveDifferentChecksums(t *testing.T) {
	padding := strings.Repeat("\x00", 2*endBytes)
	id := func(content string) string {
		return strings.Repeat(strings.Repeat("a", 20)+"/", 3) + strings.Repeat(content, 20)
	}
	seen := map[uint32]string{}
	for name, file := range map[string]string{
		"a build ID":             id("b") + padding + "code" + padding,
		"another build ID":       id("c") + padding + "edit" + padding,
		"appended data":          id("b") + padding + "code" + padding + "1",
		"other appended data":    id("b") + padding + "code" + padding + "2",
		"a fixed ID":             "redacted" + padding + "code" + padding,
		"a fixed ID and an edit": "redacted" + padding + "edit" + padding,
		"a short file":           id("b"),
	} {
		sum, err := checksum(strings.NewReader(file), int64(len(file)))
		if err != nil || seen[sum] != "" {
			t.Errorf("%s: error %v, or the checksum of %q", name, err, seen[sum])
		}
		seen[sum] = name
	}
}
