package filetable

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/internal/filesource"
)

func TestTheHeadOfAFileWithLongRecordsIsSmall(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs large files")
	for _, c := range []struct {
		name, record       string
		maxBytes, wantRows int
	}{
		{"a long cell", "1," + strings.Repeat("x", 100_000), 100_000, dialectRows},
		{"many cells", strings.Repeat("1,", 20_000) + "1", maxHeadBytes + 1<<20, minHeadRows},
	} {
		path := filepath.Join(t.TempDir(), "a.csv")
		if err := os.WriteFile(path, []byte(strings.Repeat(c.record+"\n", dialectRows+1)), 0o600); err != nil {
			t.Fatal(err)
		}
		format := &csvFormat{pattern: path}
		found, err := filesource.Sample(t.Context(), format.files(), 0)
		if err != nil {
			t.Fatal(err)
		}
		h, err := format.readHead(t.Context(), found[0])
		if err != nil {
			t.Fatal(err)
		}

		size := 0
		for _, row := range h.rows {
			for _, cell := range row {
				size += len(cell) + 16
			}
		}
		if size > c.maxBytes || len(h.rows) < c.wantRows {
			t.Errorf("%s: the head has %d rows and %d bytes", c.name, len(h.rows), size)
		}
	}
}

func TestAnAbbreviatedCellIsJudgedLikeTheCell(t *testing.T) {
	long := strings.Repeat("x", 1000)
	digits := strings.Repeat("1", 1000)
	seen := map[string]bool{}
	for _, cell := range []string{long, long + "y", long + "@example.com", long + "://", digits, digits + "x", digits + ":", "short"} {
		short := abbreviate(cell)
		if kindForHeader(short) != kindForHeader(cell) || isAddress(short) != isAddress(cell) || seen[short] {
			t.Errorf("%q is not judged like %q", short, cell)
		}
		seen[short] = true
	}
}
