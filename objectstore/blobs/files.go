package blobs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"regexp"
	"strings"

	"gocloud.dev/blob"
	"gocloud.dev/gcerrors"

	"github.com/millrace/millrace/objectstore"
)

var _ objectstore.FileBucket = prefixedBucket{}

// Files implements [objectstore.FileBucket], as do the next four methods.
func (b prefixedBucket) Files(ctx context.Context, prefix string) iter.Seq2[objectstore.File, error] {
	return b.listFiles(ctx, prefix, 1000)
}

// Stat uses a listing, because a denied metadata request can look like a missing object. It lists with the object's
// name as the prefix. Listings are sorted by name, so the object is the first result if it exists.
func (b prefixedBucket) Stat(ctx context.Context, name string) (objectstore.File, bool, error) {
	for f, err := range b.listFiles(ctx, name, 1) {
		if err != nil || f.Name != name {
			return objectstore.File{}, false, err
		}
		return f, true, nil
	}
	return objectstore.File{}, false, nil
}

func (b prefixedBucket) OpenRange(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	return b.startDownload(withoutDecompression(ctx), name, offset, length)
}

// maxServerCopyBytes is S3's limit for a server-side copy. Larger objects are streamed through this process.
const maxServerCopyBytes = 5_000_000_000

func (b prefixedBucket) Copy(ctx context.Context, to string, from objectstore.Object) error {
	if from.Size <= maxServerCopyBytes {
		return objectError(to, b.retry(ctx, func(ctx context.Context) error {
			return b.Bucket.Copy(ctx, b.prefix+to, b.prefix+from.Name, nil)
		}))
	}
	r, err := b.Open(ctx, from.Name)
	if err != nil {
		return err
	}
	defer r.Close()
	return b.Put(ctx, to, sizedReader{r, from.Size})
}

// sizedReader is a reader that reports its size to Put, like an [io.SectionReader].
type sizedReader struct {
	io.Reader
	size int64
}

func (s sizedReader) Size() int64 { return s.size }

// uploadPartSize returns the part size for a multipart upload of r, or 0 for the driver's default.
func (b prefixedBucket) uploadPartSize(r io.Reader) int {
	s, ok := r.(interface{ Size() int64 })
	switch {
	case ok && s.Size() > 40<<30: // S3 allows at most 10,000 parts
		return int(s.Size() / 5000)
	case ok && s.Size() < 16<<20 && b.scheme == "gs": // the SDK would allocate 16 MiB for each object
		return int(s.Size() + 1)
	}
	return 0
}

// statusPrefix matches the text that precedes the HTTP status code in the error messages of the cloud SDKs.
const statusPrefix = `(StatusCode:|Error|RESPONSE|response code) `

// The drivers map several causes to one code, so errors are classified by their text.
var (
	authFailedPattern     = regexp.MustCompile(`InvalidAccessKeyId|SignatureDoesNotMatch|ExpiredToken|InvalidToken|AuthenticationFailed|get credentials|default credentials|DefaultAzureCredential|` + statusPrefix + `401`)
	accessDeniedPattern   = regexp.MustCompile(statusPrefix + `403`)
	wrongRegionPattern    = regexp.MustCompile(`PermanentRedirect|AuthorizationHeaderMalformed|StatusCode: 301|region must be set|Invalid region`)
	objectNotFoundPattern = regexp.MustCompile(`NoSuchKey|BlobNotFound|No such object|object doesn't exist`)
)

// IsOutage reports whether err means that the store is overloaded or does not respond.
func (prefixedBucket) IsOutage(err error) bool {
	return errors.Is(err, errTimeout) || retryableStatusPattern.MatchString(err.Error())
}

func (b prefixedBucket) Advice(err error) string {
	switch text, code := err.Error(), gcerrors.Code(err); {
	case errors.Is(err, context.Canceled):
		return ""
	case authFailedPattern.MatchString(text):
		return "authentication failed: check the credentials of this process, and whether they have expired"
	case wrongRegionPattern.MatchString(text):
		return "check the region of the bucket, and name it in the URL, as in ?region=eu-west-1"
	case code == gcerrors.PermissionDenied || accessDeniedPattern.MatchString(text):
		return "access denied: check the permissions of these credentials on the bucket. Reading requires list and get; writing also requires put and delete"
	case retryableStatusPattern.MatchString(text):
		return "the store is throttling requests or is unavailable, and retries have failed: check its status and request limits"
	case isConnectionError(err) || errors.Is(err, errTimeout):
		return "the connection to the store failed: check the network, the endpoint in the URL, and whether the store is up"
	case code == gcerrors.NotFound && !objectNotFoundPattern.MatchString(text):
		return "check that the bucket exists, and its name, region and account; buckets are not created automatically"
	}
	return ""
}

func (b prefixedBucket) listFiles(ctx context.Context, prefix string, pageSize int) iter.Seq2[objectstore.File, error] {
	return func(yield func(objectstore.File, error) bool) {
		for token := blob.FirstPageToken; len(token) > 0; {
			var page []*blob.ListObject
			var next []byte
			err := b.retryWithTimeout(ctx, func(ctx context.Context) (err error) {
				page, next, err = b.ListPage(ctx, token, pageSize, &blob.ListOptions{Prefix: b.prefix + prefix})
				return err
			})
			if err != nil {
				yield(objectstore.File{}, err)
				return
			}
			for _, o := range page {
				f := objectstore.File{Object: objectstore.Object{Name: strings.TrimPrefix(o.Key, b.prefix), Size: o.Size}, Modified: o.ModTime}
				if f.Version = fmt.Sprintf("%x", o.MD5); f.Version == "" { // multipart uploads have no MD5
					f.Version = fmt.Sprintf("%d-%d", o.Size, o.ModTime.UnixNano())
				}
				if !yield(f, nil) {
					return
				}
			}
			token = next
		}
	}
}
