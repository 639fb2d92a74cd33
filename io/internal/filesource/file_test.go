package filesource

import (
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestManyFilesAreExaminedInTheirOrder(t *testing.T) {
	dir := t.TempDir()
	content := func(i int) []byte { return fmt.Appendf(nil, "%*d", checksumSampleBytes-300+i, i) }
	found := make([]Info, 600)
	for i := range found {
		found[i].Path = filepath.Join(dir, fmt.Sprint(i, ".txt"))
		if err := os.WriteFile(found[i].Path, content(i), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	files, err := new(Files).readFileIdentities(t.Context(), found)
	if err != nil {
		t.Fatal(err)
	}
	for i, f := range files {
		b := content(i)
		n := min(len(b), checksumSampleBytes)
		if f.Path != found[i].Path || f.Head != crc32.Checksum(b[:n], castagnoli) || f.Tail != crc32.Checksum(b[len(b)-n:], castagnoli) {
			t.Fatalf("file %d is %+v", i, f)
		}
	}
	// File 256 fails sooner, because it begins one worker's share of the files, while file 255 ends another's.
	os.Remove(found[255].Path)
	os.Remove(found[256].Path)
	if _, err := new(Files).readFileIdentities(t.Context(), found); err == nil || !strings.Contains(err.Error(), "255.txt") {
		t.Errorf("got %v, want the error for the first missing file", err)
	}
}
