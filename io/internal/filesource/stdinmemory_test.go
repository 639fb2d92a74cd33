package filesource

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/io/internal/readahead"
	"github.com/millrace/millrace/model"
)

const longLineBytes, longLines = 1 << 20, 48

// redirectLongLines replaces standard input with a file. The result returns the number of bytes that have been read.
func redirectLongLines(t *testing.T) (consumed func() int64) {
	path := filepath.Join(t.TempDir(), "input")
	line := strings.Repeat("x", longLineBytes-1) + "\n"
	if err := os.WriteFile(path, []byte(strings.Repeat(line, longLines)), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	original := os.Stdin
	os.Stdin = f
	t.Cleanup(func() {
		os.Stdin = original
		f.Close()
	})
	return func() int64 {
		offset, _ := f.Seek(0, io.SeekCurrent)
		return offset
	}
}

func TestTheSampleOfStandardInputIsLimitedInBytes(t *testing.T) {
	consumed := redirectLongLines(t)
	synctest.Test(t, func(t *testing.T) { // the sample does not time out
		sample := stdinSample{of: os.Stdin}
		sample.first(1000, DefaultMaxLineBytes)
	})
	if n := consumed(); n > maxSampleBytes+longLineBytes {
		t.Errorf("the sample has %d MiB", n>>20)
	}
}

func TestFewLongLinesOfStandardInputAreDecodedAhead(t *testing.T) {
	consumed := redirectLongLines(t)
	src := New(&Files{Name: "test", Pattern: "-"}, func(_ context.Context, in *Input) (Decoder[int], error) {
		return func(_ int, emit func(*int, model.Timestamp)) error {
			line, err := in.NextLine()
			if err == nil {
				emit(new(len(line)), model.NoTimestamp)
			}
			return err
		}, nil
	})
	synctest.Test(t, func(t *testing.T) {
		r, err := openStdinReader(t.Context(), src, stdinSplit())
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()

		for read := range longLines {
			synctest.Wait()
			if ahead := consumed() - int64(read)*longLineBytes; ahead > readahead.MaxBytes+4*longLineBytes {
				t.Fatalf("%d MiB are read ahead", ahead>>20)
			}
			emitted := 0
			if _, err := r.Read(t.Context(), 1, func(*int, model.Timestamp) { emitted++ }); err != nil || emitted != 1 {
				t.Fatalf("line %d is missing: %v", read+1, err)
			}
		}
	})
}
