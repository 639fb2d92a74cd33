package aggregate

import (
	"reflect"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/sql/value"
)

// The first rows take the path of an earlier release, which has stored a row for each key.
func TestRanksContinueAPartitionAndStoreOnlyNumbers(t *testing.T) {
	e := &Evaluator{Peers: func(a, b value.Row) int { return int(a.Get(0).N - b.Get(0).N) }}
	for _, name := range []string{"row_number", "rank", "dense_rank", "rank"} {
		e.calls = append(e.calls, boundWindowCall{WindowCall: &WindowCall{Name: name, Type: value.BigInt.Type()}})
	}
	rowsAt := func(time int64, count int) []value.Row {
		return slices.Repeat([]value.Row{value.RowOf([]value.Kind{value.BigInt}, value.Value{N: time})}, count)
	}
	var got [][3]int64
	emit := func(_, r value.Row) { got = append(got, [3]int64{r.Get(0).N, r.Get(1).N, r.Get(2).N}) }

	var p Partition
	e.Append(&p, rowsAt(1, 2), emit)
	e.Rank(&p, rowsAt(2, 2), emit)
	e.Rank(&p, rowsAt(3, 1), emit)

	if want := [][3]int64{{1, 1, 1}, {2, 1, 1}, {3, 3, 2}, {4, 3, 2}, {5, 5, 3}}; !slices.Equal(got, want) {
		t.Errorf("got the ranks %v, want %v", got, want)
	}
	if want := (Partition{Base: 5, PeerGroups: 3}); !reflect.DeepEqual(p, want) {
		t.Errorf("the partition is %+v, want %+v", p, want)
	}
}
