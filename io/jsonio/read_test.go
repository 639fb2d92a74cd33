package jsonio_test

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/io/jsonio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/sourcetest"
)

type item struct {
	N    int8     `json:"n"`
	Text string   `json:"text"`
	Tags []string `json:"tags,omitempty"`
	Next *item    `json:"next,omitempty"`
}

var items = []item{{N: 1, Text: `a "],\`, Tags: []string{"x", "y"}}, {N: 2, Text: "ä≛😀\n", Next: &item{N: 9}}, {}, {N: 4, Tags: []string{"z"}}}

func file(t testing.TB, content string) string {
	path := filepath.Join(t.TempDir(), "in")
	if err := os.WriteFile(path, []byte(content), 0o666); err != nil {
		t.Fatal(err)
	}
	return path
}

func wantEqual[T any](t readtest.TB, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("-want +got:\n%s", diff)
	}
}

func wantErrorContaining(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}

// layouts returns the JSON text of items in each supported layout.
func layouts() map[string]string {
	var lines, pretty []string
	for _, it := range items {
		a, _ := json.Marshal(it)
		b, _ := json.MarshalIndent(it, "", "  ")
		lines, pretty = append(lines, string(a)), append(pretty, string(b))
	}
	return map[string]string{
		"lines":        "\n" + strings.Join(lines, "\r\n \r\n"),
		"array":        "[" + strings.Join(lines, ",") + "]",
		"pretty array": " [\r\n" + strings.Join(pretty, " ,\n") + "\n]\n",
		"arrays":       "[]\n[" + strings.Join(lines, "]\n[") + "]\n[ ]",
		"pretty":       strings.Join(pretty, "\n") + "\n",
		"glued":        strings.Join(lines, ""),
	}
}

var storages = map[string]func(string) string{
	"plain": func(s string) string { return s },
	"mark":  func(s string) string { return "\ufeff" + s },
	"UTF-16LE": func(s string) string {
		var b []byte
		for _, u := range utf16.Encode([]rune("\ufeff" + s)) {
			b = append(b, byte(u), byte(u>>8))
		}
		return string(b)
	},
	"UTF-16BE": func(s string) string {
		var b []byte
		for _, u := range utf16.Encode([]rune("\ufeff" + s)) {
			b = append(b, byte(u>>8), byte(u))
		}
		return string(b)
	},
	"gzip": func(s string) string {
		var b bytes.Buffer
		z := gzip.NewWriter(&b)
		z.Write([]byte(s))
		z.Close()
		return b.String()
	},
}

func TestEachRowIsReadOnceInEachLayout(t *testing.T) {
	for layout, text := range layouts() {
		for storage, store := range storages {
			if thorough.Quick() && storage != "plain" && layout != "pretty array" {
				continue
			}
			t.Run(layout+" "+storage, func(t *testing.T) {
				// The buffer is smaller than the file.
				src := jsonio.Source(file(t, store(text)), jsonio.Options[item]{MinSplitBytes: 16, MaxRecordBytes: 160})
				sourcetest.Check(t, src, items)
				readtest.CheckWithFewerCases(t, func(t *rapid.T) { wantEqual(t, readtest.ReadWithRestarts(t, src), items) })
			})
		}
	}
}

func TestLargeLineFilesAreSplit(t *testing.T) {
	splits, err := jsonio.Source(file(t, layouts()["lines"]), jsonio.Options[item]{MinSplitBytes: 16}).Splits(t.Context(), 4)
	if err != nil || len(splits) != 4 {
		t.Errorf("%d splits, %v", len(splits), err)
	}
}

func TestTruncatedArrayIsAnError(t *testing.T) {
	text := layouts()["array"]
	for n := 1; n < len(text); n++ {
		_, err := tryReadRows[item](t, text[:n])
		wantErrorContaining(t, err, "truncated")
	}
}

func tryReadRows[T any](t testing.TB, content string, opts ...jsonio.Options[T]) ([]T, error) {
	return readtest.TryReadAll(jsonio.Source(file(t, content), append(opts, jsonio.Options[T]{})[0]), 1)
}

// tryReadRowsUntyped is like try, for row types that few test cases use. It avoids compiling a source for the type.
func tryReadRowsUntyped[T any](t testing.TB, content string, opts ...jsonio.Options[T]) ([]T, error) {
	return jsonio.Rows(file(t, content), append(opts, jsonio.Options[T]{})[0])
}

func errorOf[T any](_ T, err error) error { return err }

func TestRowsThatAreArrays(t *testing.T) {
	for content, want := range map[string][][]int{
		"[1,2]\n[3]\n": {{1, 2}, {3}}, "[[1,2],[3]]": {{1, 2}, {3}}, "[1,2]": {{1, 2}}, "[]\n[3]": {{}, {3}}, "[\n[]\n]": {{}},
	} {
		got, err := tryReadRowsUntyped[[]int](t, content)
		wantEqual(t, err, nil)
		wantEqual(t, got, want)
	}
	wantErrorContaining(t, errorOf(tryReadRowsUntyped[[]int](t, "[]")), "set Layout")
	wantErrorContaining(t, errorOf(tryReadRowsUntyped[any](t, "[1,2]")), "set Layout")
	got, err := tryReadRowsUntyped(t, "[1,2]", jsonio.Options[any]{Layout: jsonio.Array})
	wantEqual(t, err, nil)
	wantEqual(t, got, []any{1.0, 2.0})
}

func TestRowsShareNoMemory(t *testing.T) {
	type row struct {
		Raw   json.RawMessage
		Map   map[string]*item
		Items []item
		Bytes []byte
		Any   any
	}
	var text []byte
	var want []row
	for i := range 3000 {
		it, name := items[i%4], fmt.Sprint("k", i)
		want = append(want, row{fmt.Append(nil, i), map[string]*item{name: &it}, []item{it, items[i%3]}, []byte(name), name})
		line, _ := json.Marshal(want[i])
		text = append(append(text, line...), '\n')
	}
	if got, err := tryReadRows(t, string(text), jsonio.Options[row]{MaxRecordBytes: 1000}); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%d rows differ from those written, %v", len(got), err)
	}
}

func TestErrorsNameTheCause(t *testing.T) {
	type timed struct {
		At   time.Time `json:"at"`
		Text string    `json:"text"`
		MS   int64     `json:"ms"`
	}
	type o = jsonio.Options[item]
	type at = jsonio.Options[timed]
	for want, err := range map[string]error{
		`in:2: the row at byte 8: row is null`:                      errorOf(tryReadRows[item](t, "{\"n\":1}\nnull")),
		`which are n, text, tags, next; it has `:                    errorOf(tryReadRowsUntyped[*item](t, `{"data":[{"n":1}]}`)),
		`none of the fields`:                                        errorOf(tryReadRows[item](t, `{}`)),
		`"next.n": the number 300 of JSON does not fit`:             errorOf(tryReadRows[item](t, `{"next":{"n":300}}`)),
		`the number 1.5 of JSON does not fit into`:                  errorOf(tryReadRows[item](t, `{"n":1.5}`)),
		`the number 28446744073709551616 of JSON does not fit into`: errorOf(tryReadRowsUntyped[uint64](t, `28446744073709551616`)),
		`invalid character '\x00'`:                                  errorOf(tryReadRows[item](t, "{\"n\":1}\x00\x00{\"n\":2}")),
		`not UTF-8; set Encoding`:                                   errorOf(tryReadRows[item](t, "{\"text\":\"\xe4\"}")),
		`set Layout to jsonio.Sequence`:                             errorOf(tryReadRows[item](t, "{\"n\":1}\n{\n\"n\":2}")),
		`looks like CSV`:                                            errorOf(tryReadRows[item](t, "\"n\",\"text\"\n1,a\n")),
		`is a Parquet file`:                                         errorOf(tryReadRows[item](t, "PAR1\x15\x04")),
		`if the file is not UTF-8, set Encoding`:                    errorOf(tryReadRows[item](t, "{\x00}\x00")),
		`in:2: at byte 10: expected an array`:                       errorOf(tryReadRows[item](t, "[{\"n\":1}]\n,{\"n\":2}]")),
		`do not match`:                                              errorOf(tryReadRows[item](t, `[{"n":1}},{"n":2}]`)),
		`raise MaxRecordBytes`:                                      errorOf(tryReadRows(t, layouts()["array"], o{MaxRecordBytes: 20})),
		`"next.x": jsonio_test.item has no such`:                    errorOf(tryReadRows(t, `{"N":1,"\u006eext":{"x":2}}`, o{RefuseUnknown: true})),
		`"next.text": value is missing`:                             errorOf(tryReadRows(t, `{"n":1,"text":"}","next":{"n":2}}`, o{RefuseMissing: true})),
		`"n": value is null`:                                        errorOf(tryReadRows(t, `{"tags":null, "n" : null }`, o{RefuseMissing: true})),
		`field "at": parsing time`:                                  errorOf(tryReadRowsUntyped[timed](t, `{"ms":1,"at":"noon"}`)),
		`its fields in JSON are at, text, ms`:                       errorOf(tryReadRowsUntyped(t, "", at{TimeField: "At"})),
		`is a number; set TimeUnit`:                                 errorOf(tryReadRowsUntyped(t, "", at{TimeField: "ms"})),
		`check TimeUnit`:                                            errorOf(tryReadRowsUntyped(t, `{"ms":1709208010000}`, at{TimeField: "ms", TimeUnit: time.Second})),
		`"ms": the event time is missing`:                           errorOf(tryReadRowsUntyped(t, `{"text":"a"}`, at{TimeField: "ms", TimeUnit: time.Second})),
		`"text": parsing time "noon"`:                               errorOf(tryReadRowsUntyped(t, `{"text":"noon"}`, at{TimeField: "text"})),
		`has no field that JSON can encode`:                         errorOf(tryReadRowsUntyped[struct{ n int }](t, "")),
	} {
		wantErrorContaining(t, err, want)
	}
	got, err := tryReadRows(t, "[{\"n\":0,\"text\":\"\xe4\",\"next\":null}]", o{RefuseMissing: true, RefuseUnknown: true, Encoding: charset.Windows1252})
	wantEqual(t, fmt.Sprint(got, err), "[{0 ä [] <nil>}] <nil>")
}

func TestBadRowsHaveTheirPosition(t *testing.T) {
	for content, want := range map[string]string{
		"{\"n\":1,\"te\n{\"n\":2}\n\n{\"text\":\"far too long for the limit\"}\n{\"n\":\"3\"}\n{\"n\":4}": "1:0: 4:20: 5:58:n ",
		"[{\"n\":\n2},\n {\"text\":\n7},null,{\"n\":4}]":                                                  "3:12:text 4:24: ",
	} {
		path := file(t, content)
		var p, q model.Pipeline
		var ignored, bad jsonio.BadRows
		opts := jsonio.Options[item]{MaxRecordBytes: 30}
		rows, err := direct.Collect(t.Context(), jsonio.Read(&p, path, opts, ignored.To()))
		wantEqual(t, fmt.Sprint(rows, err), "[{2  [] <nil>} {4  [] <nil>}] <nil>")
		jsonio.Read(&q, path, opts, bad.To())
		letters, err := direct.Collect(t.Context(), bad.Collection())
		got := ""
		for _, b := range letters {
			if got += fmt.Sprintf("%d:%d:%s ", b.Line, b.Offset, b.Field); b.File != path || b.Reason == "" || !strings.HasPrefix(content[b.Offset:], b.Raw) {
				t.Errorf("%+v", b)
			}
		}
		wantEqual(t, fmt.Sprint(got, err), want+"<nil>")
	}
}

func TestEventTimeByTheNameOfAField(t *testing.T) {
	type Meta struct {
		Pad  string
		When *time.Time `json:"when"`
	}
	type row struct {
		*Meta
		Text   string  `json:"a.b"`
		Float  float64 `json:"float"`
		Quoted string  `json:"quoted"`
		Inner  struct {
			Pad   int
			MS    int64
			Nanos *uint64
		} `json:"inner"`
	}
	const at = `"2024-02-29T13:00:10.25+01:00"`
	path := file(t, `{"when":`+at+`,"a.b":`+at+`,"float":1709208010.25,"quoted":"1709208010250000","inner":{"MS":1709208010250,"Nanos":1709208010250000000}}`)
	for name, unit := range map[string]time.Duration{"when": 0, "a.b": 0, "float": time.Second, "quoted": time.Microsecond, "inner.MS": time.Millisecond, "inner.Nanos": time.Nanosecond} {
		src := jsonio.Source(path, jsonio.Options[row]{TimeField: name, TimeUnit: unit})
		splits, err := src.Splits(t.Context(), 1)
		if err != nil {
			t.Fatal(err)
		}
		r, err := src.Open(t.Context(), splits[0])
		if err != nil {
			t.Fatal(err)
		}
		var got model.Timestamp
		_, err = r.Read(t.Context(), 9, func(_ *row, at model.Timestamp) { got = at })
		r.Close()
		wantEqual(t, fmt.Sprint(name, got, err), name+"2024-02-29T12:00:10.25Z <nil>")
	}
}

func TestAFollowedFileIsReadAsItGrows(t *testing.T) {
	for layout, text := range layouts() {
		path := file(t, "")
		src := jsonio.Source(path, jsonio.Options[item]{Follow: &files.Follow{Settle: time.Hour}})
		splits, err := src.Splits(t.Context(), 1)
		if err != nil {
			t.Fatal(err)
		}
		var got []item
		position, now := splits[0], model.TimestampOf(time.Now())
		read := func() { // each call opens a new reader
			r, err := src.Open(t.Context(), position)
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			for range 3 {
				now = now.Add(2 * time.Second)
				readtest.MustAs[source.Clocked](r).AdvanceProcessingTime(now)
				if _, err := r.Read(t.Context(), 99, func(v *item, _ model.Timestamp) { got = append(got, *v) }); err != nil {
					t.Fatal(err)
				}
			}
			if position = r.Position(); bytes.Contains(position.Position, []byte(`"aside"`)) {
				t.Fatalf("%s: the file was suspended: %s", layout, position.Position)
			}
		}
		for i := range len(text) + 1 {
			f, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
			if err != nil {
				t.Fatal(err)
			}
			f.WriteString((text + "\n")[i : i+1])
			f.Close()
			read()
		}
		wantEqual(t, got, items)
	}
}

// Every accepted line decodes as with the standard library.
func FuzzLines(f *testing.F) {
	for _, text := range layouts() {
		f.Add(text)
	}
	f.Add(`{"n":1,"text":"\ud83d\u00e4","x":[1e5,{"a":null}],"NEXT":{"tags":[]}}`)
	path := file(f, "")
	f.Fuzz(func(t *testing.T, text string) {
		if err := os.WriteFile(path, []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
		_, _ = readtest.TryReadAll(jsonio.Source(path, jsonio.Options[item]{RefuseMissing: true}), 1) // must terminate without panicking
		got, _ := readtest.TryReadAll(jsonio.Source(path, jsonio.Options[item]{Layout: jsonio.Lines}), 1)
		if len(got) == 0 || !strings.HasPrefix(text, "{") {
			return
		}
		var want item
		line, _, _ := strings.Cut(text, "\n")
		if err := json.Unmarshal([]byte(line), &want); err != nil || !reflect.DeepEqual(got[0], want) {
			t.Errorf("%q is read as %+v, want %+v, %v", line, got[0], want, err)
		}
	})
}
