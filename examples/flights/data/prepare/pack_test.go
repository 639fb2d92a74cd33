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

// TestPack checks that gzipReproducibly makes the committed files from their text. The output of a
// compressor may change with a release of Go, so the test runs only with the release that
// made the files. It does not run with the race detector, which would make it last a
// minute and has nothing to find.
func TestPack(t *testing.T) {
	if !strings.HasPrefix(runtime.Version(), "go1.26") {
		t.Skipf("enable with: GOTOOLCHAIN=go1.26.8 go test ./examples/flights/data/prepare (the files were made with go1.26, this is %s)", runtime.Version())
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
			t.Errorf("packing the text again does not give %s", name)
		}
	}
}
