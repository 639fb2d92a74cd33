//go:build bench

package nexmark

import (
	"testing"
)

func BenchmarkAt(b *testing.B) {
	var e Event
	i := int64(0)
	for b.Loop() {
		At(i, &e)
		i++
	}
}
