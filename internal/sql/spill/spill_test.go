package spill

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/flat"
)

// useTempDir makes dir the directory of temporary files on every system.
func useTempDir(t *testing.T, dir string) {
	t.Setenv("TMPDIR", dir)
	t.Setenv("TMP", dir)
}

// randomKey returns a key that often shares a long prefix with others, and is never a prefix of one.
func randomKey(r *rand.Rand) string {
	return fmt.Sprint(strings.Repeat("x", r.IntN(3)*90), r.IntN(1<<r.IntN(20)), ".")
}

func TestASorterReturnsTheFirstRecordsOfEachGroupInOrder(t *testing.T) {
	for seed := range uint64(24) {
		r := rand.New(rand.NewPCG(seed, 0))
		m := NewMemory([]int64{0, 1 << 10, 256 << 10}[seed%3])
		limit := []int{0, 1, 300, 0}[seed%4]
		shards := 1 + int(seed/12)*3
		s := NewSorter(m, shards, limit)
		writers := []*SortWriter{s.NewWriter(), s.NewWriter()}

		want := map[string][]string{}
		for range r.IntN(6000) {
			group := ""
			if shards > 1 {
				group = fmt.Sprint(r.IntN(9), ":")
			}
			key := randomKey(r)
			row := randomKey(r)
			writers[r.IntN(2)].Add([]byte(group+key), len(group), row)
			want[group] = append(want[group], key+row)
		}

		got := map[string][]string{}
		for shard := range shards {
			for record := range s.Sorted(shard) {
				got[record.Group()] = append(got[record.Group()], record.Key()+record.Row())
			}
		}
		for group, records := range want {
			slices.Sort(records)
			if limit > 0 {
				want[group] = records[:min(limit, len(records))]
				got[group] = got[group][:min(limit, len(got[group]))]
			}
		}
		if !maps.EqualFunc(got, want, slices.Equal) {
			t.Errorf("seed %d: the records are not sorted, or not complete", seed)
		}
		m.Close()
	}
}

func TestPartitionsKeepEachKeyTogetherAndLeaveNoFile(t *testing.T) {
	dir := t.TempDir()
	useTempDir(t, dir)
	m := NewMemory(8 << 10)
	partitions := NewPartitions(m)
	writer := partitions.NewWriter()
	want := map[string]int{}
	for i := range 20_000 {
		key := fmt.Sprint(min(i%6000, 5000)) // the last key is too large for any partition
		writer.Add(flat.Hash(key), key, "row")
		want[key]++
	}

	got := map[string]int{}
	var read func(p *Partition)
	read = func(p *Partition) {
		if p.NeedsSplit() {
			for _, part := range p.Split() {
				read(part)
			}
			return
		}
		counts := map[string]int{}
		for r := range p.Records {
			counts[r.Key()]++
		}
		maps.Copy(got, counts)
	}
	for i := range PartitionCount {
		read(partitions.Take(i))
	}

	if !maps.Equal(got, want) {
		t.Error("some rows are missing, or the rows of a key are in several partitions")
	}
	if m.Spilled() == 0 {
		t.Error("no rows were spilled")
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	if files, _ := os.ReadDir(dir); len(files) > 0 {
		t.Errorf("the file %s is left", files[0].Name())
	}
}

func TestAMissingDirectoryIsAnErrorWithARemedy(t *testing.T) {
	useTempDir(t, filepath.Join(t.TempDir(), "missing"))
	put := func(budget int64) error {
		m := NewMemory(budget)
		defer m.Close()
		return value.Try(func() { m.put(make([]byte, 100)) })
	}
	if err := put(10); err == nil || !strings.Contains(err.Error(), "set TMPDIR to another directory, or increase -state-memory") {
		t.Errorf("got the error %v, want one with both remedies", err)
	}
	if err := put(1000); err != nil {
		t.Errorf("with a larger budget: %v", err)
	}
	useTempDir(t, t.TempDir())
	if err := put(10); err != nil {
		t.Errorf("with another directory: %v", err)
	}
}

func TestRowsCanBeReadAtSeveralPositions(t *testing.T) {
	const last = 20*pageLen + 6
	for _, budget := range []int64{0, 1 << 10, 64 << 10} {
		m := NewMemory(budget)
		defer m.Close()
		rows := NewRows(m, 2)
		for i := range last + 1 {
			rows.Add(strings.Repeat("x", i%100))
		}
		for i := range rows.Len() {
			if int64(len(rows.At(i))) != i%100 || int64(len(rows.At(last-i))) != (last-i)%100 {
				t.Fatalf("with a budget of %d bytes, row %d or %d is wrong", budget, i, last-i)
			}
		}
		if len(rows.loaded) > 4 {
			t.Errorf("%d pages are loaded", len(rows.loaded))
		}
		rows.Release()
		if left := m.waiting.Load(); left != 0 {
			t.Errorf("%d bytes were not released", left)
		}
	}
}

func TestFewLongRowsAreLoadedAtOnce(t *testing.T) {
	m := NewMemory(1 << 20)
	defer m.Close()
	lengthOf := func(i int64) int {
		if i/700%2 == 1 && i%7 == 0 {
			return 100_000 + int(i)
		}
		return int(i % 100)
	}
	rows := NewRows(m, 1)
	for i := range int64(3000) {
		rows.Add(strings.Repeat("x", lengthOf(i)))
	}

	for i := range rows.Len() {
		if got := len(rows.At(i)); got != lengthOf(i) {
			t.Fatalf("row %d has %d bytes, want %d", i, got, lengthOf(i))
		}
		loaded := 0
		for _, number := range rows.loaded {
			for _, row := range rows.pages[number].rows {
				loaded += len(row)
			}
		}
		if loaded > 1<<20 {
			t.Fatalf("at row %d, %d bytes are loaded", i, loaded)
		}
	}
}
