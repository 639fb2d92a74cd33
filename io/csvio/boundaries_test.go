package csvio

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// readInSplits returns the records of a file in its order, and the number of splits. If the hint exceeds 1, each reader
// is also asked to split after each record.
func readInSplits(t *testing.T, content string, opts Options[struct{}], hint int, path string) (all []string, count int, err error) {
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	opts.MinSplitBytes = 1
	input := Records(path, opts, nil)
	src := filesource.New(input.Files, func(ctx context.Context, in *filesource.Input) (filesource.Decoder[string], error) {
		r, err := input.Open(ctx, in)
		return func(_ int, emit func(*string, model.Timestamp)) error {
			cells, err := r.Next()
			if err == nil {
				record := fmt.Sprintf("%q", cells)
				emit(&record, model.NoTimestamp)
			}
			return err
		}, err
	})

	splits, err := src.Splits(t.Context(), hint)
	for ; err == nil && count < len(splits); count++ {
		r, openErr := src.Open(t.Context(), splits[count])
		if openErr != nil {
			return nil, 0, openErr
		}
		var status source.Status
		for err == nil && !status.Done {
			status, err = r.Read(t.Context(), 1, func(record *string, _ model.Timestamp) { all = append(all, *record) })
			if hint == 1 {
				continue
			}
			if residual, ok, _ := r.(source.Splitter).TrySplit(0.5); ok {
				splits = slices.Insert(splits, count+1, residual)
			}
		}
		r.Close()
	}
	return all, count, err
}

// randomRecords returns mostly valid records, whose quoted cells resemble records.
func randomRecords(random *rand.Rand, opts Options[struct{}]) string {
	pieces := []string{"a", "a", ",", "\n", "\n", "\r\n", `"`, " ", "#", "1,b\n"}
	var b strings.Builder
	for range 30 {
		cell := ""
		for range random.IntN(8) {
			cell += pieces[random.IntN(len(pieces))]
		}
		switch {
		case opts.LazyQuotes && random.IntN(3) == 0, random.IntN(100) == 0:
		case random.IntN(3) == 0:
			cell = "plain"
		case opts.TrimSpace:
			cell = ` "` + strings.ReplaceAll(cell, `"`, `""`) + `" `
		default:
			cell = `"` + strings.ReplaceAll(cell, `"`, `""`) + `"`
		}
		b.WriteString(cell + []string{",", "\n"}[random.IntN(2)])
	}
	return b.String()
}

func TestSplitsHaveTheRecordsAndTheFirstErrorOfASequentialRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a.csv")
	cases := thorough.Size(100, 600)
	divided := 0
	for seed := range uint64(cases) {
		random := rand.New(rand.NewPCG(seed, 1))
		opts := Options[struct{}]{
			AllowShortRows: true, AllowLongRows: true,
			LazyQuotes: random.IntN(2) == 0, TrimSpace: random.IntN(2) == 0, SkipLines: 9 * random.IntN(2),
			Comment:        []rune{0, 0, '#'}[random.IntN(3)],
			MaxRecordBytes: []int{0, 0, 60}[random.IntN(3)],
			Encoding:       []charset.Encoding{charset.Auto, charset.Windows1252}[random.IntN(2)],
		}
		content := strings.Repeat("\"title\n", opts.SkipLines) + "a,\"b\nc\"\n" + randomRecords(random, opts)

		want, _, wantErr := readInSplits(t, content, opts, 1, path)
		got, splits, err := readInSplits(t, content, opts, 2+random.IntN(12), path)
		if !slices.Equal(got, want) || fmt.Sprint(err) != fmt.Sprint(wantErr) {
			t.Fatalf("seed %d: %q\n got %v, %v\nwant %v, %v", seed, content, got, err, want, wantErr)
		}
		if splits > 1 && err == nil {
			divided++
		}
	}
	if divided < cases/2 {
		t.Errorf("only %d of %d files were valid and split", divided, cases)
	}
}

func TestOrdinaryFilesAreSplit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a.csv")
	for _, record := range []string{"1,a\n", "1,\"\"\n", "\"1\",\"a\"\r\n", "1,\"a\n2,b\n3,c\"\n", "1,\"a\n\"\n", "1,\"a\rb\"\r"} {
		for _, lazy := range []bool{false, true} {
			got, splits, err := readInSplits(t, strings.Repeat(record, 101), Options[struct{}]{LazyQuotes: lazy, MaxRecordBytes: 50}, 4, path)
			if len(got) != 100 || splits < 4 || err != nil {
				t.Errorf("%q, lazy %v: got %d records in %d splits, and error %v", record, lazy, len(got), splits, err)
			}
		}
	}
}
