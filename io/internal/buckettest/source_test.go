package buckettest

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net/url"
	"strings"
	"sync"
	"testing"

	"gocloud.dev/blob"
	"gocloud.dev/blob/memblob"

	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/objectstore"
	"github.com/millrace/millrace/objectstore/blobs"
)

// preparedDriver opens buckets that tests have set up, at URLs of the form prepared://<test name>.
type preparedDriver struct{ buckets sync.Map }

var prepared preparedDriver

func init() { objectstore.Register(&prepared) }

func (*preparedDriver) Schemes() []string { return []string{"prepared"} }

func (d *preparedDriver) Open(_ context.Context, u *url.URL) (objectstore.Bucket, error) {
	b, _ := d.buckets.Load(u.Host)
	return b.(objectstore.Bucket), nil
}

// bucketWith returns a bucket with one object, and the URL of that object.
func bucketWith(t *testing.T, name, encoding string, content []byte) (objectstore.FileBucket, string) {
	b := memblob.OpenBucket(nil)
	if err := b.WriteAll(t.Context(), name, content, &blob.WriterOptions{ContentEncoding: encoding}); err != nil {
		t.Fatal(err)
	}
	prepared.buckets.Store(t.Name(), blobs.Bucket(b))
	return blobs.Bucket(b).(objectstore.FileBucket), "prepared://" + t.Name() + "/" + name
}

func gzipOf(content []byte) []byte {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	z.Write(content)
	z.Close()
	return b.Bytes()
}

var thousandLines = func() (text []byte) {
	for i := range 1000 {
		text = fmt.Appendln(text, "line", i)
	}
	return text
}()

// transcodingBucket is a bucket that serves an object with different bytes from those that it stores and lists.
type transcodingBucket struct {
	objectstore.FileBucket
	content     []byte
	honorsRange bool
}

func (b transcodingBucket) OpenRange(_ context.Context, _ string, offset, length int64) (io.ReadCloser, error) {
	if !b.honorsRange {
		return io.NopCloser(bytes.NewReader(b.content)), nil
	}
	return io.NopCloser(io.NewSectionReader(bytes.NewReader(b.content), offset, length)), nil
}

func TestAnObjectThatDiffersFromItsListedSizeIsAnError(t *testing.T) {
	b, path := bucketWith(t, "a.txt", "gzip", gzipOf(thousandLines))
	for _, served := range []transcodingBucket{{b, thousandLines, false}, {b, thousandLines, true}, {b, thousandLines[:70], true}} {
		prepared.buckets.Store(t.Name(), served)
		lines, err := readtest.TryReadAll(textio.Source(path, textio.Options{}), 1)
		if err == nil || !strings.Contains(err.Error(), "the store lists") {
			t.Errorf("%d lines, %v", len(lines), err)
		}
	}
}

func TestAContentEncodingIsUndoneOrRejected(t *testing.T) {
	once := gzipOf(thousandLines)
	for _, c := range []struct {
		name, encoding string
		content        []byte
		as             compression.Format
		want           string
	}{
		{"a.txt", "gzip", once, compression.Auto, ""},
		{"a.txt.gz", "gzip", once, compression.Auto, ""},
		{"mislabeled.txt", "gzip", thousandLines, compression.Auto, ""},
		{"latin1.txt", "aws-chunked", append([]byte{0xe9}, thousandLines...), compression.Auto, ""},
		{"a.txt.gz", "gzip", gzipOf(once), compression.Auto, "compressed twice"},
		{"a.txt.gz", "gzip", once, compression.None, "compression.Auto"},
		{"a.txt", "br", once[10:], compression.Auto, "Content-Encoding: br"},
	} {
		_, path := bucketWith(t, c.name, c.encoding, c.content)
		lines, err := readtest.TryReadAll(textio.Source(path, textio.Options{Compression: c.as}), 1)
		if c.want == "" && (err != nil || len(lines) != 1000) || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s as %s: %d lines, %v; want %q", c.name, c.encoding, len(lines), err, c.want)
		}
	}
}

func TestATableInABucketIsRejected(t *testing.T) {
	b, path := bucketWith(t, "lake/sales/day=1/a.parquet", "", []byte("PAR1"))
	files := &filesource.Files{Pattern: path, Options: filesource.Options{Compression: compression.None}}
	filesource.RejectLakehouseTables(files)
	if _, err := files.Splits(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	if err := b.Put(t.Context(), "lake/sales/_delta_log/00000000000000000000.json", strings.NewReader("{}")); err != nil {
		t.Fatal(err)
	}
	if _, err := files.Splits(t.Context(), 1); !strings.Contains(fmt.Sprint(err), "lake/sales/ is a Delta Lake table") {
		t.Error(err)
	}
}
