package peek_test

import (
	"reflect"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/util/peek"
)

type row struct {
	Name string
	Hash uint64
	Last byte
}

func TestFieldCopyStopsAtTheShorterSlice(t *testing.T) {
	rows := []row{{"a", 10, 1}, {"b", 20, 2}, {"c", 30, 3}, {"beyond the length", 40, 4}}[:3]
	f := peek.FieldOf(reflect.TypeOf(rows), "Hash")
	for _, c := range []struct {
		from, room int
		want       []uint64
	}{{0, 8, []uint64{10, 20, 30}}, {0, 2, []uint64{10, 20}}, {2, 8, []uint64{30}}, {3, 8, nil}} {
		if got := f.Copy(make([]uint64, c.room), reflect.ValueOf(rows), c.from); !slices.Equal(got, c.want) {
			t.Errorf("from %d, with room for %d: %v, want %v", c.from, c.room, got, c.want)
		}
	}
}

func TestOutOfBoundsAccessPanics(t *testing.T) {
	rows := reflect.ValueOf([]row{{}})
	f, dst := peek.FieldOf(rows.Type(), "Hash"), make([]uint64, 1)
	for name, call := range map[string]func(){
		"a smaller field":  func() { peek.FieldOf(rows.Type(), "Last").Copy(dst, rows, 0) },
		"another slice":    func() { f.Copy(dst, reflect.ValueOf([]byte{1}), 0) },
		"before the slice": func() { f.Copy(dst, rows, -1) },
		"behind the slice": func() { f.Copy(dst, rows, 2) },
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if recover() == nil {
					t.Error("no panic")
				}
			}()
			call()
		})
	}
}

func TestPrefetchReadsThreeBytesOfElementsAndNothingBeyondTheSlice(t *testing.T) {
	list := [][3]byte{{1, 9, 2}, {4, 9, 8}, {16, 9, 32}}[:2]
	if seen := peek.Prefetch(reflect.ValueOf(list), []uint32{1, 2, 1 << 31, 0}); seen != 1+9+2+4+9+8 {
		t.Errorf("saw %d", seen)
	}
	for _, empty := range []any{[]int(nil), []string(nil), []string{""}, make([]struct{}, 3)} {
		if seen := peek.Prefetch(reflect.ValueOf(empty), []uint32{0, 1}); seen != 0 {
			t.Errorf("saw %d of %#v", seen, empty)
		}
	}
}
