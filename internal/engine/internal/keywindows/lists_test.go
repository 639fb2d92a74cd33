package keywindows

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// Windows are allocated and freed in random order. No window is allocated twice, new window numbers leave no gaps, and
// only chunks with open windows use memory.
func TestChunksAllocateEachWindowOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := Allocator[backend.Entry, backend.Entry]{CellsPerWindow: 2}
		var out []backend.Entry
		var last backend.Entry
		for range rapid.IntRange(1, 20).Draw(t, "steps") {
			for range rapid.IntRange(0, 3*WindowsPerChunk).Draw(t, "take") {
				n, w := p.Allocate()
				if n == 0 || n > last+1 || slices.Contains(out, n) || !slices.Equal(p.CellStatesOf(n), []backend.Entry{0, 0}) {
					t.Fatalf("got %d with cells %v; the highest was %d, and %v are allocated", n, p.CellStatesOf(n), last, out)
				}
				*w, p.CellStatesOf(n)[0], p.CellStatesOf(n)[1] = n, n, n
				out, last = append(out, n), max(last, n)
			}
			for range rapid.IntRange(0, len(out)).Draw(t, "give") {
				i := rapid.IntRange(0, len(out)-1).Draw(t, "which")
				p.Deallocate(out[i])
				out = slices.Delete(out, i, i+1)
			}
			used := make([]bool, len(p.chunks))
			for _, n := range out {
				if used[n/WindowsPerChunk] = true; *p.At(n) != n || !slices.Equal(p.CellStatesOf(n), []backend.Entry{n, n}) {
					t.Fatalf("window %d has %d and %v", n, *p.At(n), p.CellStatesOf(n))
				}
			}
			for i, c := range p.chunks {
				if (c.windows != nil) != used[i] {
					t.Fatalf("chunk %d is used: %t; it has memory: %t", i, used[i], !used[i])
				}
			}
		}
	})
}

// After many windows were removed in random order, a few new ones need only one chunk.
func TestFewWindowsShareAChunk(t *testing.T) {
	const many = 10 * WindowsPerChunk
	var p Allocator[int, int]
	for range many {
		p.Allocate()
	}
	for i := range backend.Entry(many) {
		p.Deallocate(i*151%many + 1)
	}
	first, _ := p.Allocate()
	for range WindowsPerChunk - 2 {
		if n, _ := p.Allocate(); n/WindowsPerChunk != first/WindowsPerChunk {
			t.Fatalf("%d and %d are in different chunks", first, n)
		}
	}
}

// startsAtNumber is a Owner whose windows never merge. Each window's start time equals its number.
type startsAtNumber struct{ Owner }

func (startsAtNumber) BoundsOf(n backend.Entry) model.Window {
	return model.Window{Start: model.Timestamp(n), End: 100}
}

// The test adds and removes windows and compares the result with a sorted list. It covers window lists with and without
// stored bounds.
func TestTheWindowsOfAKeyAreInOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := NewLists(startsAtNumber{}, &model.Windowing{}, rapid.Bool().Draw(t, "bounded"))
		p.NewKey(0)
		var want []backend.Entry
		for range rapid.IntRange(0, 30).Draw(t, "steps") {
			n := backend.Entry(rapid.IntRange(1, 6).Draw(t, "window"))
			w := p.owner.BoundsOf(n)
			i, found := p.Search(0, w)
			if j, there := slices.BinarySearch(want, n); i != j || found != there {
				t.Fatalf("%v is at %d, %t; want %d, %t", w, i, found, j, there)
			}
			if found {
				p.RemoveRange(0, i, i+1)
				want = slices.Delete(want, i, i+1)
			} else {
				p.Insert(0, i, n, w)
				want = slices.Insert(want, i, n)
			}
			if got := p.OpenWindows(0); !slices.Equal(got, want) || (p.SingleWindow(0) != 0) != (len(want) == 1) {
				t.Fatalf("the open windows are %v, and singleWindow returns %d; want %v", got, p.SingleWindow(0), want)
			}
		}
	})
}
