// Package buckets lets connectors of files use object stores: it reads their paths, opens buckets, and says what to
// check after an error.
//
// It stands between the connectors and package objectstore, and links no store itself. The invariant: an error is an
// [fs.ErrNotExist] only if the store has answered that it has no such object.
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
	// Name is the object's, or a pattern. It is taken as it stands: "%" and "#" mean nothing.
	Name string
	// Query has the options of the driver.
	Query string
}

// query finds the "?" before an option. Any other "?" belongs to a pattern.
var query = regexp.MustCompile(`\?\w+=`)

// Parse takes a path apart. It returns false if it is that of a local file.
func Parse(path string) (u URL, ok bool) {
	if !objectstore.IsURL(path) {
		return u, false
	}
	scheme, rest, _ := strings.Cut(path, "://")
	if at := query.FindStringIndex(rest); at != nil {
		rest, u.Query = rest[:at[0]], rest[at[0]+1:]
	}
	u.Scheme = strings.ToLower(scheme)
	u.Bucket, u.Name, _ = strings.Cut(rest, "/")
	return u, true
}

var drivers = map[string]string{"s3": "s3blob", "gs": "gcsblob", "azblob": "azureblob"}

// Check returns an error if this program cannot open the URL. It does no I/O.
func (u URL) Check() error {
	const blobs = `import _ "github.com/millrace/millrace/objectstore/blobs"`
	known := slices.Contains(objectstore.Schemes(), u.Scheme)
	_, err := url.ParseQuery(u.Query)
	switch {
	case u.Scheme == "file":
		return fmt.Errorf("%s is a URL of a local file; write its path without file://", u)
	case u.Bucket == "":
		return fmt.Errorf("%s names no bucket; write %s://bucket/name", u, u.Scheme)
	case strings.Contains(u.Bucket, "@"):
		return fmt.Errorf("%s has credentials before the bucket; give them to the driver in its own way, such as AWS_ACCESS_KEY_ID", u)
	case err != nil:
		return fmt.Errorf("the options after the ? of %s: %w", u, err)
	case !known && drivers[u.Scheme] != "":
		return fmt.Errorf(`%s is in a bucket, and this program has no driver for it; %s and _ "gocloud.dev/blob/%s"`, u, blobs, drivers[u.Scheme])
	case !known:
		return fmt.Errorf("this program has no driver for %s://; buckets have the paths s3://, gs:// and azblob://, after %s and their driver", u.Scheme, blobs)
	}
	return nil
}

// String is for messages. It has no options and no credentials.
func (u URL) String() string {
	return u.Scheme + "://" + u.Bucket[strings.LastIndex(u.Bucket, "@")+1:] + "/" + u.Name
}

// With returns the URL of another name in the bucket.
func (u URL) With(name string) URL {
	u.Name = name
	return u
}

// Where returns the options that choose another place for the same path, as in "?endpoint=...", or "". Others, such
// as the region, may change between runs.
func (u URL) Where() string {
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
