package blobs_test

import (
	"io"
	"strings"
	"testing"

	"gocloud.dev/blob/memblob"

	"github.com/millrace/millrace/objectstore"
	"github.com/millrace/millrace/objectstore/blobs"
)

func TestFilesAreCopiedAndReadInRanges(t *testing.T) {
	ctx, b := t.Context(), blobs.Bucket(memblob.OpenBucket(nil)).(objectstore.FileBucket)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(b.Put(ctx, "a-1", strings.NewReader("abcdef")))
	if _, there, err := b.Stat(ctx, "a"); there || err != nil {
		t.Errorf("a longer name counts as the object: %v", err)
	}
	for name, size := range map[string]int64{"small": 6, "too large for the store to copy": 6 << 30} {
		must(b.Copy(ctx, name, objectstore.Object{Name: "a-1", Size: size}))
		r, err := b.OpenRange(ctx, name, 2, 3)
		must(err)
		if got, err := io.ReadAll(r); string(got) != "cde" || err != nil {
			t.Errorf("%s has %q: %v", name, got, err)
		}
		must(r.Close())
	}
	before, _, err := b.Stat(ctx, "a-1")
	must(err)
	must(b.Put(ctx, "a-1", strings.NewReader("ABCDEF")))
	if after, there, err := b.Stat(ctx, "a-1"); !there || err != nil || after.Size != 6 || after.Modified.IsZero() || after.Version == before.Version {
		t.Errorf("it was %v, and is %v: %v", before, after, err)
	}
}
