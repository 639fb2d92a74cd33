package csvio

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

type note struct {
	N    int    `csv:"n"`
	Text string `csv:"text"`
}

// setChunkSizes changes package variables, so its callers must not be parallel tests.
func setChunkSizes(t *testing.T) func(chunk, sequential int64) {
	chunk, sequential, cores := filesource.ChunkBytes, filesource.SequentialBytes, runtime.GOMAXPROCS(3)
	t.Cleanup(func() {
		filesource.ChunkBytes, filesource.SequentialBytes = chunk, sequential
		runtime.GOMAXPROCS(cores)
	})
	return func(chunk, sequential int64) { filesource.ChunkBytes, filesource.SequentialBytes = chunk, sequential }
}

// readTranscript returns the elements of src, the position after each read of the given size, and the final error.
func readTranscript[T any](t *testing.T, src source.Source[T], size int, format func(*T) string) (lines []string) {
	splits, err := src.Splits(t.Context(), 4)
	if err != nil || len(splits) != 1 {
		t.Fatalf("got %d splits and %v", len(splits), err)
	}
	r, err := src.Open(t.Context(), splits[0])
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	for {
		status, err := r.Read(t.Context(), size, func(v *T, _ model.Timestamp) { lines = append(lines, format(v)) })
		if err != nil {
			return append(lines, err.Error())
		}
		if lines = append(lines, string(r.Position().Position)); status.Done {
			return lines
		}
	}
}

func TestParallelParsingMatchesSequentialParsing(t *testing.T) {
	setSizes, path := setChunkSizes(t), filepath.Join(t.TempDir(), "notes.csv")
	valid := []string{"1,a\n", "22,é€\r\n", "\n", "3,\"two\nlines\"\n", "4,\"looks like rows:\n5,x\n6,\"\"y\"\"\n\"\n", "7,\"\n8,\"\n", "9," + strings.Repeat("long", 30) + "\n"}
	invalid := []string{"x,a\n", "1,\"open\n", "1,a\"b\n", "1,\xff\n", "1,2,3\n"}
	rapid.Check(t, func(rt *rapid.T) {
		records := rapid.SliceOfN(rapid.SampledFrom(valid), 20, 120).Draw(rt, "records")
		for range rapid.IntRange(0, 3).Draw(rt, "errors") {
			records[rapid.IntRange(0, len(records)-1).Draw(rt, "at")] = rapid.SampledFrom(invalid).Draw(rt, "invalid")
		}
		content := "n,text\n" + strings.Join(records, "") + rapid.SampledFrom([]string{"", "10,unterminated"}).Draw(rt, "end")
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			rt.Fatal(err)
		}
		size, opts := rapid.IntRange(1, 40).Draw(rt, "size"), Options[note]{MaxRecordBytes: rapid.SampledFrom([]int{0, 100}).Draw(rt, "limit")}
		read := func() []string {
			return append(readTranscript(t, Source(path, opts), size, func(n *note) string { return fmt.Sprint(*n) }),
				readTranscript(t, sourceWithBadRows(path, opts), size, func(o *outcome[note]) string { return fmt.Sprintf("%v %+v", o.Row, o.Bad) })...)
		}
		setSizes(1<<20, 1<<20)
		want := read()
		setSizes(rapid.Int64Range(1, 200).Draw(rt, "chunk"), 10)
		if diff := cmp.Diff(want, read()); diff != "" {
			rt.Fatalf("(-sequential +parallel):\n%s", diff)
		}
	})
}

func TestLargeFileIsParsedAheadByOtherDecoders(t *testing.T) {
	setChunkSizes(t)(100, 10)
	path := filepath.Join(t.TempDir(), "notes.csv")
	if err := os.WriteFile(path, []byte("n,text\n"+strings.Repeat("1,a\n", 1000)), 0o600); err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	rows := map[*filesource.Input]int{}
	var reader *filesource.Input
	src := filesource.NewParallel(readPlanOf(path, &Options[note]{}).files, true, func(_ context.Context, in *filesource.Input) (filesource.Decoder[int], error) {
		if reader == nil {
			reader = in
		}
		return func(most int, emit func(*int, model.Timestamp)) error {
			for i := range most {
				if _, err := in.NextLine(); err != nil {
					return err
				}
				mu.Lock()
				rows[in]++
				mu.Unlock()
				emit(&i, model.NoTimestamp)
			}
			return nil
		}, nil
	})
	readTranscript(t, src, 5, func(*int) string { return "" })
	if len(rows) != 7 || rows[reader] > 10 {
		t.Errorf("%d decoders were used, and the reader's own decoded %d rows; want 7, and at most 10", len(rows), rows[reader])
	}
}
