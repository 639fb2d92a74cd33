package parquetio_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/io/parquetio"
	"github.com/millrace/millrace/model"
)

type item struct {
	Name  string
	Sizes []*int32
}

type kinds struct {
	ID     int
	Flag   bool
	Small  int8
	Huge   uint64
	Ratio  float32
	Note   *string
	Raw    []byte
	At     time.Time
	Milli  *time.Time `parquet:",unit=ms"`
	Nano   time.Time  `parquet:",unit=ns"`
	Day    time.Time  `parquet:",date"`
	Cents  int64      `parquet:"price,scale=2"`
	Items  []item
	Counts map[string]int64
	Best   *item
}

// allKinds returns the rows that testdata/make.py writes.
func allKinds() []kinds {
	at, old := time.Date(2024, 2, 29, 12, 30, 15, 123456000, time.UTC), time.Unix(0, -5e8).UTC()
	const day = 24 * time.Hour
	return []kinds{
		{1, true, -128, 0, 0.5, new("Grüße"), []byte{255, 0}, at, new(at.Truncate(time.Millisecond)), at.Add(789), at.Truncate(day), 1234,
			[]item{{"tea", []*int32{new(int32(1)), nil}}, {"jam", []*int32{}}}, map[string]int64{"a": 1, "b": 2}, &item{Name: "tea"}},
		{2, false, 0, 1 << 63, -1.25, nil, nil, old, &old, time.Unix(0, -1), old.Truncate(day), -5, []item{}, map[string]int64{}, nil},
		{3, true, 127, math.MaxUint64, 0, new(""), []byte{}, at, nil, time.Unix(0, 0), at.Truncate(day), 0, nil, nil, &item{Sizes: []*int32{new(int32(7))}}},
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantEqual(t testing.TB, got, want any) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%.3000s", diff)
	}
}

func wantErrorContaining(t testing.TB, err error, words ...string) {
	t.Helper()
	for _, w := range words {
		if err == nil || !strings.Contains(err.Error(), w) {
			t.Errorf("the error is %v; it should contain %q", err, w)
		}
	}
}

func content(t testing.TB, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	must(t, err)
	return b
}

func TestFilesOfOtherProgramsAreRead(t *testing.T) {
	for _, writer := range []string{"arrow", "int96", "v2", "duckdb"} {
		t.Run(writer, func(t *testing.T) {
			wantEqual(t, readtest.ReadAll(t, parquetio.Source("testdata/kinds-"+writer+".parquet", parquetio.Options[kinds]{}), 1), allKinds())
		})
	}
}

func TestDuckDBsWideDeltasAreRejected(t *testing.T) {
	const path = "testdata/deltas.parquet"
	type near struct {
		Near  int
		Nulls *int
	}
	want := make([]near, 300)
	for i := range want {
		want[i].Near = i * i * 7
	}
	wantEqual(t, readtest.ReadAll(t, parquetio.Source(path, parquetio.Options[near]{}), 1), want)
	_, err := readtest.TryReadAll(parquetio.Source(path, parquetio.Options[struct{ Far int }]{}), 1)
	wantErrorContaining(t, err, `column "far"`, "without parquet_version v2")
	_, err = readtest.TryReadAll(parquetio.Source(path, parquetio.Options[struct{ High int }]{}), 1)
	wantErrorContaining(t, err, `column "high"`, "without parquet_version v2")
}

func rowOf(field any, tag string) reflect.Type {
	return reflect.StructOf([]reflect.StructField{{Name: "F", Type: reflect.TypeOf(field), Tag: reflect.StructTag(fmt.Sprintf("parquet:%q", tag))}})
}

func TestValueFitsItsFieldOrIsRejected(t *testing.T) {
	const all, odd = "kinds-arrow", "odd"
	type entry struct {
		Key   string
		Value int
	}
	for _, c := range []struct {
		file, tag string
		field     any
		want      string // the first two values, or part of the error
	}{
		{all, "price", "", "[12.34 -0.05]"},
		{all, "price", 0.0, "[12.34 -0.05]"},
		{all, "price,scale=3", 0, "[12340 -50]"},
		{all, "price,scale=1", 0, "value 12.34 cannot be represented with scale 1"},
		{all, "price", 0, "an int64 with the option scale=2"},
		{odd, "wide", "", "[-12345678901234567890.1234 1.5000]"},
		{odd, "wide", 0.0, "[-1.2345678901234567e+19 1.5]"},
		{odd, "wide,scale=4", 0, "make the field a string"},
		{all, "small", uint64(0), "value -128"},
		{all, "small", uint8(0), "value -128"},
		{all, "small", 0.0, "[-128 0]"},
		{all, "huge", 0, "value 9223372036854775808"},
		{all, "huge", uint32(0), "value 9223372036854775808"},
		{all, "huge", 0.0, "may lose precision"},
		{odd, "epoch", int32(0), "value 1709209815123"},
		{odd, "epoch", time.Time{}, "with the option unit"},
		{odd, "epoch,unit=ms", model.Timestamp(0), "[2024-02-29T12:30:15.123Z 1970-01-01T00:00:00Z]"},
		{odd, "epoch,unit=s", time.Time{}, "outside of the years"},
		{odd, "epoch,unit=s", time.Second, "maximum duration of 292 years"},
		{odd, "clock", time.Second, "[1h2m3s 0s]"},
		{all, "at", 0, "has timestamps, but row.F is a int; make it a time.Time"},
		{odd, "whole", 0, "value 4.5"},
		{odd, "whole", float32(0), "make it a float64"},
		{odd, "key", "", "[00112233-4455-6677-8899-aabbccddeeff 0011"},
		{odd, "key", [4]byte{}, "has 16 bytes"},
		{odd, "half", 0.0, "an unsupported type"},
		{odd, "nothing", new(0), "[<nil> <nil>]"},
		{all, "note", "", `column "note" is null, but row.F is a string; make it a pointer`},
		{all, "note,optional", "", "[Grüße ]"},
		{all, "id", "", "has integers"},
		{all, "items", "", "has lists"},
		{all, "id", []int{}, "has integers"},
		{all, "items", []struct{ Sizes []int }{}, `"items.list.element.sizes.list.element" is null`},
		{all, "items", []struct{ Name string }{}, "[[{tea} {jam}] []]"},
		{all, "counts", []entry{}, "[[{a 1} {b 2}] []]"},
		{all, "best", struct{ Name string }{}, `column "best" is null`},
		{odd, "TWIN", 0, "[3 4]"},
		{odd, "twin", 0, `"Twin" and "TWIN" both match`},
		{all, "gone", 0, `no column "gone" for row.F; the columns are "id", "flag"`},
		{all, "gone,optional", 0, "no column matches any field"},
	} {
		b := content(t, "testdata/"+c.file+".parquet")
		rows, err := parquetio.ReadFirstRows(rowOf(c.field, c.tag), bytes.NewReader(b), int64(len(b)), 2)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint([]any{rows[0].Field(0).Interface(), rows[1].Field(0).Interface()})
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s as %T: got %s, want %s", c.tag, c.field, got, c.want)
		}
	}
}

// withFooter returns a copy of file with edit applied to its footer.
func withFooter(t *testing.T, file []byte, edit func(*format.FileMetaData)) []byte {
	begin := len(file) - 8 - int(binary.LittleEndian.Uint32(file[len(file)-8:]))
	var m format.FileMetaData
	must(t, thrift.Unmarshal(new(thrift.CompactProtocol), file[begin:len(file)-8], &m))
	edit(&m)
	footer, err := thrift.Marshal(new(thrift.CompactProtocol), &m)
	must(t, err)
	return append(binary.LittleEndian.AppendUint32(append(file[:begin:begin], footer...), uint32(len(footer))), "PAR1"...)
}

func TestAnnotationsOfOlderWritersAreRead(t *testing.T) {
	type row struct {
		Huge  uint64
		At    time.Time
		Day   time.Time
		Price string
		Items []struct{ Name string }
	}
	b := withFooter(t, content(t, "testdata/kinds-arrow.parquet"), func(m *format.FileMetaData) {
		for i := range m.Schema {
			m.Schema[i].LogicalType = format.LogicalType{}
		}
	})
	rows, err := parquetio.ReadFirstRows(reflect.TypeFor[row](), bytes.NewReader(b), int64(len(b)), 2)
	must(t, err)
	want := allKinds()[1]
	wantEqual(t, rows[1].Interface(), row{want.Huge, want.At, want.Day, "-0.05", []struct{ Name string }{}})
}

func TestListsOfOlderWritersAreRead(t *testing.T) {
	var b bytes.Buffer
	w := parquet.NewWriter(&b, parquet.NewSchema("", parquet.Group{"f": parquet.Repeated(parquet.Int(64))}))
	_, err := w.WriteRows([]parquet.Row{{parquet.Int64Value(1).Level(0, 1, 0), parquet.Int64Value(2).Level(1, 1, 0)}, {parquet.NullValue().Level(0, 0, 0)}})
	must(t, errors.Join(err, w.Close()))
	twoLevels := withFooter(t, b.Bytes(), func(m *format.FileMetaData) {
		list := format.SchemaElement{Name: "f", NumChildren: m.Schema[0].NumChildren, LogicalType: format.LogicalType{Value: &format.ListType{}}}
		list.RepetitionType.Valid = true
		m.Schema = append(m.Schema[:1:1], list, m.Schema[1])
		m.Schema[2].Name = "array"
		m.RowGroups[0].Columns[0].MetaData.PathInSchema = []string{"f", "array"}
	})
	for _, file := range [][]byte{b.Bytes(), twoLevels} {
		rows, err := parquetio.ReadFirstRows(rowOf([]int{}, "f"), bytes.NewReader(file), int64(len(file)), 2)
		must(t, err)
		wantEqual(t, fmt.Sprint(rows[0], rows[1]), "{[1 2]} {[]}")
		_, err = parquetio.ReadFirstRows(rowOf(0, "f"), bytes.NewReader(file), int64(len(file)), 2)
		wantErrorContaining(t, err, "make it a slice")
	}
}

func TestCorruptBytesNeverCrashTheProcess(t *testing.T) {
	every := 3
	if thorough.Quick() {
		every = 13
	}
	b := content(t, "testdata/kinds-arrow.parquet")
	refused := 0
	for i := 0; i < len(b); i += every {
		b[i] ^= 0x15
		if _, err := parquetio.Scan(reflect.TypeFor[kinds](), parquetio.Options[any]{}, bytes.NewReader(b), int64(len(b))); err != nil {
			refused++
		}
		b[i] ^= 0x15
	}
	if refused < len(b)/(4*every) {
		t.Errorf("only %d of %d corrupt files were rejected", refused, len(b)/every)
	}
}

type readerFunc func([]byte, int64) (int, error)

func (f readerFunc) ReadAt(b []byte, at int64) (int, error) { return f(b, at) }

type chain struct{ Next *chain }

func TestConstructionErrorsGiveARemedy(t *testing.T) {
	type options = parquetio.Options[any]
	timed := rowOf(time.Time{}, "at")
	for want, c := range map[string]struct {
		row   reflect.Type
		read  options
		write *parquetio.WriteOptions
	}{
		"is not a struct":               {row: reflect.TypeFor[int]()},
		"has the recursive type":        {row: reflect.TypeFor[chain]()},
		"has the unsupported type":      {row: rowOf(1i, "")},
		"no exported field":             {row: rowOf(time.Location{}, "")},
		"one kind of null":              {row: rowOf(new([]int), "")},
		`the unknown option "snappy"`:   {row: rowOf(0, ",snappy")},
		"which is for times":            {row: rowOf(0, ",unit=ms")},
		"no field for that column":      {row: timed, read: options{TimeColumn: "when"}},
		"make it a time.Time":           {row: rowOf(0, "at"), read: options{TimeColumn: "at"}},
		"at the year 1970":              {row: rowOf(model.Timestamp(0), "at,optional"), read: options{TimeColumn: "at"}},
		"both TimeColumn and EventTime": {row: timed, read: options{TimeColumn: "at", EventTime: func(any) model.Timestamp { return 0 }}},
		"rows have no event time":       {row: timed, read: options{From: hour(1)}},
		"From must be before Until":     {row: timed, read: options{TimeColumn: "at", From: hour(1), Until: hour(1)}},
		"specify the unit":              {row: rowOf(time.Second, ""), write: &parquetio.WriteOptions{}},
		"choose another name":           {row: timed, write: &parquetio.WriteOptions{ChangeColumn: "At"}},
		"such as parquetio.Zstd":        {row: timed, write: &parquetio.WriteOptions{Compression: 9}},
	} {
		wantErrorContaining(t, parquetio.ValidationError(c.row, c.read, c.write), "parquetio: ", want)
	}
}
