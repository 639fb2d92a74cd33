//go:build !race

package main

import (
	"bytes"
	"compress/gzip"
	"io"
	"runtime"
	"strings"
	"testing"

	"github.com/millrace/millrace/examples/flights/data"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

// TestPack checks that gzipReproducibly reproduces the committed files from their uncompressed text. Compressor output
// may change between Go releases, so the test runs only with the release that created the files. It is excluded under
// the race detector, where it would take a minute and has no races to find.
func TestPack(t *testing.T) {
	if !strings.HasPrefix(runtime.Version(), "go1.27") {
		t.Skipf("enable with: GOTOOLCHAIN=go1.27.8 go test ./examples/flights/data/prepare (the files were made with go1.27, this is %s)", runtime.Version())
	}
	files := map[string][]byte{"weather.csv.gz": data.Weather()}
	if thorough.Enabled() {
		files["flights.csv.gz"] = data.Compressed()
	}
	for name, want := range files {
		zr, err := gzip.NewReader(bytes.NewReader(want))
		if err != nil {
			t.Fatal(err)
		}
		plain, err := io.ReadAll(zr)
		if err != nil {
			t.Fatal(err)
		}
		packed, err := gzipReproducibly(plain)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(packed, want) {
			t.Errorf("recompressing the text does not reproduce %s", name)
		}
	}
}
