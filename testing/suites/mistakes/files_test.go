package mistakes_test

import (
	"time"

	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/parquetio"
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
	{"credentials in a bucket URL", readPath("s3://id:secret@logs/*")},
	{"a bucket without a name", readPath("s3:///logs/*")},
	{"an unknown URL scheme", readPath("ftp://logs/*")},
	{"a malformed query in a bucket URL", readPath("s3://logs/a?region=%zz")},
	{"a URL of a local file", readPath("file:///logs/*")},
	{"a bucket path with a .. segment", writePath("s3://logs/a/../b", textio.WriteOptions{})},
	{"a bucket path with invalid UTF-8", writePath("s3://logs/\xff", textio.WriteOptions{})},
	{"negative file limits", writePath("out", textio.WriteOptions{MaxFileBytes: -1, MaxOpenFiles: -1})},
	{"standard input with Follow", func(p *model.Pipeline) { textio.Read(p, "-", textio.Options{Follow: &files.Follow{}}) }},
	{"standard input as Parquet", func(p *model.Pipeline) { parquetio.Read(p, "-", parquetio.Options[flight]{}) }},
	{"negative Follow.Every", follow(files.Follow{Every: -1})},
	{"Follow.Forget too short", follow(files.Follow{Forget: time.Second})},
	{"Follow.Delay with IgnoreClock", follow(files.Follow{Delay: time.Hour, IgnoreClock: true})},
	{"Follow.FollowClock with IgnoreClock", follow(files.Follow{FollowClock: time.Hour, IgnoreClock: true})},
	{"WriteBy without levels", writeBy(nil, itself)},
	{"WriteBy with a nil line function", writeBy(folders.By[string]{{Name: "key", Key: itself}}, nil)},
	{"WriteBy with invalid levels", writeBy(folders.By[string]{
		{Name: "key", Key: itself},
		{Name: "key", Time: time.DateOnly},
		{Name: "zoned", Key: itself, Zone: time.UTC},
		{Name: "nothing"},
	}, itself)},
	{"WriteBy with invalid level names and layouts", writeBy(folders.By[string]{
		{Name: "a b", Key: itself},
		{Name: "deep", Time: "2006/01"},
		{Name: "day", Time: "YYYY"},
	}, itself)},
}
