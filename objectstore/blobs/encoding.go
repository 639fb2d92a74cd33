package blobs

import (
	"context"
	"net/http"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/googleapis/gax-go/v2/callctx"
	"gocloud.dev/blob"
)

// withoutDecompression returns a context whose downloads deliver the stored bytes of an object with Content-Encoding: gzip.
//
// Without an explicit Accept-Encoding header, Google Cloud Storage decompresses such an object and ignores the
// requested range. With Azure, package net/http decompresses the object, because Azure does not use the standard Range
// header. The S3 client needs no workaround. The header is passed in the context, because using the drivers' options
// would link the Google and Azure SDKs into every program.
func withoutDecompression(ctx context.Context) context.Context {
	const header = "Accept-Encoding"
	return policy.WithHTTPHeader(callctx.SetHeaders(ctx, header, "gzip"), http.Header{header: {"gzip"}})
}

// ContentEncoding returns the Content-Encoding attribute of an object, or "".
func (b prefixedBucket) ContentEncoding(ctx context.Context, name string) (string, error) {
	var attributes *blob.Attributes
	err := b.retryWithTimeout(ctx, func(ctx context.Context) (err error) {
		attributes, err = b.Attributes(ctx, b.prefix+name)
		return err
	})
	if err != nil {
		return "", b.wrapNotExist(ctx, name, err)
	}
	return attributes.ContentEncoding, nil
}
