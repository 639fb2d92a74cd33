package filetable

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/internal/filesink"
	"github.com/millrace/millrace/io/internal/wording"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// A writing is the insertion into a table.
type writing struct {
	*script.Table
	files        *filesink.Files
	changeColumn string
	isCopy       bool
}

// An encoder appends a row to a file. It is stateless, and may call [value.Fail].
type encoder func(dst []byte, row value.Row) []byte

// outputName splits the path of a sink where the numbers of shards and parts go.
func outputName(t *script.Table) (base, suffix string) {
	name := t.Required("path")

	// For a URL such as s3://b/out.csv?endpoint=http://store:9000, b1ae837f needed a format, and appended the numbers to
	// out.csv. The checkpoints of such jobs list files by those names, and their consumers match them.
	if t.Has("format") && path.Ext(name) == "" {
		return name, ""
	}

	base, extension, compressed := splitName(name)
	return base, extension + compressed
}

func write(t *script.Table, f format, out script.Output) error {
	base, suffix := outputName(t)
	w := &writing{t, &filesink.Files{Name: script.FileConnector, Path: base, Language: wording.SQL, Options: filesink.Options{
		Suffix: suffix, Shards: t.Int("shards", 1), Overwrite: t.Bool("overwrite"), MaxFileBytes: int64(t.Int("max_file_bytes", 0)),
	}}, t.Text("change_column", ""), out.IsCopy}
	switch {
	case base == "-" || base == "/dev/stdout" || strings.ContainsAny(base, "*"):
		t.Fail("path", "writing needs the name of a file, such as 'out/totals.csv'; to print rows, use SELECT")
	case encoding(t) != charset.Auto:
		t.Fail("encoding", "files are written in UTF-8; remove the option encoding")
	case slices.ContainsFunc(t.Columns, func(c value.Field) bool { return strings.EqualFold(c.Name, w.changeColumn) }):
		t.Fail("change_column", "%s already has a column %s; choose another name, which the table does not declare", t.Name, w.changeColumn)
	case out.Updating && w.changeColumn == "":
		return errors.New("the query updates its rows, and a file cannot change them; add change_column = 'change' to the table to write each insert and delete, or group by a window")
	}
	encode := f.output(w)
	w.files.Format += fmt.Sprintf(", columns %v, changes in %q", value.Type{Kind: value.Struct, Fields: t.Columns}, w.changeColumn)
	if err := w.files.Validate(); err != nil {
		return err
	}
	transforms.Write(out.Rows, filesink.New(w.files, func() filesink.Encoder[plan.Pair] {
		return func(dst []byte, row *plan.Pair) (_ []byte, err error) {
			defer value.Catch(&err)
			return encode(dst, row.Value), nil
		}
	}), model.Name(out.Name))
	return nil
}
