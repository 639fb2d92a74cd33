package engine

import (
	"maps"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/millrace/millrace/model"
)

func TestRowCountsAgreeWithAMap(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var counts RowCounts
	want := map[string]RowCount{}
	for i := range 20_000 {
		record, c := strconv.Itoa(r.IntN(1+i%3000/10)), RowCount{N: r.Int64N(3) - 1, At: model.Timestamp(i)}
		if r.IntN(2) == 0 {
			c.N = -want[record].N
		}
		if counts.Add([]byte(record), c); c.N != 0 {
			want[record] = RowCount{want[record].N + c.N, c.At}
		}
		if want[record].N == 0 {
			delete(want, record)
		}
		if i%100 != 0 {
			continue
		}
		got := map[string]RowCount{}
		for record, c := range counts.All() {
			got[string(record)] = c
		}
		if !maps.Equal(got, want) || counts.Len() != len(want) || counts.Bytes() > 128*300 {
			t.Fatalf("after %d changes, %d records in %d bytes:\n got %v\nwant %v", i, counts.Len(), counts.Bytes(), got, want)
		}
	}
}

func TestATapCountsInsertsThatItHasNotIndexed(t *testing.T) {
	const rows = 3 * minUnindexedLen
	var counts RowCounts
	var batch rowBatch
	var hasher RecordHasher
	want := map[string]int64{}
	observe := func(row int, n int64) {
		record := strconv.AppendInt(nil, int64(row), 10)
		batch.add(&counts, record, hasher.hashBytes(record), RowCount{N: n})
		want[string(record)] += n
	}
	check := func(wantLen int) {
		t.Helper()
		batch.applyTo(&counts)
		got := map[string]int64{}
		for record, c := range counts.All() {
			got[string(record)] += c.N
		}
		maps.DeleteFunc(want, func(_ string, n int64) bool { return n == 0 })
		if !maps.Equal(got, want) || counts.Len() != wantLen {
			t.Fatalf("got %d distinct records of %d, want %d of %d, with the same counts", len(got), counts.Len(), len(want), wantLen)
		}
	}

	for row := range rows {
		observe(row, 1)
	}
	observe(0, 1)
	observe(rows-1, 1)
	check(rows + 2)

	for row := range rows {
		observe(row, -1)
	}
	check(2)
}
