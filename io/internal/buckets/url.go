// Package buckets gives the file connectors access to object stores: it parses bucket paths, opens buckets, and adds
// remedies to errors.
//
// It sits between the connectors and package objectstore and links no driver itself. Invariant: an error matches
// [fs.ErrNotExist] only if the store reported that the object does not exist.
package buckets

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/objectstore"
)

// A URL is a path in a bucket: s3://bucket/name?region=eu-west-1.
type URL struct {
	Scheme, Bucket string
	// Name is an object name or a pattern. It is not URL-decoded: "%" and "#" are literal.
	Name string
	// Query holds the driver options.
	Query string
}

// queryStartPattern matches the "?" that starts the driver options in a URL. Any other "?" is a wildcard in the object name
// pattern.
var queryStartPattern = regexp.MustCompile(`\?\w+=`)

// Parse parses a bucket path. It returns false for a local path.
func Parse(path string) (u URL, ok bool) {
	if !objectstore.IsURL(path) {
		return u, false
	}
	scheme, rest, _ := strings.Cut(path, "://")
	if at := queryStartPattern.FindStringIndex(rest); at != nil {
		rest, u.Query = rest[:at[0]], rest[at[0]+1:]
	}
	u.Scheme = strings.ToLower(scheme)
	u.Bucket, u.Name, _ = strings.Cut(rest, "/")
	return u, true
}

var driversByScheme = map[string]string{"s3": "s3blob", "gs": "gcsblob", "azblob": "azureblob"}

// Check returns an error if this program cannot open the URL. It does no I/O.
func (u URL) Check() error {
	const blobs = `import _ "github.com/millrace/millrace/objectstore/blobs"`
	known := slices.Contains(objectstore.Schemes(), u.Scheme)
	_, err := url.ParseQuery(u.Query)
	switch {
	case u.Scheme == "file":
		return fmt.Errorf("%s is a local file URL; write its path without file://", u)
	case u.Bucket == "":
		return fmt.Errorf("%s has no bucket name; write %s://bucket/name", u, u.Scheme)
	case strings.Contains(u.Bucket, "@"):
		return fmt.Errorf("%s has credentials in the URL; pass them through the driver's own mechanism, such as AWS_ACCESS_KEY_ID", u)
	case err != nil:
		return fmt.Errorf("invalid query options in %s: %w", u, err)
	case !known && driversByScheme[u.Scheme] != "":
		// The name is valid, and every other object of the store would fail too.
		missing := fmt.Errorf(`%s is in a bucket, and this program has no driver for it; %s and _ "gocloud.dev/blob/%s"`, u, blobs, driversByScheme[u.Scheme])
		return storeError{missing, missing.Error()}
	case !known:
		return fmt.Errorf("this program has no driver for %s://; s3://, gs:// and azblob:// are available after %s and the matching driver", u.Scheme, blobs)
	}
	return nil
}

// String returns the URL without options or credentials, for messages.
func (u URL) String() string {
	return u.Scheme + "://" + u.Bucket[strings.LastIndex(u.Bucket, "@")+1:] + "/" + u.Name
}

// WithName returns the URL of another name in the bucket.
func (u URL) WithName(name string) URL {
	u.Name = name
	return u
}

// EndpointOptions returns the options that determine which store the path refers to, as in "?endpoint=...", or "". Other
// options, such as the region, may change between restarts.
func (u URL) EndpointOptions() string {
	options, _ := url.ParseQuery(u.Query)
	var kept []string
	for _, name := range []string{"domain", "endpoint", "prefix", "storage_account"} {
		value := options.Get(name)
		if endpoint, err := url.Parse(value); err == nil && endpoint.User != nil {
			endpoint.User = nil
			value = endpoint.String()
		}
		if value != "" {
			kept = append(kept, name+"="+value)
		}
	}
	if kept == nil {
		return ""
	}
	return "?" + strings.Join(kept, "&")
}
