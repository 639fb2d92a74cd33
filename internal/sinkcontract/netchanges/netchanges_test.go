package netchanges_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/millrace/millrace/internal/sinkcontract/netchanges"
)

// Each limit is tried: one that spills every change, one that spills some, and one that spills none.
var limits = []int{0, 1000, netchanges.DefaultMemory}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestRowsWithoutKeysAreAddedUp(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	for _, limit := range limits {
		random := rand.New(rand.NewPCG(1, 0))
		b := netchanges.New(limit)
		for range 20 {
			want := map[string]int64{}
			for range random.IntN(200) {
				row := fmt.Sprint(random.IntN(30))
				count := 2*random.Int64N(2) - 1
				want[row] += count
				must(t, b.Add(nil, []byte(row), nil, count))
			}
			maps.DeleteFunc(want, func(_ string, count int64) bool { return count == 0 })

			got := map[string]int64{}
			hasInserted := false
			must(t, b.Flush(func(_, row, _ []byte, count int64) error {
				if hasInserted && count < 0 {
					t.Errorf("the deletion of %s follows an insertion", row)
				}
				hasInserted = count > 0
				got[string(row)] = count
				return nil
			}))
			if !maps.Equal(got, want) {
				t.Fatalf("with limit %d: got %v, want %v", limit, got, want)
			}
		}
	}
	if left, _ := os.ReadDir(os.TempDir()); len(left) > 0 {
		t.Errorf("temporary files remain: %v", left)
	}
}

func TestEachKeyIsWrittenOnlyIfItsRowHasChanged(t *testing.T) {
	for _, limit := range limits {
		random := rand.New(rand.NewPCG(2, 0))
		b := netchanges.New(limit)
		table := map[string]string{}
		destination := map[string]string{}
		for range 50 {
			for range random.IntN(60) {
				key := fmt.Sprint(random.IntN(10))
				if old, ok := table[key]; ok {
					must(t, b.Add([]byte(key), []byte(old), nil, -1))
					delete(table, key)
				}
				if row := random.IntN(4); row > 0 {
					table[key] = fmt.Sprint(row)
					must(t, b.Add([]byte(key), []byte(table[key]), nil, 1))
				}
			}

			must(t, b.Flush(func(key, row, _ []byte, count int64) error {
				if destination[string(key)] == table[string(key)] {
					t.Errorf("key %s is written, but has not changed", key)
				}
				delete(destination, string(key))
				if count > 0 {
					destination[string(key)] = string(row)
				}
				return nil
			}))
			if !maps.Equal(destination, table) {
				t.Fatalf("with limit %d: got %v, want %v", limit, destination, table)
			}
		}
	}
}
