package blobs_test

import (
	"context"
	"errors"
	"io"
	"net/url"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"gocloud.dev/blob"
	"gocloud.dev/blob/driver"
	"gocloud.dev/gcerrors"

	"github.com/millrace/millrace/objectstore"
	"github.com/millrace/millrace/objectstore/blobs"
)

// A scriptedDriver delegates requests to its function fields.
type scriptedDriver struct {
	driver.Bucket
	list func(context.Context) error
	open func(context.Context) io.Reader
}

func (scriptedDriver) ErrorCode(error) gcerrors.ErrorCode { return gcerrors.Unknown }
func (scriptedDriver) Close() error                       { return nil }

func (d scriptedDriver) ListPaged(ctx context.Context, _ *driver.ListOptions) (*driver.ListPage, error) {
	return nil, d.list(ctx)
}

func (d scriptedDriver) NewRangeReader(ctx context.Context, _ string, _, _ int64, _ *driver.ReaderOptions) (driver.Reader, error) {
	return response{io.NopCloser(d.open(ctx))}, nil
}

func (d scriptedDriver) bucket() objectstore.Bucket { return blobs.Bucket(blob.NewBucket(d)) }

type response struct{ io.ReadCloser }

func (response) Attributes() *driver.ReaderAttributes { return &driver.ReaderAttributes{} }
func (response) As(any) bool                          { return false }

func firstError(ctx context.Context, b objectstore.Bucket) error {
	for _, err := range b.List(ctx, "") {
		return err
	}
	return nil
}

func TestADroppedConnectionIsNotTheEndOfAListing(t *testing.T) {
	b := scriptedDriver{list: func(context.Context) error { return &url.Error{Op: "Get", Err: io.EOF} }}.bucket()
	if firstError(t.Context(), b) == nil {
		t.Error("the listing is empty and has no error")
	}
}

func TestADownloadResumesOnlyTheSameContent(t *testing.T) {
	for _, tt := range []struct {
		responses []string // "|" marks a dropped connection
		want      string
		ok        bool
	}{
		{[]string{"ab|", "a|", "abcd|", "abcdef"}, "abcdef", true},
		{[]string{"|", "abcdef"}, "abcdef", true},
		{[]string{"abc|", "ABCDEF"}, "abc", false},
		{[]string{"abc|", "ab"}, "abc", false},
		{[]string{"a|", "a|", "a|", "a|", "abcdef"}, "a", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			next := 0
			r, err := scriptedDriver{open: func(context.Context) io.Reader {
				content, cut := strings.CutSuffix(tt.responses[next], "|")
				if next++; cut {
					return io.MultiReader(strings.NewReader(content), iotest.ErrReader(io.ErrUnexpectedEOF))
				}
				return strings.NewReader(content)
			}}.bucket().Open(t.Context(), "x")
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			if got, err := io.ReadAll(r); string(got) != tt.want || (err == nil) != tt.ok {
				t.Errorf("%q: got %q, %v", tt.responses, got, err)
			}
		})
	}
}

type stalledReader struct{ ctx context.Context }

func (r stalledReader) Read([]byte) (int, error) {
	<-r.ctx.Done()
	return 0, r.ctx.Err()
}

func TestASilentStoreTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := scriptedDriver{
			list: func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
			open: func(ctx context.Context) io.Reader { return stalledReader{ctx} },
		}.bucket()
		r, err := b.Open(t.Context(), "x")
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		_, err = io.ReadAll(r)
		for _, err := range []error{err, firstError(t.Context(), b)} {
			if err == nil || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) ||
				!strings.Contains(b.(objectstore.FileBucket).Advice(err), "check the network") {
				t.Errorf("got %v, want a timeout with a remedy", err)
			}
		}
	})
}
