package pgtable

import (
	"database/sql"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/tables/internal/service"
)

func numeric(precision, scale int) value.Type {
	return value.Type{Kind: value.Numeric, Precision: precision, Scale: scale}
}

// A sample is a type, with texts that need no general conversion, and other texts, which may be invalid.
type sample struct {
	typ        value.Type
	usual, odd []string
}

var (
	oddNumbers = []string{
		"", "-", ".", "-0", "-0.00", "+1", " 1", "1 ", "007", "1.", ".5", "1.2.3", "12.00", "1.005", "1e3", "1e-3", "0x10", "1_000", "NaN", "Infinity", "-Infinity",
		"32768", "-32768", "2147483648", "-2147483648", "9223372036854775808", "-9223372036854775808", "9999999999999999999", "18446744073709551617",
		"999999999999999999", "9999999999999.995", "10000000000000.00", "0.30000000000000004", "0.000000000000000001", "0.001", "1e39", "1e400",
	}
	oddTimes = []string{
		"infinity", "-infinity", "0044-03-15 BC", "0044-03-15 12:00:00 BC", "0044-03-15 12:00:00+00 BC", "10000-01-01", "0000-01-01", "2023-02-29", "2024/02/29",
		"2024-02-29", "2024-02-29 24:00:00", "2024-02-29 24:00:01", "2024-02-29 23:59:60", "2024-02-29 23:59:61", "2024-02-29 23:60:00", "2024-02-29T01:02:03Z",
		"2024-02-29 01:02:03", "2024-02-29 01:02:03.", "2024-02-29 01:02:03.1234567", "2024-02-29 01:02:03+00", "2024-02-29 01:02:03+05:30",
	}
	oddTexts = []string{"", " ", "abc ", "abcd", "äöüß", "\xff\xff\xff\xff", "a\\N\t\n", "dropped", "omitted"}
)

var samples = []sample{
	{value.Bool.Type(), []string{"t", "f"}, []string{"", "T", "true", "0", "maybe"}},
	{value.SmallInt.Type(), []string{"0", "32767", "-32767"}, oddNumbers},
	{value.Int.Type(), []string{"7", "2147483647", "-2147483647"}, oddNumbers},
	{value.BigInt.Type(), []string{"-1", "9223372036854775807", "-9223372036854775807"}, oddNumbers},
	{numeric(0, 0), []string{"0", "1.50", "-123456789.123456789"}, oddNumbers},
	{numeric(15, 2), []string{"0.00", "-0.05", "12", "1.5", "9999999999999.99"}, oddNumbers},
	{numeric(2, 2), []string{"0.99", "0"}, oddNumbers},
	{numeric(18, 0), []string{"999999999999999999"}, oddNumbers},
	{numeric(38, 10), []string{"12345678.0123456789"}, oddNumbers},
	{numeric(38, 18), nil, oddNumbers},
	{numeric(2, 3), nil, oddNumbers},
	{value.Real.Type(), []string{"0.1", "-0", "3.4028235e+38", "NaN"}, oddNumbers},
	{value.Double.Type(), []string{"0.1", "-0", "5e-324", "NaN", "-Infinity"}, oddNumbers},
	{value.Date.Type(), []string{"0001-01-01", "2024-02-29", "9999-12-31"}, oddTimes},
	{value.Timestamp.Type(), []string{"1969-12-31 23:59:59.5", "2024-02-29 00:00:00", "9999-12-31 23:59:59.999999"}, oddTimes},
	{value.TimestampTZ.Type(), []string{"0001-01-01 00:00:00+00", "2024-02-29 01:02:03.00045+00"}, oddTimes},
	{value.Text.Type(), []string{"", "a\\N\t\n", strings.Repeat("long", 100)}, oddTexts},
	{value.Type{Kind: value.Text, Precision: 3}, []string{"ab ", "äöü"}, oddTexts},
	{value.Type{Kind: value.Text, Subtype: value.Char, Precision: 3}, []string{"", " ab"}, oddTexts},
	{value.Enum.Type(), []string{"happy"}, oddTexts},
	{value.Opaque.Type(), []string{"(1,2)"}, oddTexts},
	{value.UUID.Type(), []string{"a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"}, []string{"A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11", "a0eebc999c0b4ef8bb6d6bb9bd380a11"}},
	{value.Bytea.Type(), []string{`\x`, `\x0aff`}, []string{`\x0`, `\x0AFF`, `\x0a ff`, `a\000`}},
	{value.TimeOfDay.Type(), nil, []string{"09:05:00.5", "24:00:00", "9:05 PM"}},
	{value.Interval.Type(), nil, []string{"1 year 2 mons 3 days 04:05:06.7", "24:00:00", "infinity"}},
	{value.JSON.Type(), nil, []string{`{"b": 1.0, "a": [null]}`, "null", "1e99999", "{"}},
	{value.ArrayOf(numeric(5, 2)), nil, []string{"{}", "{1.50,NULL}", "{1.505}", "{NaN}", "{{1},{2}}"}},
	{value.Type{Kind: value.Struct, Fields: []value.Field{{Name: "a", Type: value.Int.Type()}}}, nil, []string{`{"a": 1, "b": 2}`, `{"a": "x"}`}},
}

// formatOf returns the format of a table whose columns are all used.
func formatOf(key []int, types ...value.Type) rowFormat {
	t := &script.Table{Name: "t", Key: key, Zone: time.FixedZone("", 3600)}
	for i, typ := range types {
		t.Columns = append(t.Columns, value.Field{Name: fmt.Sprint("c", i), Type: typ})
		t.NotNull = append(t.NotNull, slices.Contains(key, i))
		t.Used = append(t.Used, true)
	}
	return rowFormat{t}
}

// requireSameResult compares the parser with the general conversion, and reports whether the parser accepted the row.
func requireSameResult(t *testing.T, p *rowParser, values [][]byte) bool {
	t.Helper()
	var texts []sql.NullString
	var buffers [][]byte
	for _, v := range values {
		texts = append(texts, sql.NullString{String: string(v), Valid: v != nil})
		buffers = append(buffers, slices.Clone(v))
	}
	key, row, ok := p.parse(buffers)
	for _, b := range buffers {
		clear(b) // the connection reuses its buffer
	}

	var wantKey, wantRow value.Row
	err := value.Try(func() { wantKey, wantRow = p.format.convert(texts, false) })
	if ok && (err != nil || key != string(wantKey) || row != string(wantRow)) {
		t.Fatalf("columns %v, texts %q:\ngot  %q, %q\nwant %q, %q, %v", p.format.Columns, values, key, row, wantKey, wantRow, err)
	}
	return ok
}

// requireSameValue checks a text in a key, in a used column and in an unused one.
func requireSameValue(t *testing.T, typ value.Type, text string) {
	t.Helper()
	service.ParseUsual(&typ, text) // the parser would hide a panic
	for _, isInferred := range []bool{false, true} {
		inKey := formatOf([]int{1, 0}, value.Int.Type(), typ)
		used := formatOf([]int{0}, value.Int.Type(), typ)
		unused := formatOf([]int{0}, value.Int.Type(), typ)
		unused.Used[1] = false
		for _, f := range []rowFormat{inKey, used, unused} {
			f.Inferred = isInferred
			requireSameResult(t, newRowParser(f), [][]byte{[]byte("1"), []byte(text)})
		}
	}
}

func FuzzParserMatchesConversion(f *testing.F) {
	for i, s := range samples {
		for _, text := range slices.Concat(s.usual, s.odd) {
			f.Add(uint8(i), text)
		}
	}
	f.Fuzz(func(t *testing.T, i uint8, text string) { requireSameValue(t, samples[int(i)%len(samples)].typ, text) })
}

// randomText returns NULL or a text of s, which may have edited characters.
func randomText(r *rand.Rand, s sample) []byte {
	const alphabet = "0123456789012345678999--..::+ eEafgAT/`\\"
	if r.IntN(12) == 0 {
		return nil
	}
	texts := s.usual
	if texts == nil || r.IntN(4) == 0 {
		texts = s.odd
	}
	text := []byte(texts[r.IntN(len(texts))])
	for r.IntN(3) == 0 {
		start := r.IntN(len(text) + 1)
		end := min(start+r.IntN(2), len(text))
		at := r.IntN(len(alphabet))
		text = slices.Replace(text, start, end, []byte(alphabet[at:at+min(r.IntN(4), 1)])...)
	}
	return text
}

func TestParserMatchesConversionOfRandomRows(t *testing.T) {
	const rowsPerTable = 100
	tables := thorough.Size(200, 2000)
	r := rand.New(rand.NewPCG(1, 2))
	accepted := 0
	for range tables {
		var columns []sample
		var types []value.Type
		for range 1 + r.IntN(4) {
			s := samples[r.IntN(len(samples))]
			columns = append(columns, s)
			types = append(types, s.typ)
		}
		f := formatOf(r.Perm(len(types))[:1+r.IntN(len(types))], types...)
		f.Inferred = r.IntN(2) == 0
		for i := range types {
			f.Used[i] = slices.Contains(f.Key, i) || r.IntN(2) == 0
			f.NotNull[i] = r.IntN(2) == 0
		}

		p := newRowParser(f)
		for range rowsPerTable {
			var values [][]byte
			for _, s := range columns {
				values = append(values, randomText(r, s))
			}
			if requireSameResult(t, p, values) {
				accepted++
			}
		}
	}
	if accepted < tables*rowsPerTable/4 {
		t.Errorf("only %d rows were accepted, so few were compared", accepted)
	}
}

func TestUsualValuesAllocateOnlyTheKeyAndTheRow(t *testing.T) {
	for _, s := range samples {
		p := newRowParser(formatOf([]int{0}, s.typ, value.Text.Type()))
		for _, text := range s.usual {
			values := [][]byte{[]byte(text), nil}
			if _, isUsual := service.ParseUsual(&s.typ, text); !isUsual || !requireSameResult(t, p, values) {
				t.Errorf("%v %q was declined", s.typ, text)
			}
			if n := testing.AllocsPerRun(10, func() { p.parse(values) }); n > 2 {
				t.Errorf("%v %q: %v allocations", s.typ, text, n)
			}
		}
	}
}

func TestOtherTypesDoNotDeclineTheRow(t *testing.T) {
	p := newRowParser(formatOf([]int{0}, value.Int.Type(), value.JSON.Type(), numeric(38, 18)))
	if !requireSameResult(t, p, [][]byte{[]byte("1"), []byte("[1]"), []byte("100.000000000000000001")}) {
		t.Error("the row was declined")
	}
}
