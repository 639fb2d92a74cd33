package filetable

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sql/value"
)

// A row keeps its whole chunk in memory.
func TestAChunkDoesNotGrowWithTheInput(t *testing.T) {
	for _, lengths := range [][]int{{100}, {20_000}, {100_000}, {10, 3_000, 10, 2 << 20, 40_000}} {
		b := &rowBuilder{reading: &reading{slots: make([]slot, 1)}}
		b.slots[0].Type = value.Text.Type()
		for i := range 100 {
			text := strings.Repeat(string(rune('a'+i%26)), lengths[i%len(lengths)])
			b.begin()
			b.set(0, value.Value{S: text})
			if err := b.end(); err != nil || b.row.Get(0).S != text {
				t.Fatalf("lengths %v: row %d is wrong (%v)", lengths, i, err)
			}
			if b.start > chunkBytes {
				t.Fatalf("lengths %v: row %d keeps %d bytes of earlier rows", lengths, i, b.start)
			}
		}
	}
}
