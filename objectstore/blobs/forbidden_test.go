package blobs_test

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"testing"

	"gocloud.dev/blob"
	"gocloud.dev/blob/driver"
	"gocloud.dev/gcerrors"

	"github.com/millrace/millrace/objectstore/blobs"
)

// A store is a driver that reports every error as NotFound, as the Google Cloud Storage driver does for forbidden
// requests.
type store struct {
	driver.Bucket
	has       string
	forbidden bool // to list
}

var errForbidden = errors.New("403 Forbidden")

func (s store) ErrorCode(error) gcerrors.ErrorCode { return gcerrors.NotFound }
func (s store) Close() error                       { return nil }

func (s store) NewRangeReader(context.Context, string, int64, int64, *driver.ReaderOptions) (driver.Reader, error) {
	return nil, errForbidden
}

func (s store) Delete(context.Context, string, *driver.DeleteOptions) error { return errForbidden }

func (s store) ListPaged(_ context.Context, o *driver.ListOptions) (*driver.ListPage, error) {
	if s.forbidden {
		return nil, errForbidden
	}
	page := &driver.ListPage{}
	if strings.HasPrefix(s.has, o.Prefix) {
		page.Objects = append(page.Objects, &driver.ListObject{Key: s.has})
	}
	return page, nil
}

func TestForbiddenIsNotReportedAsMissing(t *testing.T) {
	for _, tt := range []struct {
		name    string
		store   store
		missing bool
	}{
		{"it is there", store{has: "x"}, false},
		{"nobody can tell", store{forbidden: true}, false},
		{"another is there", store{has: "x-1"}, true},
		{"nothing is there", store{has: "y"}, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b := blobs.Bucket(blob.NewBucket(tt.store))
			if _, err := b.Open(t.Context(), "x"); errors.Is(err, fs.ErrNotExist) != tt.missing || !errors.Is(err, errForbidden) {
				t.Errorf("opening it: %v", err)
			}
			if err := b.Delete(t.Context(), "x"); (err == nil) != tt.missing {
				t.Errorf("removing it: %v", err)
			}
			if err := b.Put(t.Context(), "x", strings.NewReader("")); errors.Is(err, fs.ErrNotExist) {
				t.Errorf("writing it: %v", err)
			}
		})
	}
}

func (s store) NewTypedWriter(context.Context, string, string, *driver.WriterOptions) (driver.Writer, error) {
	return nil, errForbidden
}
