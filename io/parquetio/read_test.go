package parquetio_test

import (
	"bytes"
	"errors"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/io/parquetio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/testing/sourcetest"
)

type event struct {
	ID   int64
	At   time.Time
	Note string  `parquet:",optional"`
	Tags []int64 `parquet:",optional"`
}

type options = parquetio.Options[event]

func hour(h int) time.Time { return time.Date(2024, 1, 1, h, 0, 0, 0, time.UTC) }

func hours(from, until int) (events []event) {
	for h := from; h < until; h++ {
		events = append(events, event{ID: int64(h), At: hour(h)})
	}
	return events
}

func put(t testing.TB, dir, name string, content []byte) string {
	t.Helper()
	path := filepath.Join(dir, name)
	must(t, os.MkdirAll(filepath.Dir(path), 0o777))
	must(t, os.WriteFile(path, content, 0o666))
	return path
}

// fileOf writes events with the Parquet library, in small pages and in row groups of groupRows rows.
func fileOf(t testing.TB, events []event, groupRows int64, page int) []byte {
	var b bytes.Buffer
	w := parquet.NewWriter(&b, parquet.SchemaOf(event{}), parquet.MaxRowsPerRowGroup(groupRows), parquet.PageBufferSize(page))
	for _, e := range events {
		must(t, w.Write(e))
	}
	must(t, w.Close())
	return b.Bytes()
}

func tagged(n int) []event {
	events := hours(0, n)
	for i := range events {
		events[i].Note, events[i].Tags = strings.Repeat(string(rune('a'+i%26)), i%7), slices.Repeat([]int64{int64(i)}, 1+i%4)
	}
	return events
}

func TestSourceContract(t *testing.T) {
	dir, want := t.TempDir(), tagged(20)
	put(t, dir, "a.parquet", fileOf(t, want[:14], 4, 16))
	put(t, dir, "b.parquet", fileOf(t, want[14:], 9, 16))
	put(t, dir, "none.parquet", fileOf(t, nil, 9, 16))
	put(t, dir, "_started_1", []byte("{}"))
	if !thorough.Quick() {
		sourcetest.Check(t, parquetio.Source(dir+"/*", options{MinSplitBytes: 16}), want)
	}
	sourcetest.Check(t, parquetio.Source(dir+"/*", options{MinSplitBytes: 16, TimeColumn: "at", From: hour(5), Until: hour(11)}), want[5:11])
}

func TestEachRowIsReadOnceWhereverReadingStops(t *testing.T) {
	dir := t.TempDir()
	readtest.CheckWithFewerCases(t, func(r *rapid.T) {
		want := tagged(rapid.IntRange(1, 60).Draw(r, "rows"))
		path := put(t, dir, "a.parquet", fileOf(t, want, rapid.Int64Range(1, 30).Draw(r, "rows in a group"), 16))
		if got := readtest.ReadWithRestarts(r, parquetio.Source(path, options{MinSplitBytes: 16})); !reflect.DeepEqual(got, want) {
			r.Fatalf("read %v", got)
		}
	})
}

func TestEachRowGroupCanBeASplit(t *testing.T) {
	src := parquetio.Source("testdata/hours.parquet", options{MinSplitBytes: 16})
	splits, err := src.Splits(t.Context(), 16)
	must(t, err)
	var groups [][]event
	for _, split := range splits {
		if rows := readRemainingRows(t, src, split); rows != nil {
			groups = append(groups, rows)
		}
	}
	wantEqual(t, groups, [][]event{hours(0, 3), hours(3, 6), hours(6, 9), hours(9, 12)})
}

func readRemainingRows(t *testing.T, src source.Source[event], split source.Split) (rows []event) {
	r, err := src.Open(t.Context(), split)
	must(t, err)
	defer r.Close()
	for status := (source.Status{}); !status.Done; must(t, err) {
		status, err = r.Read(t.Context(), 10, func(e *event, _ model.Timestamp) { rows = append(rows, *e) })
	}
	return rows
}

func TestARangeOfEventTimeHasItsRowsWithOrWithoutStatistics(t *testing.T) {
	for _, name := range []string{"hours", "hours-bare", "hours-int96"} {
		for _, o := range []options{{TimeColumn: "at"}, {EventTime: func(e event) model.Timestamp { return model.TimestampOf(e.At) }}} {
			for from := range 12 {
				o.From, o.Until = hour(from), hour(from+2)
				wantEqual(t, readtest.ReadAll(t, parquetio.Source("testdata/"+name+".parquet", o), 1), hours(from, min(from+2, 12)))
			}
		}
	}
}

func TestRowGroupsOutsideOfTheRangeAreNotDecoded(t *testing.T) {
	b := content(t, "testdata/hours.parquet")
	clear(b[4:100]) // corrupt the first row group
	path := put(t, t.TempDir(), "a.parquet", b)
	wantEqual(t, readtest.ReadAll(t, parquetio.Source(path, options{TimeColumn: "at", From: hour(3)}), 1), hours(3, 12))
	_, err := readtest.TryReadAll(parquetio.Source(path, options{TimeColumn: "at", From: hour(2)}), 1)
	wantErrorContaining(t, err, "corrupt")
}

func TestOnlyNeededColumnsAreReadInLargeRequests(t *testing.T) {
	events, random := hours(0, 8000), rand.New(rand.NewPCG(1, 2))
	for i := range events {
		events[i].Note = strings.Repeat(string(rune('a'+random.IntN(26))), 1500)
	}
	file := fileOf(t, events, 2000, 8<<10)
	var read, requests int
	counting := readerFunc(func(b []byte, at int64) (int, error) {
		read, requests = read+len(b), requests+1
		return bytes.NewReader(file).ReadAt(b, at)
	})
	type narrow struct {
		ID int64
		At time.Time
	}
	for name, c := range map[string]struct {
		row                   reflect.Type
		opts                  parquetio.Options[any]
		rows, bytes, requests int
	}{
		"everything":    {reflect.TypeFor[event](), parquetio.Options[any]{}, 8000, len(file) + 64<<10, 1 + 4*5},
		"two columns":   {reflect.TypeFor[narrow](), parquetio.Options[any]{}, 8000, len(file) / 50, 1 + 4},
		"one row group": {reflect.TypeFor[event](), parquetio.Options[any]{TimeColumn: "At", From: hour(2000), Until: hour(4000)}, 2000, len(file)/4 + 64<<10, 1 + 5},
	} {
		read, requests = 0, 0
		rows, err := parquetio.Scan(c.row, c.opts, counting, int64(len(file)))
		t.Logf("%s: %d of %d bytes in %d requests", name, read, len(file), requests)
		if err != nil || rows != c.rows || read > c.bytes || requests > c.requests {
			t.Errorf("%s: %d rows, %v; want %+v", name, rows, err, c)
		}
	}

	lost := errors.New("the connection is lost")
	for _, fail := range []func() error{func() error { return lost }, func() error { panic("oops") }} {
		_, err := parquetio.Scan(reflect.TypeFor[event](), parquetio.Options[any]{}, readerFunc(func(b []byte, at int64) (int, error) {
			if len(b) > 1<<20 { // fail only the large reads, which the Parquet library makes
				return 0, fail()
			}
			return counting(b, at)
		}), int64(len(file)))
		if errors.Is(err, lost) == strings.Contains(err.Error(), "corrupt") {
			t.Errorf("a panic should count as corruption, and a storage failure should not: %v", err)
		}
	}
}

func TestAFileThatCannotBeReadIsNamed(t *testing.T) {
	good := content(t, "testdata/hours.parquet")
	edited := func(edit func(*format.RowGroup)) []byte {
		return withFooter(t, good, func(m *format.FileMetaData) { edit(&m.RowGroups[1]) })
	}
	for want, bad := range map[string][]byte{
		"file is empty":           nil,
		"truncated":               good[:len(good)-20],
		"not a Parquet file":      []byte("id,at\n1,2\n"),
		"encrypted":               []byte("PARE........PARE"),
		"compressed as a whole":   {0x1f, 0x8b, 8, 0},
		"corrupt":                 append(bytes.Repeat([]byte{0xff}, 100), good[100:]...),
		"compressed with LZO":     edited(func(g *format.RowGroup) { g.Columns[0].MetaData.Codec = format.LZO }),
		"rows in other files":     edited(func(g *format.RowGroup) { g.Columns[0].FilePath = "x" }),
		"fewer values":            edited(func(g *format.RowGroup) { g.NumRows++ }),
		"9 of the file's 12 rows": edited(func(g *format.RowGroup) { g.NumRows = 0 }),
		"more values":             withFooter(t, good, func(m *format.FileMetaData) { m.RowGroups[1].NumRows--; m.NumRows-- }),
		`no column "ID"`:          content(t, "testdata/odd.parquet"),
	} {
		dir := t.TempDir()
		put(t, dir, "a.parquet", good)
		path := put(t, dir, "b.parquet", bad)
		_, err := readtest.TryReadAll(parquetio.Source(dir+"/*", options{}), 1)
		wantErrorContaining(t, err, "parquetio: "+path, want)
	}
}

func TestSparkAuxiliaryFilesAreIgnored(t *testing.T) {
	dir, good := t.TempDir(), content(t, "testdata/hours.parquet")
	for name, b := range map[string][]byte{
		"_SUCCESS": nil, "_committed_1": []byte("{}"), "_metadata": good, "day=1/.part-0.parquet.crc": []byte("crc"),
		"day=1/part-0.parquet.crc": []byte("crc"), "day=1/part-0.parquet": good, "_temporary/0/part-0.parquet": good,
	} {
		put(t, dir, name, b)
	}
	wantEqual(t, readtest.ReadAll(t, parquetio.Source(dir+"/**/*", options{}), 1), hours(0, 12))
	wantEqual(t, readtest.ReadAll(t, parquetio.Source(dir+"/_temporary/*/*", options{}), 1), hours(0, 12))
	_, err := readtest.TryReadAll(parquetio.Source(dir+"/*", options{}), 1)
	wantErrorContaining(t, err, "**/*.parquet")
}

func TestFilesMayMoveAndMustNotChange(t *testing.T) {
	dir := t.TempDir()
	path := put(t, dir, "old/a.parquet", content(t, "testdata/hours.parquet"))
	src := parquetio.Source(dir+"/old/*", options{})
	splits, err := src.Splits(t.Context(), 1)
	must(t, err)
	r, err := src.Open(t.Context(), splits[0])
	must(t, err)
	defer r.Close()
	_, err = r.Read(t.Context(), 2, func(*event, model.Timestamp) {})
	must(t, err)

	put(t, dir, "new/a.parquet", content(t, path))
	moved := parquetio.Source(dir+"/new/*", options{})
	split, err := moved.(source.Movable).Moved(r.Position())
	must(t, err)
	wantEqual(t, readRemainingRows(t, moved, split), hours(2, 12))

	put(t, dir, "old/a.parquet", content(t, "testdata/hours-bare.parquet"))
	if _, err := src.Open(t.Context(), r.Position()); !errors.Is(err, source.ErrChanged) {
		t.Errorf("opened a changed file: %v", err)
	}
	for status := (source.Status{}); err == nil && !status.Done; {
		status, err = r.Read(t.Context(), 9, func(*event, model.Timestamp) {})
	}
	if !errors.Is(err, source.ErrChanged) {
		t.Errorf("continued reading a changed file: %v", err)
	}
}

func TestTheDescriptionHasTheRange(t *testing.T) {
	d, _ := source.As[source.Described](parquetio.Source("/in/*", options{TimeColumn: "at", From: hour(1)}))
	if got := d.Describe(); !strings.Contains(got, "Parquet, from 2024-01-01T01:00:00Z") {
		t.Error(got)
	}
}

func TestFollowedFilesAreReadOnceTheyAreComplete(t *testing.T) {
	var log bytes.Buffer
	ctx := ctxlog.WithLogger(t.Context(), slog.New(slog.NewTextHandler(&log, nil)))
	dir, now, events := t.TempDir(), hour(100), tagged(30)
	arrive := func(name string, b []byte) { must(t, os.Chtimes(put(t, dir, name, b), now, now)) }
	src := parquetio.Source(dir+"/*", options{TimeColumn: "at", Follow: &files.Follow{IgnoreClock: true}, AllowNoFiles: true})
	splits, err := src.Splits(ctx, 1)
	must(t, err)
	var got []event
	// after advances the clock and reads all available rows, restarting the reader after every two rows.
	after := func(d time.Duration) {
		now = now.Add(d)
		for status := (source.Status{}); status.ResumeAfter == 0; {
			r, err := src.Open(ctx, splits[0])
			must(t, err)
			readtest.MustAs[source.Clocked](r).AdvanceProcessingTime(model.TimestampOf(now))
			watermark := r.Watermark()
			status, err = r.Read(ctx, 2, func(e *event, at model.Timestamp) {
				if got = append(got, *e); at != model.TimestampOf(e.At) || at < watermark {
					t.Errorf("%v was emitted with timestamp %v, with the watermark at %v", e, at, watermark)
				}
			})
			splits[0] = r.Position()
			must(t, errors.Join(err, r.Close()))
		}
	}
	second := fileOf(t, events[10:20], 3, 16)
	arrive("a.parquet", fileOf(t, events[:10], 3, 16))
	arrive("_SUCCESS", nil)
	after(time.Second)
	wantEqual(t, len(got), 0)
	after(time.Minute)
	wantEqual(t, got, events[:10])

	// Trailing NULs would make the file look like a copy in progress, and each restart would wait for it again.
	arrive("b.parquet", bytes.TrimRight(second[:len(second)/2], "\x00"))
	after(2 * time.Minute)
	wantErrorContaining(t, errors.New(log.String()), "suspended a file", "b.parquet", "truncated")
	arrive("b.parquet", second)
	arrive("c.parquet", fileOf(t, events[20:], 3, 16))
	after(2 * time.Minute)
	after(2 * time.Minute)
	wantEqual(t, got, events)

	// A file is quarantined at its second row. Its remaining rows need a new name, because a replacement could repeat the first.
	later := tagged(36)[30:]
	got = nil
	arrive("d.parquet", withFooter(t, fileOf(t, later[:3], 1, 16), func(m *format.FileMetaData) { m.RowGroups[1].Columns[0].MetaData.TotalCompressedSize = 0 }))
	after(2 * time.Minute)
	wantEqual(t, got, later[:1])
	arrive("d.parquet", fileOf(t, later, 1, 16))
	after(2 * time.Minute)
	after(2 * time.Minute)
	wantErrorContaining(t, errors.New(log.String()), "d.parquet was rewritten")
	must(t, os.Remove(dir+"/d.parquet"))
	arrive("e.parquet", fileOf(t, later[1:], 1, 16))
	after(2 * time.Minute)
	after(2 * time.Minute)
	wantEqual(t, got, later)
}
