package main

import (
	"bytes"
	"compress/gzip"
	"io"
	"testing"
)

// The compressed bytes differ between Go releases, so the test checks only that they depend on nothing else.
func TestPackingKeepsTheTextAndAddsNoNameOrTime(t *testing.T) {
	const text = "origin,hour,rain\nJFK,9,0.1\n"
	packed, err := gzipReproducibly([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	zr, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		t.Fatal(err)
	}
	plain, err := io.ReadAll(zr)
	if err != nil || string(plain) != text {
		t.Errorf("the file has the text %q, and the error %v", plain, err)
	}
	if zr.Name != "" || !zr.ModTime.IsZero() {
		t.Errorf("the header has the name %q and the time %v", zr.Name, zr.ModTime)
	}
}
