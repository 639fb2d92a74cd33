package textio_test

import (
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
)

const defaultLimit, hugeLine = 16 << 20, 200_000_000

// oneLine creates a file with a single line. The size must be a whole number of megabytes.
func oneLine(t testing.TB, format compression.Format, size int) (path string) {
	t.Helper()
	const piece = 1_000_000
	content := strings.Repeat(compressPieces(format, strings.Repeat("x", piece)), size/piece) + compressPieces(format, "\n")
	return filepath.Join(dir(t, map[string]string{"line": content}), "line")
}

// allocatedBy returns the total number of bytes that f allocates. This bounds f's memory use, regardless of when the
// garbage collector runs.
func allocatedBy(f func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

func TestLineOverTheLimitIsRejectedBeforeItsEnd(t *testing.T) {
	path := filepath.Join(dir(t, map[string]string{"line": strings.Repeat("x", 1<<20)}), "line")
	// The line continues in a sparse region, which takes no disk space.
	if err := os.Truncate(path, hugeLine); err != nil {
		t.Fatal(err)
	}
	src := textio.Source(path, textio.Options{})
	splits, err := src.Splits(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	r, err := src.Open(t.Context(), splits[0])
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	allocated := allocatedBy(func() {
		_, err = r.Read(t.Context(), 1, func(*string, model.Timestamp) { t.Error("a line was read") })
	})
	wantError(t, filepath.Dir(path), err, "textio: line: the line at byte 0: longer than the limit of 16777216 bytes; raise MaxLineBytes if this is expected")
	if read := r.Progress().Done; read > defaultLimit+1<<20 {
		t.Errorf("%d bytes were read", read)
	}
	// The buffer doubles until it reaches the limit, so its allocations total twice the limit.
	if allocated > 2*defaultLimit+1<<20 {
		t.Errorf("%d bytes were allocated", allocated)
	}
}

func TestALongLineOfAPlainFileIsNotCopied(t *testing.T) {
	const size = 20_000_000
	src := textio.Source(oneLine(t, compression.None, size), textio.Options{MaxLineBytes: 1 << 30})
	var got []string
	allocated := allocatedBy(func() { got = readtest.ReadAll(t, src, 1) })
	if len(got) != 1 || len(got[0]) != size {
		t.Fatalf("read %d lines, want one complete line", len(got))
	}
	if allocated > size+4<<20 {
		t.Errorf("%d bytes were allocated for a line of %d", allocated, size)
	}
}

// A long line aliases the reader's buffer, so the reader must not reuse that buffer.
func TestLongLinesStayAsTheyWereRead(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs a large file")
	long := func(s string) string { return strings.Repeat(s, defaultLimit/len(s)+1000) }
	pieces := []string{"first\n", long("abc"), "\r\n", strings.Repeat(strings.Repeat("short", 200)+"\n", 1000), long("defg"), "\n", long("hijkl")}
	for _, format := range []compression.Format{compression.None, compression.Zstd} {
		path := filepath.Join(dir(t, map[string]string{"lines": compressPieces(format, pieces...)}), "lines")
		want := linesOf(path, strings.Join(pieces, ""))
		for _, splits := range []int{1, 4} {
			got := readtest.ReadAll(t, textio.LineSource(path, textio.Options{MaxLineBytes: 1 << 30}), splits)
			if !slices.Equal(got, want) {
				t.Errorf("%v, in %d splits: the %d lines read differ from the %d in the file", format, splits, len(got), len(want))
			}
		}
	}
}
