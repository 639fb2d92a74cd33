package jsonio_test

import (
	"encoding/json"
	"errors"
	"math"
	"os"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/io/jsonio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/sinktest"
	"github.com/millrace/millrace/transforms"
)

func TestFilesHaveEachRowOnce(t *testing.T) {
	places := 6
	if thorough.Quick() {
		places = 2
	}
	var rows []item
	for i := range 40 {
		rows = append(rows, item{N: int8(i), Text: "a\n"})
	}
	for name, opts := range map[string]jsonio.WriteOptions{
		"lines":        {},
		"small arrays": {Array: true, Shards: 2, MaxFileBytes: 200, Suffix: ".gz"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			sinktest.Check(t, rows, func(t testing.TB) sinktest.Place[item] {
				path := filepath.Join(t.TempDir(), "out")
				return sinktest.Place[item]{
					Sink: func() sink.Sink[item] { return jsonio.Sink[item](path, opts) },
					Read: func() ([]item, error) {
						return readtest.TryReadAll(jsonio.Source(path+"*", jsonio.Options[item]{AllowNoFiles: true}), 1)
					},
				}
			}, sinktest.Zombies(), sinktest.Places(places))
		})
	}
}

// writeAndReadFile writes the rows to a file and returns its content.
func writeAndReadFile[T any](t *testing.T, opts jsonio.WriteOptions, rows ...T) (string, error) {
	var p model.Pipeline
	path := filepath.Join(t.TempDir(), "out")
	opts.Shards = 1
	jsonio.Write(transforms.Create(&p, rows...), path, opts)
	err := direct.Run(t.Context(), &p)
	content, _ := os.ReadFile(path)
	return string(content), err
}

func TestWrittenJSON(t *testing.T) {
	want := func(want string) func(string, error) {
		return func(got string, err error) {
			t.Helper()
			if got != want || err != nil {
				t.Errorf("got %q, %v, want %q", got, err, want)
			}
		}
	}
	array := jsonio.WriteOptions{Array: true}
	want("{\"n\":0,\"text\":\"<a&b> ä\\\"\\n\\\\ufffd\"}\n")(writeAndReadFile(t, jsonio.WriteOptions{}, item{Text: "<a&b> ä\"\n\\ufffd"}))
	want("[\n{\"a\":1},\n2\n]\n")(writeAndReadFile(t, array, json.RawMessage("{\n\"a\": 1}"), json.RawMessage("2")))
	want("[]\n")(writeAndReadFile[item](t, array))

	replaced, _ := json.Marshal("a\xff") // whether U+FFFD is escaped depends on the version of Go
	want(string(replaced) + "\n")(writeAndReadFile(t, jsonio.WriteOptions{ReplaceInvalidUTF8: true}, "a\xff"))
}

func TestUnencodableValueIsAPermanentError(t *testing.T) {
	type row struct {
		Mean  float64 `json:"mean"`
		Small []float32
		More  map[string]*item
	}
	for want, r := range map[string]row{
		`"mean" of jsonio_test.row: value is NaN`:     {Mean: math.NaN()},
		`"Small.1" of jsonio_test.row: value is +Inf`: {Small: []float32{1, float32(math.Inf(1))}},
		`"More.a.text" of jsonio_test.row: "\xff"`:    {More: map[string]*item{"a": {Text: "\xff"}}},
	} {
		_, err := writeAndReadFile(t, jsonio.WriteOptions{}, r)
		wantErrorContaining(t, err, want)
		if _, ok := errors.AsType[model.PermanentError](err); !ok {
			t.Errorf("%v is not permanent", err)
		}
	}
}

func TestTableRowsIncludeTheChangeKind(t *testing.T) {
	run := func(dir string, opts jsonio.WriteOptions) error {
		var p model.Pipeline
		prices := transforms.Table(transforms.Create(&p, model.KVOf("tea", 3), model.KVOf("tea", 4)))
		jsonio.WriteBy(transforms.Values(prices), dir+"/out", folders.By[int]{{Name: "k", Key: func(int) string { return "v" }}}, opts)
		return direct.Run(t.Context(), &p)
	}
	dir := t.TempDir()
	wantErrorContaining(t, run(dir, jsonio.WriteOptions{}), "jsonio.WriteOptions.ChangeColumn")
	err := run(dir, jsonio.WriteOptions{ChangeColumn: "change", Array: true, Shards: 1})
	content, _ := os.ReadFile(dir + "/k=v/out")
	if want := "[\n{\"change\":\"insert\",\"row\":3},\n{\"change\":\"delete\",\"row\":3},\n{\"change\":\"insert\",\"row\":4}\n]\n"; string(content) != want || err != nil {
		t.Errorf("got %q, %v", content, err)
	}
}
