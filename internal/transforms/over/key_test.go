package over

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
)

// An overKey has the same contents as a sorted list. It releases the memory of removed elements.
func TestOverKeyIsASortedList(t *testing.T) {
	thorough.LimitCases(t, 25)
	rapid.Check(t, func(rt *rapid.T) {
		var k overKey[int, int, int]
		var want []overElement[int]
		for i := range rapid.IntRange(1, 30).Draw(rt, "steps") {
			for n := range rapid.SampledFrom([]int{1, 10, 3000}).Draw(rt, "elements") {
				e := overElement[int]{model.Timestamp(i + n%3), i*10_000 + n}
				k.insert(e.At, &e.Value)
				want = append(want, e)
			}
			slices.SortStableFunc(want, func(a, b overElement[int]) int { return int(a.At - b.At) })
			n := len(want) * rapid.IntRange(0, 100).Draw(rt, "percent") / 100
			want = want[n:]
			k.Passed = n
			k.removeFirst(n)
			if !slices.Equal(k.Elements, want) {
				rt.Fatalf("step %d: got %v, want %v", i, k.Elements, want)
			}
			if spare := cap(k.Elements) - len(k.Elements); n > 0 && spare > 3*len(k.Elements)+1024 {
				rt.Fatalf("step %d: %d elements retain the memory of %d others", i, len(want), spare)
			}
		}
	})
}
