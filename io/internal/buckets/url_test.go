package buckets

import (
	"strings"
	"testing"
)

func TestPaths(t *testing.T) {
	for path, want := range map[string]URL{
		"s3://b/out/a%2Fb#c":                      {"s3", "b", "out/a%2Fb#c", ""},
		"gs://b/day=0?/k=*/x?.csv?access_id=-":    {"gs", "b", "day=0?/k=*/x?.csv", "access_id=-"},
		"s3://b?endpoint=http://store/&region=eu": {"s3", "b", "", "endpoint=http://store/&region=eu"},
		"out/s3://b": {},
	} {
		if got, ok := Parse(path); got != want || ok != (want != URL{}) {
			t.Errorf("%s: got %#v, want %#v", path, got, want)
		}
	}
	u, _ := Parse("s3://me:secret@b/x?region=eu&endpoint=http://me:secret@store")
	if got := u.String() + u.EndpointOptions(); got != "s3://b/x?endpoint=http://store" {
		t.Error(got)
	}
}

// No object store driver is linked into this test binary.
func TestMissingDriverErrorListsTheImports(t *testing.T) {
	for path, want := range map[string]string{
		"s3://b/x":     `import _ "github.com/millrace/millrace/objectstore/blobs" and _ "gocloud.dev/blob/s3blob"`,
		"gs://b/x":     "gocloud.dev/blob/gcsblob",
		"azblob://b/x": "gocloud.dev/blob/azureblob",
		"s3a://b/x":    "s3://, gs:// and azblob:// are available",
		"file:///x":    "without file://",
	} {
		if u, _ := Parse(path); u.Check() == nil || !strings.Contains(u.Check().Error(), want) {
			t.Errorf("%s: got %v, want %s", path, u.Check(), want)
		}
	}
}
