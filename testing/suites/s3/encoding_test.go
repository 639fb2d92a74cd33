package s3_test

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"gocloud.dev/blob/azureblob"
	"gocloud.dev/blob/gcsblob"
	"gocloud.dev/gcp"

	"github.com/millrace/millrace/objectstore"
	"github.com/millrace/millrace/objectstore/blobs"
)

// The real drivers talk to a server in this process, which imitates how each store serves Content-Encoding: gzip.
func TestDriversDeliverTheStoredBytesOfAGzipEncodedObject(t *testing.T) {
	text := lines(0, 1000)
	var stored bytes.Buffer
	z := gzip.NewWriter(&stored)
	io.WriteString(z, text)
	check(t, z.Close())
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/gcs/") {
			w.Header().Set("X-Goog-Stored-Content-Encoding", "gzip")
			if r.Header.Get("Accept-Encoding") != "gzip" { // decompressive transcoding, which ignores the range
				io.WriteString(w, text)
				return
			}
		}
		if azure := r.Header.Get("X-Ms-Range"); azure != "" {
			r.Header.Set("Range", azure)
		}
		w.Header().Set("Content-Encoding", "gzip")
		http.ServeContent(w, r, "", time.Unix(1, 0), bytes.NewReader(stored.Bytes()))
	}))
	defer server.Close()

	if address == "" { // otherwise TestMain has already set the credentials
		useTestCredentials(t.TempDir(), server.Listener.Addr().String())
	}
	s3, err := objectstore.Open(t.Context(), seaweedFS.url(server.Listener.Addr().String(), "s3"))
	check(t, err)
	defer s3.Close()
	for _, variable := range []string{"STORAGE_EMULATOR_HOST", "GCE_METADATA_HOST"} {
		t.Setenv(variable, server.Listener.Addr().String())
	}
	gcs, err := gcsblob.OpenBucket(t.Context(), gcp.NewAnonymousHTTPClient(server.Client().Transport), "gcs", nil)
	check(t, err)
	defer gcs.Close()
	client, err := container.NewClientWithNoCredential(server.URL+"/azure", nil)
	check(t, err)
	azure, err := azureblob.OpenBucket(t.Context(), client, nil)
	check(t, err)
	defer azure.Close()

	for name, b := range map[string]objectstore.Bucket{"S3": s3, "Google Cloud Storage": blobs.Bucket(gcs), "Azure": blobs.Bucket(azure)} {
		for _, offset := range []int{0, 100} {
			r, err := b.(objectstore.FileBucket).OpenRange(t.Context(), "a.txt", int64(offset), int64(stored.Len()-offset+1))
			check(t, err)
			got, err := io.ReadAll(r)
			if r.Close(); err != nil || !bytes.Equal(got, stored.Bytes()[offset:]) {
				t.Errorf("%s, from byte %d of %d: got %d bytes, %v", name, offset, stored.Len(), len(got), err)
			}
		}
	}
}
