package textio_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/io/textio"
)

func TestLeadingNULsAreSkippedHoweverTheFileIsSplit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	rapid.Check(t, func(rt *rapid.T) {
		hole, text := rapid.IntRange(4, 300).Draw(rt, "NULs"), "first\n"+content().Draw(rt, "text")
		format := rapid.SampledFrom([]compression.Format{compression.None, compression.None, compression.Gzip, compression.Zstd}).Draw(rt, "format")
		if err := os.WriteFile(path, []byte(compressPieces(format, strings.Repeat("\x00", hole)+text)), 0o666); err != nil {
			rt.Fatal(err)
		}
		want := linesOf(path, text)
		for i := range want {
			want[i].Offset += int64(hole)
		}
		if diff := cmp.Diff(want, readtest.ReadWithRestarts(rt, textio.LineSource(path, textio.Options{MinSplitBytes: 1}))); diff != "" {
			rt.Error(diff)
		}
	})
}

func TestLeadingNULsDoNotCountTowardTheLineLimit(t *testing.T) {
	for _, format := range []compression.Format{compression.None, compression.Gzip} {
		path := dir(t, map[string]string{"f": compressPieces(format, strings.Repeat("\x00", 1<<20)+"a\nb\n")}) + "/f"
		if diff := cmp.Diff([]string{"a", "b"}, readtest.ReadAll(t, textio.Source(path, textio.Options{MaxLineBytes: 10}), 1)); diff != "" {
			t.Errorf("%v: %s", format, diff)
		}
	}
}
