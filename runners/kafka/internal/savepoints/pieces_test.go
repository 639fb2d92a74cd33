package savepoints_test

import (
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// sideInputPipeline builds a pipeline that uses the numbers as a side input in two windows. The first numbers of each window
// wait for the side input, and store the values for their key in got.
func sideInputPipeline(c *counter, got map[int][]int) *model.Pipeline {
	var p model.Pipeline
	halves := model.WindowingStrategy{Windows: windowing.Fixed{Size: numbers / 2 * time.Microsecond}}
	all := transforms.Window(transforms.Read(&p, source.Source[int](c)), halves)
	side := transforms.AsMultimap(transforms.KeyBy(all, func(n int) int { return n % keys }))
	first := transforms.Filter(all, func(n int) bool { return n%(numbers/2) < keys })
	transforms.MapWith(first, side, func(n int, side transforms.MultimapView[int, int]) int {
		got[n] = slices.Clone(side.Get(n % keys))
		return n
	})
	return &p
}

// isPiece matches the header and chunk entries of side inputs, whose values start with the byte 254.
func isPiece(_, value []byte) bool { return len(value) > 0 && value[0] == 254 }

func TestKeyGroupsGetTheSideInputThatWasSavedInPieces(t *testing.T) {
	dir, c := filepath.Join(t.TempDir(), "state"), &counter{read: make(chan struct{})}
	r := direct.Runner{Parallelism: 3, Logger: quiet, Stop: c.read, Checkpoints: direct.Checkpoints{Dir: dir, Memory: 1 << 17}}
	if _, err := r.Run(t.Context(), sideInputPipeline(c, nil)); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	if n := countIn(t, dir, isPiece); n != 2*(1+keys) {
		t.Fatalf("there are %d heads and pieces", n)
	}
	want := map[int][]int{}
	for n := range numbers {
		first := n - n%(numbers/2) + n%keys
		want[first] = append(want[first], n)
	}
	for _, groups := range []int{1, 8, backend.DefaultKeyGroups} {
		got := map[int][]int{}
		importAndEnd(t, dir, sideInputPipeline(c, got), groups, 1)
		if !maps.EqualFunc(got, want, slices.Equal) {
			t.Errorf("with %d key groups, %d elements were buffered, and the side input of the first is %v", groups, len(got), got[0])
		}
	}
}
