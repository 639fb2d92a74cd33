package parquetio

import (
	"bytes"
	"os"
	"sync/atomic"
	"testing"
)

func TestFooterIsDecodedOnceForAllSplitsOfAFile(t *testing.T) {
	var last atomic.Pointer[metadata]
	open := func(name string) *metadata {
		b, err := os.ReadFile("testdata/" + name)
		if err != nil {
			t.Fatal(err)
		}
		f, err := openFile(bytes.NewReader(b), int64(len(b)), localReadBytes, &last)
		if err != nil {
			t.Fatal(err)
		}
		return f.metadata
	}
	first := open("hours.parquet")
	if open("hours.parquet") != first {
		t.Error("the same footer was decoded again")
	}
	if open("hours-bare.parquet") == first {
		t.Error("another file has the metadata of the first")
	}
}
