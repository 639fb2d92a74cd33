package filetable_test

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/internal/testutil/thorough"
)

// A testColumn is a Parquet column whose values grow with a number.
type testColumn struct {
	name    string
	node    parquet.Node
	stored  func(k int) parquet.Value
	literal func(k int) string
}

func quotedTime(unit time.Duration, layout string) func(int) string {
	return func(k int) string {
		return time.Unix(0, 0).Add(time.Duration(k) * unit).UTC().Format("'" + layout + "'")
	}
}

func testColumns() []testColumn {
	integer := func(k int) string { return fmt.Sprint(k) }
	cents := func(k int) string { return fmt.Sprintf("%.2f", float64(k)/100) }
	int32Of := func(k int) parquet.Value { return parquet.Int32Value(int32(k)) }
	int64Of := func(k int) parquet.Value { return parquet.Int64Value(int64(k)) }
	text := func(k int) string { return fmt.Sprintf("%c and a suffix beyond the limit of an index", 0x500+k) }
	float := func(k int) float64 {
		if k%97 == 0 {
			return math.NaN()
		}
		return float64(k)
	}
	floatLiteral := func(k int) string { return fmt.Sprintf("'%v'", float(k)) }
	const seconds = "2006-01-02 15:04:05.000000"
	return []testColumn{
		{"b", parquet.Leaf(parquet.BooleanType), func(k int) parquet.Value { return parquet.BooleanValue(k > 0) }, func(k int) string { return fmt.Sprint(k > 0) }},
		{"i32", parquet.Int(32), int32Of, integer},
		{"i64", parquet.Int(64), int64Of, integer},
		{"u32", parquet.Uint(32), func(k int) parquet.Value { return int32Of(k + math.MinInt32) }, func(k int) string { return fmt.Sprint(int64(k) + 1<<31) }},
		{"u64", parquet.Uint(64), func(k int) parquet.Value { return parquet.Int64Value(int64(k) + math.MinInt64) }, func(k int) string { return fmt.Sprint(uint64(k) + 1<<63) }},
		{"f32", parquet.Leaf(parquet.FloatType), func(k int) parquet.Value { return parquet.FloatValue(float32(float(k))) }, floatLiteral},
		{"f64", parquet.Leaf(parquet.DoubleType), func(k int) parquet.Value { return parquet.DoubleValue(float(k)) }, floatLiteral},
		{"d32", parquet.Decimal(2, 9, parquet.Int32Type), int32Of, cents},
		{"d128", parquet.Decimal(2, 38, parquet.FixedLenByteArrayType(16)), func(k int) parquet.Value {
			high := binary.BigEndian.AppendUint64(nil, uint64(int64(k)>>63))
			return parquet.FixedLenByteArrayValue(binary.BigEndian.AppendUint64(high, uint64(k)))
		}, cents},
		{"d", parquet.Date(), int32Of, quotedTime(24*time.Hour, time.DateOnly)},
		{"ms", parquet.TimestampAdjusted(parquet.Millisecond, false), int64Of, quotedTime(time.Millisecond, seconds)},
		{"ns", parquet.Timestamp(parquet.Nanosecond), func(k int) parquet.Value { return int64Of(k*1000 + 999) }, quotedTime(time.Microsecond, seconds)},
		{"s", parquet.String(), func(k int) parquet.Value { return parquet.ByteArrayValue([]byte(text(k))) }, func(k int) string { return "'" + text(k) + "'" }},
	}
}

// testKeys is the bound of the numbers of a test file, and nullKey stands for NULL.
const testKeys, nullKey = 1200, math.MaxInt32

// writeColumns writes a.parquet with small pages. The column k has the number from which the other columns derive.
func writeColumns(t *testing.T, keys []int, useDictionary bool, opts ...parquet.WriterOption) {
	t.Helper()
	columns := append(testColumns(), testColumn{name: "k", node: parquet.Int(64), stored: func(k int) parquet.Value { return parquet.Int64Value(int64(k)) }})
	group := parquet.Group{}
	for _, c := range columns {
		encoded := parquet.Encoded(c.node, &parquet.Plain)
		if useDictionary {
			encoded = parquet.Encoded(c.node, &parquet.RLEDictionary)
		}
		group[c.name] = parquet.Optional(encoded)
	}
	schema := parquet.NewSchema("", group)

	var file bytes.Buffer
	w := parquet.NewWriter(&file, append(opts, schema, parquet.PageBufferSize(400), parquet.MaxRowsPerRowGroup(700))...)
	for _, k := range keys {
		row := make(parquet.Row, len(columns))
		for _, c := range columns {
			leaf, _ := schema.Lookup(c.name)
			row[leaf.ColumnIndex] = parquet.NullValue().Level(0, 0, leaf.ColumnIndex)
			if k != nullKey {
				row[leaf.ColumnIndex] = c.stored(k).Level(0, 1, leaf.ColumnIndex)
			}
		}
		if _, err := w.WriteRows([]parquet.Row{row}); err != nil {
			t.Fatal(err)
		}
	}
	if err := cmp.Or(w.Close(), os.WriteFile("a.parquet", file.Bytes(), 0o666)); err != nil {
		t.Fatal(err)
	}
}

// roughlySortedKeys has a long run of NULLs, and some single ones.
func roughlySortedKeys(random *rand.Rand) (keys []int) {
	for k := -testKeys + 20; k < testKeys-20; k++ {
		if k > 200 && k < 950 || k < -700 && random.IntN(9) == 0 {
			keys = append(keys, nullKey)
		} else {
			keys = append(keys, k+random.IntN(20))
		}
	}
	return keys
}

// editParquet changes a.parquet. The function may change the bytes before the footer.
func editParquet(t *testing.T, edit func(file []byte, m *format.FileMetaData)) {
	t.Helper()
	file, err := os.ReadFile("a.parquet")
	if err != nil {
		t.Fatal(err)
	}
	start := len(file) - 8 - int(binary.LittleEndian.Uint32(file[len(file)-8:]))
	var m format.FileMetaData
	if err := thrift.Unmarshal(new(thrift.CompactProtocol), file[start:len(file)-8], &m); err != nil {
		t.Fatal(err)
	}
	edit(file, &m)
	footer, err := thrift.Marshal(new(thrift.CompactProtocol), &m)
	file = binary.LittleEndian.AppendUint32(append(file[:start:start], footer...), uint32(len(footer)))
	if err := cmp.Or(err, os.WriteFile("a.parquet", append(file, "PAR1"...), 0o666)); err != nil {
		t.Fatal(err)
	}
}

func result(t *testing.T, sql string) string {
	t.Helper()
	out, log, code := run(sql)
	if code != 0 {
		t.Fatalf("%s\nexit code %d: %s", sql, code, log)
	}
	return out
}

func TestParquetValuesReachTheirRows(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs large files")
	inDirectory(t, nil)
	keys := roughlySortedKeys(rand.New(rand.NewPCG(1, 1)))
	for variant := range 4 {
		writeColumns(t, keys, variant%2 == 0, parquet.DataPageVersion(1+variant/2))
		for _, c := range testColumns() {
			var want strings.Builder
			for i, k := range keys {
				literal := ""
				if k != nullKey {
					literal = strings.Trim(c.literal(k), "'")
				}
				if c.name == "ms" || c.name == "ns" {
					literal = strings.TrimSuffix(strings.TrimRight(literal, "0"), ".")
				}
				fmt.Fprintf(&want, "%d,%s\n", i+1, literal)
			}
			got := result(t, "SELECT file_row_number AS n, "+c.name+" AS v FROM 'a.parquet'")
			if strings.ReplaceAll(got, "+00", "") != "n,v\n"+want.String() {
				t.Errorf("variant %d, column %s:\n got %.200s\nwant %.200s", variant, c.name, got, want.String())
			}
		}
	}
}

func randomCondition(random *rand.Rand, c testColumn, depth int) string {
	literal := func() string { return c.literal(random.IntN(2*testKeys) - testKeys) }
	operator := []string{"=", "<", "<=", ">", ">=", "<>"}[random.IntN(6)]
	switch random.IntN(6 + 2*depth) {
	case 0, 1:
		return fmt.Sprint(c.name, " ", operator, " ", literal())
	case 2:
		return fmt.Sprint(literal(), " ", operator, " ", c.name)
	case 3:
		return fmt.Sprintf("%s BETWEEN %s AND %s", c.name, literal(), literal())
	case 4:
		return fmt.Sprintf("%s IN (%s, NULL, %s)", c.name, literal(), literal())
	case 5:
		return c.name + []string{" IS NULL", " IS NOT NULL"}[random.IntN(2)]
	}
	other := c
	if columns := testColumns(); random.IntN(2) == 0 {
		other = columns[random.IntN(len(columns))]
	}
	connective := []string{"AND", "OR", "AND NOT"}[random.IntN(3)]
	return fmt.Sprintf("(%s) %s (%s)", randomCondition(random, c, depth-1), connective, randomCondition(random, other, depth-1))
}

func TestSkippingByStatisticsKeepsTheResult(t *testing.T) {
	inDirectory(t, nil)
	for seed := range thorough.Size[uint64](1, 3) {
		random := rand.New(rand.NewPCG(seed, 2))
		writeColumns(t, roughlySortedKeys(random), seed%2 == 0, parquet.DataPageVersion(1+int(seed%2)))
		if seed == 2 {
			editParquet(t, writeOldStatistics)
		}
		for _, c := range testColumns() {
			// The first query has no filter, so it reads all rows.
			var all, filtered []string
			for i := range thorough.Size(2, 8) {
				condition := randomCondition(random, c, 1)
				const sum = "sum(file_row_number * coalesce(k, 7))"
				all = append(all, fmt.Sprintf("%s FILTER (WHERE %s) AS c%d", sum, condition, i))
				filtered = append(filtered, fmt.Sprintf("(SELECT %s FROM 'a.parquet' WHERE %s) AS c%d", sum, condition, i))
			}
			want := result(t, "SELECT "+strings.Join(all, ", ")+" FROM 'a.parquet'")
			expect(t, "SELECT "+strings.Join(filtered, ", "), strings.ReplaceAll(strings.TrimSuffix(want, "\n"), "\n", " / "))
		}
	}
}

// writeOldStatistics moves the bounds to the deprecated fields. Those of unsigned numbers and of bytes become wrong.
func writeOldStatistics(_ []byte, m *format.FileMetaData) {
	m.ColumnOrders = nil
	for _, group := range m.RowGroups {
		for i := range group.Columns {
			chunk := &group.Columns[i].MetaData
			s := &chunk.Statistics
			s.Min, s.Max = s.MinValue, s.MaxValue
			s.MinValue, s.MaxValue = nil, nil
			if name := chunk.PathInSchema[0]; name == "s" || name == "d128" || name[0] == 'u' {
				s.Max = s.Min
			}
		}
	}
}

func TestWrongStatisticsAreIgnored(t *testing.T) {
	const rows = 4
	onlyTheFirstValue := func(s *format.Statistics) { s.MaxValue = s.MinValue }
	last := "s >= '\u0503'"
	for _, c := range []struct {
		writer    string
		edit      func(*format.Statistics)
		condition string
		want      int
	}{
		{"any", func(s *format.Statistics) { s.NullCount = rows }, "k > 0", 3},
		{"any", func(s *format.Statistics) { s.NullCount = rows + 1; onlyTheFirstValue(s) }, "k = 3", 1},
		{"Polars", func(s *format.Statistics) { *s = format.Statistics{NullCount: rows} }, "s IS NOT NULL", 3},
		{"Polars", func(s *format.Statistics) { s.MinValue = s.MaxValue }, "f64 < 2", 1},
		{"parquet-cpp-arrow version 4.0.1", func(s *format.Statistics) { s.NullCount = 0 }, "s IS NULL", 1},
		{"parquet-cpp version 1.5.1-SNAPSHOT", onlyTheFirstValue, last, 1},
		{"parquet-cpp-arrow version 10.0.1", onlyTheFirstValue, last, 1},
		{"fastparquet-python version 2026.11.0 (build 0)", onlyTheFirstValue, "k = 3", 1},
		{"Arrow2 - Native Rust implementation of Arrow", onlyTheFirstValue, "k = 3", 1},

		// Other columns and later versions are trusted.
		{"parquet-cpp-arrow version 10.0.1", onlyTheFirstValue, "k = 3", 0},
		{"parquet-cpp-arrow version 12.0.0", onlyTheFirstValue, last, 0},
	} {
		t.Run(c.writer, func(t *testing.T) {
			inDirectory(t, nil)
			writeColumns(t, []int{1, 2, nullKey, 3}, true)
			editParquet(t, func(_ []byte, m *format.FileMetaData) {
				m.CreatedBy = c.writer
				for i := range m.RowGroups[0].Columns {
					c.edit(&m.RowGroups[0].Columns[i].MetaData.Statistics)
				}
			})
			expect(t, "SELECT count(*) FROM 'a.parquet' WHERE "+c.condition, fmt.Sprint("count / ", c.want))
		})
	}
}

func TestExcludedPagesAreNotRead(t *testing.T) {
	inDirectory(t, nil)
	var keys []int
	for k := range 2100 {
		keys = append(keys, k-testKeys)
	}
	writeColumns(t, keys, false)

	// Only the middle of the second row group stays readable.
	editParquet(t, func(file []byte, m *format.FileMetaData) {
		for g, group := range m.RowGroups {
			for _, chunk := range group.Columns {
				pages := file[chunk.MetaData.DataPageOffset:][:chunk.MetaData.TotalCompressedSize]
				if g == 1 {
					pages = pages[:20]
				}
				clear(pages)
			}
		}
	})
	expectError(t, "SELECT sum(k) FROM 'a.parquet'", "corrupt")
	expect(t, "SELECT count(*) FROM 'a.parquet'", "count / 2100")
	expect(t, "SELECT count(*) FROM 'a.parquet' WHERE k IS NULL", "count / 0")
	for _, c := range testColumns() {
		if c.name == "b" || c.name == "u64" || c.name[0] == 'f' {
			continue
		}
		sql := fmt.Sprintf("SELECT file_row_number AS n, k FROM 'a.parquet' WHERE %s BETWEEN %s AND %s", c.name, c.literal(-101), c.literal(-100))
		expect(t, sql, "n,k / 1100,-101 / 1101,-100")
	}
	expect(t, "SELECT k FROM 'a.parquet' WHERE i32 IN (-100.0, -90.5) AND d < timestamp '1970-01-01 12:00'", "k / -100")
	expect(t, "SELECT count(*) FROM 'a.parquet' WHERE f64 < -2000", "count / 0")
}

func TestACountDoesNotTrustAnInconsistentFooter(t *testing.T) {
	inDirectory(t, nil)
	writeColumns(t, []int{1, 2, 3}, false)
	editParquet(t, func(_ []byte, m *format.FileMetaData) { m.RowGroups[0].NumRows++ })
	expectError(t, "SELECT count(*) FROM 'a.parquet'", "fewer values")
	expectError(t, "SELECT sum(k) FROM 'a.parquet'", "row 4", "fewer values")
	editParquet(t, func(_ []byte, m *format.FileMetaData) { m.RowGroups[0].NumRows, m.NumRows = 2, 2 })
	expectError(t, "SELECT sum(k) FROM 'a.parquet'", "more values")
}

func TestDeclaredTypesOfParquetColumns(t *testing.T) {
	inDirectory(t, nil)
	writeColumns(t, []int{9, 10, nullKey, 1000}, false)
	table := func(columns string) string {
		return "CREATE TABLE t (" + columns + ") WITH (connector = 'file', path = 'a.parquet'); "
	}
	expect(t, table("k text, d32 numeric(5,1), twice AS k || k")+"SELECT twice FROM t WHERE k > '5'", "twice / 99")
	expect(t, table("k int, d128 numeric(4,2), i32 numeric")+"SELECT * FROM t", "k,d128,i32 / 9,0.09,9 / 10,0.10,10 / ,, / 1000,10.00,1000")
	expectError(t, table("d32 numeric(3,2)")+"SELECT * FROM t", `a.parquet: row 4: column "d32"`)
	expectError(t, table("u32 int")+"SELECT * FROM t", `a.parquet: row 1: column "u32"`)
	expectError(t, table("k bigint NOT NULL")+"SELECT * FROM t", `a.parquet: row 3: column "k": the value is NULL`)
	expectError(t, "SELECT s FROM read_parquet('a.parquet', max_record_bytes => 40)", "max_record_bytes")
}

// A table with an event time is read as rows, and without skipping.
func TestParquetRowsEqualBatches(t *testing.T) {
	inDirectory(t, nil)
	writeColumns(t, roughlySortedKeys(rand.New(rand.NewPCG(1, 1))), true)
	const columns = "k bigint, b boolean, u64 numeric, f32 real, d128 numeric(9,2), d date, ns timestamptz, s text"
	const query = " WITH (connector = 'file', path = 'a.parquet'); SELECT file_row_number, filename, k, b, u64, f32, d128, d, ns, s FROM t WHERE k > 100 OR k IS NULL"
	batches := result(t, "CREATE TABLE t ("+columns+")"+query)
	rows := result(t, "CREATE TABLE t ("+columns+", at AS coalesce(ns, '1970-01-01'), WATERMARK FOR at AS at - INTERVAL '1' SECOND)"+query)
	if rows != batches || len(rows) < 1000 {
		t.Errorf("rows:\n%.300s\nbatches:\n%.300s", rows, batches)
	}
}

func TestExcludedPartitionsAreNotRead(t *testing.T) {
	inDirectory(t, files{"p=1/empty": "", "p=2/empty": ""})
	writeColumns(t, []int{1, 2, 3}, false)
	err := os.Rename("a.parquet", "p=1/a.parquet")
	writeColumns(t, []int{4}, false)
	editParquet(t, func(file []byte, m *format.FileMetaData) { clear(file[4:][:m.RowGroups[0].TotalCompressedSize]) })
	if err := cmp.Or(err, os.Rename("a.parquet", "p=2/a.parquet")); err != nil {
		t.Fatal(err)
	}
	expect(t, "SELECT p, sum(k) FROM '*/a.parquet' WHERE p < 2 GROUP BY p", "p,sum / 1,6")
	expectError(t, "SELECT sum(k) FROM '*/a.parquet' WHERE p <= 2", "corrupt")
}

func TestASeriesNeedsAStep(t *testing.T) {
	expectError(t, "SELECT * FROM generate_series(1, 3, 0)", "the step of generate_series is zero")
	expectError(t, "SELECT * FROM generate_series(1.5, 3, 0)", "the step of generate_series is zero")
}
