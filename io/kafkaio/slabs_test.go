package kafkaio

import (
	"math"
	"testing"
)

func TestASlabHoldsItsBatchAndLittleMore(t *testing.T) {
	sizes := map[int]int{}
	for n := range 100_000 {
		class, size := sizeClassOf(n)
		if known, ok := sizes[class]; size < n || size > n+n/4 || ok && known != size {
			t.Fatalf("%d records get %d in class %d, which had %d", n, size, class, known)
		}
		if back, _ := sizeClassOf(size); back != class {
			t.Fatalf("a slab of class %d goes back to class %d", class, back)
		}
		sizes[class] = size
	}
	if class, _ := sizeClassOf(math.MaxInt32); class >= numSizeClasses {
		t.Errorf("the largest batch has class %d of %d", class, numSizeClasses)
	}
}
