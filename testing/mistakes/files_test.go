package mistakes_test

import (
	"time"

	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

func readPath(path string) func(*model.Pipeline) {
	return func(p *model.Pipeline) { textio.Read(p, path, textio.Options{}) }
}

func writePath(path string, o textio.WriteOptions) func(*model.Pipeline) {
	return func(p *model.Pipeline) { textio.Write(transforms.Create(p, "a"), path, o) }
}

func follow(f files.Follow) func(*model.Pipeline) {
	return func(p *model.Pipeline) { textio.Read(p, "*.log", textio.Options{Follow: &f}) }
}

func itself(s string) string { return s }

func writeBy(by folders.By[string], line func(string) string) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		textio.WriteBy(transforms.Create(p, "a"), "out", by, line, textio.WriteOptions{})
	}
}

var places = []mistake{
	{"a bucket without its driver", readPath("s3://logs/*")},
	{"a bucket with credentials", readPath("s3://id:secret@logs/*")},
	{"a bucket without a name", readPath("s3:///logs/*")},
	{"a bucket of an unknown kind", readPath("ftp://logs/*")},
	{"a bucket with broken options", readPath("s3://logs/a?region=%zz")},
	{"a URL of a local file", readPath("file:///logs/*")},
	{"a path that goes up in a bucket", writePath("s3://logs/a/../b", textio.WriteOptions{})},
	{"a path in a bucket that is no UTF-8", writePath("s3://logs/\xff", textio.WriteOptions{})},
	{"negative limits of files", writePath("out", textio.WriteOptions{MaxFileBytes: -1, MaxOpenFiles: -1})},
	{"following with a negative duration", follow(files.Follow{Every: -1})},
	{"following that forgets too soon", follow(files.Follow{Forget: time.Second})},
	{"following with and without the clock", follow(files.Follow{Delay: time.Hour, IgnoreClock: true})},
	{"folders without levels", writeBy(nil, itself)},
	{"folders without lines", writeBy(folders.By[string]{{Name: "key", Key: itself}}, nil)},
	{"folders with wrong levels", writeBy(folders.By[string]{
		{Name: "key", Key: itself},
		{Name: "key", Time: time.DateOnly},
		{Name: "zoned", Key: itself, Zone: time.UTC},
		{Name: "nothing"},
	}, itself)},
	{"folders with wrong names", writeBy(folders.By[string]{
		{Name: "a b", Key: itself},
		{Name: "deep", Time: "2006/01"},
		{Name: "day", Time: "YYYY"},
	}, itself)},
}
