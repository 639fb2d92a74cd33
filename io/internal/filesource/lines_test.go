package filesource

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
)

// Line numbers are requested for offsets in random order. Each is counted from the nearest preceding cached offset.
func TestLineCounts(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	text := make([]byte, 300_000)
	for i := range text {
		text[i] = "ab\n"[rng.IntN(3)]
	}
	path := filepath.Join(t.TempDir(), "text")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	var c lineCounts
	f := File{Path: path}
	for range 200 {
		offset := rng.IntN(len(text) + 1)
		near := c.nearestCached(f, int64(offset))
		got, err := c.linesBefore(f, lineFormat{}, int64(offset))
		if want := int64(bytes.Count(text[:offset], []byte{'\n'})); err != nil || got != want {
			t.Fatalf("%d lines before %d, counted from %d; want %d; %v", got, offset, near.offset, want, err)
		}
		if again := c.nearestCached(f, int64(offset)); again.offset != int64(offset) {
			t.Fatalf("offset %d is not cached after counting; the nearest is %d", offset, again.offset)
		}
	}
}
