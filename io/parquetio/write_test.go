package parquetio_test

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/io/parquetio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/testing/sinktest"
)

// write writes and commits rows in one checkpoint. The rows whose indexes are in retracted are written as retractions.
func write[T any](t testing.TB, s sink.Sink[T], rows []T, retracted ...int) {
	t.Helper()
	w, err := s.Open(t.Context(), sink.Shard{Of: 1})
	must(t, err)
	defer w.Close()
	for i := range rows {
		var m model.Meta
		m.Pane.Retraction = slices.Contains(retracted, i)
		must(t, w.Write(t.Context(), &rows[i], &m))
	}
	prepared, err := w.Prepare(t.Context())
	must(t, err)
	must(t, s.Commit(t.Context(), []sink.Committable{{Data: prepared}}))
}

func footer(t *testing.T, path string) *parquet.File {
	b := content(t, path)
	f, err := parquet.OpenFile(bytes.NewReader(b), int64(len(b)))
	must(t, err)
	return f
}

// manyKinds returns enough rows to fill several pages and overflow a dictionary.
func manyKinds() []kinds {
	rows := slices.Repeat(allKinds(), 12_000)
	for i := 0; i < len(rows); i += 3 {
		rows[i].Note = new(fmt.Sprintf("%0150d", i))
	}
	return rows
}

func TestWriteReadRoundTrip(t *testing.T) {
	for name, codec := range map[string]parquetio.Codec{"SNAPPY": parquetio.Snappy, "ZSTD": parquetio.Zstd, "GZIP": parquetio.Gzip, "UNCOMPRESSED": parquetio.Uncompressed} {
		path := filepath.Join(t.TempDir(), "out")
		write(t, parquetio.Sink[kinds](path, parquetio.WriteOptions{Shards: 1, Compression: codec}), allKinds())
		wantEqual(t, readtest.ReadAll(t, parquetio.Source(path+".parquet", parquetio.Options[kinds]{}), 1), allKinds())
		wantEqual(t, footer(t, path+".parquet").Metadata().RowGroups[0].Columns[0].MetaData.Codec.String(), name)
	}
}

// As a bound, such a text would make a page header exceed the limits of this package and of Arrow, and enlarge the footer.
func TestALongTextIsReadBack(t *testing.T) {
	path := filepath.Join(t.TempDir(), "out")
	want := allKinds()[:1]
	want[0].Note = new(strings.Repeat("x", 5<<20))
	write(t, parquetio.Sink[kinds](path, parquetio.WriteOptions{Shards: 1}), want)
	wantEqual(t, readtest.ReadAll(t, parquetio.Source(path+".parquet", parquetio.Options[kinds]{}), 1), want)
	if size := len(content(t, path+".parquet")); size > 1<<20 {
		t.Errorf("the file has %d bytes, although its text is compressible", size)
	}
}

func TestRowsKeepTheirValuesWhileLaterPagesAreRead(t *testing.T) {
	path, want := filepath.Join(t.TempDir(), "out"), manyKinds()
	write(t, parquetio.Sink[kinds](path, parquetio.WriteOptions{Shards: 1}), want)
	got := readtest.ReadAll(t, parquetio.Source(path+".parquet", parquetio.Options[kinds]{}), 1)
	wantEqual(t, len(got), len(want))
	for i := 0; i < len(got); i += 499 {
		wantEqual(t, got[i], want[i])
	}
}

func TestOtherProgramsReadTheOutput(t *testing.T) {
	python := os.Getenv("MILLRACE_PYTHON")
	if python == "" {
		t.Skip("set MILLRACE_PYTHON to a Python with pyarrow and duckdb")
	}
	dir := t.TempDir()
	for _, codec := range []parquetio.Codec{parquetio.Snappy, parquetio.Zstd, parquetio.Gzip, parquetio.Uncompressed} {
		write(t, parquetio.Sink[kinds](fmt.Sprint(dir, "/", codec), parquetio.WriteOptions{Shards: 1, Compression: codec, RowGroupBytes: 2 << 20}), manyKinds())
	}
	if out, err := exec.CommandContext(t.Context(), python, "testdata/check.py", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

func TestFilesAndRowGroupsEndAtTheirSizes(t *testing.T) {
	const fileBytes, groupBytes = 400 << 10, 100 << 10
	dir, want := t.TempDir(), tagged(30_000)
	write(t, parquetio.Sink[event](dir+"/out", parquetio.WriteOptions{Shards: 1, Compression: parquetio.Uncompressed, MaxFileBytes: fileBytes, RowGroupBytes: groupBytes}), want)
	paths, _ := filepath.Glob(dir + "/*")
	if len(paths) < 3 {
		t.Fatalf("the files are %q", paths)
	}
	for _, path := range paths[:len(paths)-1] {
		if f := footer(t, path); f.Size() < fileBytes*3/4 || f.Size() > fileBytes*11/10 || len(f.RowGroups()) < 3 {
			t.Errorf("%s has %d bytes in %d row groups", path, f.Size(), len(f.RowGroups()))
		}
	}
	wantEqual(t, len(readtest.ReadAll(t, parquetio.Source(dir+"/*", options{}), 1)), len(want))
	wantEqual(t, readtest.ReadAll(t, parquetio.Source(dir+"/*", options{TimeColumn: "at", From: hour(20_000), Until: hour(20_005)}), 1), want[20_000:20_005])
}

var byNote = folders.By[event]{{Name: "note", Key: func(e event) string { return e.Note[:min(1, len(e.Note))] }}}

func TestFilesHaveEachRowOnce(t *testing.T) {
	places := 5
	if thorough.Quick() {
		places = 2
	}
	for name, open := range map[string]func(string) sink.Sink[event]{
		"shards": func(path string) sink.Sink[event] {
			return parquetio.Sink[event](path, parquetio.WriteOptions{Shards: 2})
		},
		"keys": func(path string) sink.Sink[event] { return parquetio.SinkBy(path, byNote, parquetio.WriteOptions{}) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			sinktest.Check(t, tagged(24), func(t testing.TB) sinktest.Place[event] {
				dir := t.TempDir()
				return sinktest.Place[event]{
					Sink: func() sink.Sink[event] { return open(dir + "/out") },
					Read: func() ([]event, error) {
						return readtest.TryReadAll(parquetio.Source(dir+"/**/*", options{AllowNoFiles: true}), 1)
					},
				}
			}, sinktest.Zombies(), sinktest.Places(places))
		})
	}
}

func TestKeysBeyondTheOpenFilesGetOneFileEach(t *testing.T) {
	dir, want := t.TempDir(), tagged(20_000)
	write(t, parquetio.SinkBy(dir+"/out", byNote, parquetio.WriteOptions{MaxOpenFiles: 1}), want)
	paths, _ := filepath.Glob(dir + "/*/*.parquet")
	wantEqual(t, len(paths), 27)
	got := readtest.ReadAll(t, parquetio.Source(dir+"/*/*", options{}), 1)
	slices.SortFunc(got, func(a, b event) int { return cmp.Compare(a.ID, b.ID) })
	wantEqual(t, fmt.Sprint(got) == fmt.Sprint(want), true)
}

func TestRetractionsNeedAChangeColumn(t *testing.T) {
	path := filepath.Join(t.TempDir(), "out")
	takes, option := parquetio.Sink[event](path, parquetio.WriteOptions{}).(sink.Changing).Changelog()
	wantEqual(t, []any{takes, option}, []any{sink.Appends, "parquetio.WriteOptions.ChangeColumn"})

	write(t, parquetio.Sink[event](path, parquetio.WriteOptions{Shards: 1, ChangeColumn: "change"}), append(hours(1, 2), hours(1, 3)...), 1)
	b := content(t, path+".parquet")
	rows, err := parquetio.ReadFirstRows(rowOf("", "change"), bytes.NewReader(b), int64(len(b)), 3)
	must(t, err)
	wantEqual(t, fmt.Sprint(rows[0], rows[1], rows[2]), "{insert} {delete} {insert}")
	wantEqual(t, readtest.ReadAll(t, parquetio.Source(path+".parquet", options{}), 1), append(hours(1, 2), hours(1, 3)...))
}

func TestValueThatNoColumnHoldsIsRejected(t *testing.T) {
	for want, edit := range map[string]func(*kinds){
		"kinds.Items[].Name is \"\\xff\"": func(k *kinds) { k.Items[1].Name = "\xff" },
		"only 1677 to 2262":               func(k *kinds) { k.Nano = time.Time{} },
		"outside of the years":            func(k *kinds) { k.At = k.At.AddDate(9000, 0, 0) },
		"at most 18 digits":               func(k *kinds) { k.Cents = math.MinInt64 },
	} {
		row := allKinds()[0]
		edit(&row)
		wantErrorContaining(t, parquetio.Encode(&row), want)
	}
	wantErrorContaining(t, parquetio.Encode(&struct {
		D time.Duration `parquet:",unit=s"`
	}{time.Millisecond}), "not a multiple of its unit")
}

func TestOnlyThisPackageLinksTheLibrary(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "lists all packages")
	out, err := exec.CommandContext(t.Context(), "go", "list", "-f", "{{.ImportPath}} {{.Deps}}", "github.com/millrace/millrace/...").Output()
	must(t, err)
	for line := range strings.Lines(string(out)) {
		name, deps, _ := strings.Cut(line, " ")
		if imports := strings.Contains(line, "io/parquetio"); strings.Contains(deps, "parquet-go") != imports || imports && strings.HasSuffix(name, "/millrace") {
			t.Errorf("%s links the library", name)
		}
	}
}
