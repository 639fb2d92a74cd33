package csvio_test

import (
	"context"
	"fmt"
	"math"
	"math/big"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
)

// output writes rows to one file and returns its content.
func output[T any](t readtest.TB, path string, opts csvio.WriteOptions, rows ...T) (string, error) {
	t.Helper()
	return outputOf(path, opts, reflect.ValueOf(rows))
}

func outputOf(path string, opts csvio.WriteOptions, rows reflect.Value) (string, error) {
	opts.Shards, opts.Overwrite = 1, true
	s := csvio.UntypedSink(rows.Type().Elem(), path, opts)
	w, err := s.Open(context.Background(), sink.Shard{Index: 0, Of: 1})
	if err != nil {
		return "", err
	}
	defer w.Close()
	for i := range rows.Len() {
		row := rows.Index(i).Interface()
		if err := w.Write(context.Background(), &row, &model.Meta{}); err != nil {
			return "", err
		}
	}
	prepared, err := w.Prepare(context.Background())
	if err == nil {
		err = s.Commit(context.Background(), []sink.Committable{{Data: prepared}})
	}
	if err != nil {
		return "", err
	}
	content, err := os.ReadFile(path)
	return string(content), err
}

func TestQuoting(t *testing.T) {
	type row struct {
		Text string  `csv:"the \"text\""`
		N    *string `csv:"n"`
		I    int
	}
	empty := ""
	var rows []row
	for _, s := range []string{"plain", "", "a,b", `say "hi"`, "two\nlines", "cr\r", "# no comment", " blank", "tail ", "\ufeffmark", "é", `"`, "a;b"} {
		rows = append(rows, row{Text: s})
	}
	rows = append(rows, row{N: &empty, I: -1})
	got, err := output(t, filepath.Join(t.TempDir(), "f"), csvio.WriteOptions{}, rows...)
	if err != nil {
		t.Fatal(err)
	}
	want := "\"the \"\"text\"\"\",n,I\n" +
		"plain,,0\n,,0\n\"a,b\",,0\n\"say \"\"hi\"\"\",,0\n\"two\nlines\",,0\n\"cr\r\",,0\n\"# no comment\",,0\n" +
		"\" blank\",,0\ntail ,,0\n\"\ufeffmark\",,0\né,,0\n\"\"\"\",,0\na;b,,0\n,\"\",-1\n"
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestWriteOptions(t *testing.T) {
	type row struct{ A, B string }
	path := filepath.Join(t.TempDir(), "f")
	for _, c := range []struct {
		opts csvio.WriteOptions
		want string
	}{
		{csvio.WriteOptions{}, "A,B\n1,2\n"},
		{csvio.WriteOptions{NoHeader: true}, "1,2\n"},
		{csvio.WriteOptions{Comma: '\t'}, "A\tB\n1\t2\n"},
	} {
		got, err := output(t, path, c.opts, row{"1", "2"})
		if err != nil || got != c.want {
			t.Errorf("%+v: %q, %v", c.opts, got, err)
		}
	}
	if got, err := output[row](t, path, csvio.WriteOptions{}); err != nil || got != "A,B\n" {
		t.Errorf("without rows: %q, %v", got, err)
	}
}

// Named types are read and written like their underlying types.
type (
	name  string
	level int16
	ratio float32
	yes   bool
	stamp time.Time //lint:ignore U1000 its name is what the test is about
)

type base struct {
	Key  name
	Span time.Duration
}

// wide is a row with a field of every supported kind.
type wide struct {
	base
	S    string
	B    bool
	I    int
	I8   int8
	I16  int16
	I32  int32
	I64  int64
	U    uint
	U8   uint8
	U16  uint16
	U32  uint32
	U64  uint64
	F32  float32
	F64  float64
	L    level
	R    ratio
	Y    yes
	T    time.Time
	Unix time.Time  `csv:",layout=unix"`
	Ms   time.Time  `csv:",layout=unixms"`
	Us   time.Time  `csv:",layout=unixus"`
	Day  time.Time  `csv:"day,layout=Mon, 02 Jan 2006"`
	Addr netip.Addr // encoded with AppendText
	Big  *big.Int   // has MarshalText with a pointer receiver
	PS   *string
	PI   *int
	PT   *time.Time `csv:",optional"`
	PA   *netip.Addr
	PN   *name
	PL   **int `csv:"-"`
}

func pointerTo[T any](g *rapid.Generator[T]) *rapid.Generator[*T] {
	return rapid.Custom(func(t *rapid.T) *T {
		if rapid.Bool().Draw(t, "nil") {
			return nil
		}
		v := g.Draw(t, "value")
		return &v
	})
}

func texts() *rapid.Generator[string] {
	return rapid.OneOf(rapid.String(), rapid.SampledFrom([]string{"", ",", `"`, "\r\n", "a\rb", " x", "#", "\ufeff", "\xff"}))
}

func instants() *rapid.Generator[time.Time] {
	return rapid.Map(rapid.Int64Range(-2e9, 4e9), func(s int64) time.Time { return time.Unix(s, s%1e9&^1).UTC() })
}

func addresses() *rapid.Generator[netip.Addr] {
	return rapid.Map(rapid.Uint32(), func(n uint32) netip.Addr {
		return netip.AddrFrom4([4]byte{byte(n >> 24), byte(n >> 16), byte(n >> 8), byte(n)})
	})
}

func wideRows() *rapid.Generator[wide] {
	return rapid.Custom(func(t *rapid.T) wide {
		at := instants().Draw(t, "T")
		w := wide{
			base: base{name(texts().Draw(t, "Key")), time.Duration(rapid.Int64().Draw(t, "Span"))},
			S:    texts().Draw(t, "S"), B: rapid.Bool().Draw(t, "B"),
			I: rapid.Int().Draw(t, "I"), I8: rapid.Int8().Draw(t, "I8"), I16: rapid.Int16().Draw(t, "I16"),
			I32: rapid.Int32().Draw(t, "I32"), I64: rapid.Int64().Draw(t, "I64"),
			U: rapid.Uint().Draw(t, "U"), U8: rapid.Uint8().Draw(t, "U8"), U16: rapid.Uint16().Draw(t, "U16"),
			U32: rapid.Uint32().Draw(t, "U32"), U64: rapid.Uint64().Draw(t, "U64"),
			F32: rapid.Float32().Draw(t, "F32"),
			F64: rapid.OneOf(rapid.Float64(), rapid.SampledFrom([]float64{math.Inf(1), math.Inf(-1), math.NaN()})).Draw(t, "F64"),
			L:   level(rapid.Int16().Draw(t, "L")), R: ratio(rapid.Float32().Draw(t, "R")), Y: yes(rapid.Bool().Draw(t, "Y")),
			T: at, Unix: at.Truncate(time.Second), Ms: at.Truncate(time.Millisecond), Us: at.Truncate(time.Microsecond),
			Day:  time.Date(at.Year(), at.Month(), at.Day(), 0, 0, 0, 0, time.UTC),
			Addr: addresses().Draw(t, "Addr"),
			PS:   pointerTo(texts()).Draw(t, "PS"), PI: pointerTo(rapid.Int()).Draw(t, "PI"),
			PT: pointerTo(instants()).Draw(t, "PT"), PA: pointerTo(addresses()).Draw(t, "PA"),
			PN: pointerTo(rapid.Map(texts(), func(s string) name { return name(s) })).Draw(t, "PN"),
		}
		if n := rapid.Int64().Draw(t, "Big"); n%3 != 0 {
			w.Big = new(big.Int).Mul(big.NewInt(n), big.NewInt(math.MaxInt64))
		}
		return w
	})
}

func TestWriteReadRoundTrip(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	same := cmp.Options{
		cmp.AllowUnexported(wide{}, base{}), cmpopts.EquateNaNs(),
		cmp.Comparer(func(a, b netip.Addr) bool { return a == b }),
		cmp.Comparer(func(a, b *big.Int) bool { return a == b || a != nil && b != nil && a.Cmp(b) == 0 }),
	}
	readtest.CheckWithFewerCases(t, func(rt *rapid.T) {
		rows := rapid.SliceOfN(wideRows(), 0, 10).Draw(rt, "rows")
		comma := rapid.SampledFrom([]rune{0, ';', '\t', '|', 0x1e}).Draw(rt, "comma")
		if _, err := output(rt, path, csvio.WriteOptions{Comma: comma}, rows...); err != nil {
			rt.Fatalf("%v", err)
		}
		got := readtest.ReadWithRestarts(rt, csvio.Source(path, csvio.Options[wide]{Comma: comma, Encoding: charset.Bytes}))
		if diff := cmp.Diff(rows, append([]wide{}, got...), same); diff != "" {
			rt.Error(diff)
		}
	})
}

func TestShortNumbersMatchStrconv(t *testing.T) {
	for _, cell := range []string{"", "-", ".", "-.", "..", "1.", ".5", "-0", "-0.0", "1.2.3", "1..", "9007199254740991", "9007199254740993", "123456789.1234567", "0000000000000.1", "+1", "1e5", "0x1"} {
		checkShort(t, cell)
	}
	cell := rapid.StringMatching(`-?[0-9]{0,9}\.?[0-9]{0,8}`)
	rapid.Check(t, func(rt *rapid.T) { checkShort(rt, cell.Draw(rt, "cell")) })
}

func checkShort(t readtest.TB, cell string) {
	t.Helper()
	got, ok := csvio.ShortFloat([]byte(cell))
	want, err := strconv.ParseFloat(cell, 64)
	if ok && (err != nil || math.Float64bits(got) != math.Float64bits(want)) {
		t.Fatalf("%q parses as %v; strconv returns %v, %v", cell, got, want, err)
	}
}

// A row with a single empty column is not written as an empty line.
func TestASingleEmptyColumn(t *testing.T) {
	type row struct{ A string }
	path := filepath.Join(t.TempDir(), "f")
	content, err := output(t, path, csvio.WriteOptions{}, row{""}, row{"x"}, row{""})
	if err != nil || content != "A\n\"\"\nx\n\"\"\n" {
		t.Fatalf("%q, %v", content, err)
	}
	if diff := cmp.Diff([]row{{""}, {"x"}, {""}}, rowsOf(t, path, csvio.Options[row]{})); diff != "" {
		t.Error(diff)
	}
}

// csvio rejects these types.
type (
	onlyIn struct {
		x int //lint:ignore U1000 it is never read, and refused
	}
	onlyOut    int
	unexported struct {
		a int //lint:ignore U1000 it is refused
		B int
		c int `csv:"c"` //lint:ignore U1000 it is refused
	}
)

func (*onlyIn) UnmarshalText([]byte) error   { return nil }
func (onlyOut) MarshalText() ([]byte, error) { return nil, fmt.Errorf("out of order") }

func sourceErrorText[T any](opts csvio.Options[T]) string {
	return errorTextOf(csvio.UntypedOutcomeSource("nothing", opts))
}

func errorTextOf[T any](src source.Source[T]) string {
	_, err := src.Splits(context.Background(), 1)
	return fmt.Sprint(err)
}

func sinkErrorText[T any](opts csvio.WriteOptions) string {
	_, err := csvio.UntypedSink(reflect.TypeFor[T](), "nothing", opts).Open(context.Background(), sink.Shard{Of: 1})
	return fmt.Sprint(err)
}

func TestErrorsInRowTypesAndOptions(t *testing.T) {
	const forms = "; use a string, bool, number, time.Time, time.Duration, a type with UnmarshalText and MarshalText, or a pointer to one of those"
	for _, c := range []struct{ got, want string }{
		{sourceErrorText(csvio.Options[int]{}), "csvio: row type int is not a struct; use a struct with a field for each column"},
		{sourceErrorText(csvio.Options[struct{ a int }]{}), "csvio: struct { a int } has no exported field; it needs one for each column"},
		{sourceErrorText(csvio.Options[unexported]{}), "csvio: unexported.c has a csv tag but is not exported; export it, or remove the tag"},
		{sourceErrorText(csvio.Options[struct {
			A []string
			B map[string]int
			C any
			D **int
		}]{}), "csvio: .A: unsupported column type []string" + forms + "\n.B: unsupported column type map[string]int" + forms + "\n.C: unsupported column type interface {}" + forms + "\n.D: unsupported column type **int" + forms},
		{sourceErrorText(csvio.Options[struct {
			A int `csv:"x,omitempty"`
		}]{}), `csvio: .A: tag has the unknown option "omitempty"; valid options are "optional" and "layout="`},
		{sourceErrorText(csvio.Options[struct {
			A int `csv:"x,layout=2006"`
		}]{}), `csvio: .A: tag specifies a layout, but int is not a time type; remove the layout`},
		{sourceErrorText(csvio.Options[struct {
			A time.Time `csv:"x,layout="`
		}]{}), `csvio: .A: tag has an empty layout`},
		{sourceErrorText(csvio.Options[struct {
			A int `csv:"B"`
			B int
		}]{}), `csvio: .A and .B both map to column "B"; change one field's tag`},
		{sourceErrorText(csvio.Options[struct{ A onlyOut }]{}), `csvio: .A: its type has MarshalText but no UnmarshalText, so it cannot be read; add that method, or omit the field with the tag csv:"-"`},
		{sinkErrorText[struct{ A onlyIn }](csvio.WriteOptions{}), `csvio: .A: its type has UnmarshalText but no MarshalText, so it cannot be written; add that method, or omit the field with the tag csv:"-"`},
		{sourceErrorText(csvio.Options[triple]{Comma: 'x'}), `csvio: Comma is 'x'; it must be an ASCII character other than a letter, digit, quote, or numeric sign or point`},
		{sourceErrorText(csvio.Options[triple]{Comma: '§'}), `csvio: Comma is '§'; it must be an ASCII character other than a letter, digit, quote, or numeric sign or point`},
		{sinkErrorText[triple](csvio.WriteOptions{Comma: '"'}), `csvio: Comma is '"'; it must be an ASCII character other than a letter, digit, quote, or numeric sign or point`},
		{sourceErrorText(csvio.Options[triple]{Comment: ','}), `csvio: Comment is ','; it must be an ASCII character other than a letter, digit, quote or Comma`},
		{sourceErrorText(csvio.Options[triple]{OutOfOrderness: 1}), `csvio: OutOfOrderness is set and EventTime is not; set EventTime, too`},
		{errorTextOf(csvio.Source("nothing", csvio.Options[triple]{OutOfOrderness: -1, EventTime: func(triple) model.Timestamp { return 0 }})), `source.BoundedOutOfOrderness(-1ns): the duration must not be negative`},
	} {
		if c.got != c.want {
			t.Errorf("\n got %s\nwant %s", c.got, c.want)
		}
	}
}

func TestARowWithoutText(t *testing.T) {
	d := t.TempDir()
	type late struct{ At time.Time }
	_, err := output(t, d+"/f", csvio.WriteOptions{}, late{time.Date(12345, 1, 1, 0, 0, 0, 0, time.UTC)})
	if err == nil || !strings.HasPrefix(err.Error(), "csvio: writing "+d+"/f: cannot format late.At: ") {
		t.Error(err)
	}
	type odd struct{ A onlyOut }
	if _, err = output(t, d+"/f", csvio.WriteOptions{}, odd{}); err == nil || !strings.HasSuffix(err.Error(), "cannot format odd.A: out of order") {
		t.Error(err)
	}
	entries, _ := os.ReadDir(d)
	if len(entries) != 0 {
		t.Errorf("left behind: %v", entries)
	}
}
