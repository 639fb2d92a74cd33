package csvio_test

import (
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// checkRows checks the result of reading content from a file f.csv, last modified on 3 January 2025. Each element of want
// is a row as fmt prints it. An element that begins with "!" is instead a substring of a bad row's line number and
// message, or of the job's error.
func checkRows[T any](t *testing.T, content string, opts csvio.Options[T], want ...string) {
	t.Helper()
	all, err := readtest.TryReadAll(csvio.UntypedOutcomeSource(writeInputFile(t, content), opts), 1)
	wantOutcomes(t, content, all, err, want)
}

// checkTimedRows is like reads, but supports the EventTime option.
func checkTimedRows[T any](t *testing.T, content string, opts csvio.Options[T], want ...string) {
	t.Helper()
	typed, err := readtest.TryReadAll(csvio.OutcomeSource(writeInputFile(t, content), opts), 1)
	var all []csvio.Outcome[any]
	for _, o := range typed {
		all = append(all, csvio.Outcome[any]{Row: o.Row, Bad: o.Bad})
	}
	wantOutcomes(t, content, all, err, want)
}

func writeInputFile(t *testing.T, content string) string {
	t.Helper()
	path := write(t, filepath.Join(t.TempDir(), "f.csv"), content)
	if err := os.Chtimes(path, time.Time{}, time.Date(2025, 1, 3, 1, 0, 0, 0, time.UTC)); err != nil {
		t.Fatal(err)
	}
	return path
}

func wantOutcomes(t *testing.T, content string, all []csvio.Outcome[any], err error, want []string) {
	t.Helper()
	var got []string
	for _, o := range all {
		if o.Bad != nil {
			got = append(got, fmt.Sprintf("!%d: %s", o.Bad.Line, o.Bad.Reason))
		} else {
			got = append(got, strings.ReplaceAll(fmt.Sprint(o.Row), " +0000 UTC", ""))
		}
	}
	if err != nil {
		got = append(got, "!"+err.Error())
	}
	for i := range min(len(got), len(want)) {
		if got[i][0] == '!' && want[i][0] == '!' && strings.Contains(got[i], want[i][1:]) {
			got[i] = want[i]
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%q:\n got %q\nwant %q", content, got, want)
	}
}

type (
	pair        struct{ A, B string }
	pairs       = csvio.Options[pair]
	triples     = csvio.Options[triple]
	one[T any]  struct{ V T }
	ones[T any] = csvio.Options[one[T]]
	weather     struct {
		City string  `csv:"city,optional"`
		Temp float64 `csv:"temp,optional"`
	}
	weathers = csvio.Options[weather]
)

func inUTF16(text string) string {
	var b []byte
	for _, u := range utf16.Encode([]rune("\ufeff" + text)) {
		b = append(b, byte(u), byte(u>>8))
	}
	return string(b)
}

func TestLinesThatEndInCR(t *testing.T) {
	checkRows(t, "a,b\r1,2\r3,4\r", pairs{}, "{1 2}", "{3 4}")
	checkRows(t, "a,b\r\"1\n1\",\"2\r2\"\r3\r5,6\n", pairs{}, "{1\n1 2\r2}", "!5: record has 1 field", "{5 6}")
	checkRows(t, "1,2\r3,4", pairs{Columns: []string{"a", "b"}}, "{1 2}", "{3 4}")
	checkRows(t, "# 5\" pipes\r1,2\r", pairs{Columns: []string{"a", "b"}, Comment: '#'}, "{1 2}")
	checkRows(t, "\"title\ra,b\r1,2\r", pairs{SkipLines: 1}, "{1 2}")
	checkRows(t, "a,b\r\r\n1,2\r\r\n", pairs{}, "{1 2}")
	checkRows(t, "Report\r\r\n\r\r\nof May\r\r\na,b\r\r\n1,2\r\r\n", pairs{SkipLines: 3}, "{1 2}")
	checkRows(t, "a,b\r\n1,2\r\n\x1a", pairs{}, "{1 2}")
	checkRows(t, "a,b\n1\r1,2\n", pairs{}, "{1\r1 2}")
	checkRows(t, "a,b\n1,2\r3,4\n", pairs{}, "!set LineEnd to charset.CR")
	checkRows(t, "a,b\n1,2\r3,4\n", pairs{LineEnd: charset.CR}, "{1 2}", "{3 4}")
	checkRows(t, "1\r1,2", pairs{Columns: []string{"a", "b"}, LineEnd: charset.LF}, "{1\r1 2}")
}

func TestNamesInAnotherCaseOrWithBlanks(t *testing.T) {
	checkRows(t, "City,Temp\nUlm,12.5\n", weathers{}, "{Ulm 12.5}")
	checkRows(t, "City,city\nBonn,Ulm\n", weathers{}, "{Ulm 0}")
	checkRows(t, "City,CITY\nBonn,Ulm\n", weathers{}, "!weather.City matches 2 columns")
	checkRows(t, "town,heat\nUlm,12.5\n", weathers{}, "!no field of csvio_test.weather matches a column")
	checkRows(t, "Start\u00a0Time\nnow\n", csvio.Options[struct{ StartTime string }]{}, "{now}")
	checkRows(t, "a ,b \n1,2\n", pairs{}, "{1 2}")
	checkRows(t, "a, b\n1, 2\n", pairs{}, "{1 2}")
	type cased struct {
		Small string `csv:"ab,optional"`
		Big   string `csv:"AB,optional"`
	}
	checkRows(t, "AB\nx\n", csvio.Options[cased]{}, "{ x}")
	checkRows(t, "Ab\nx\n", csvio.Options[cased]{}, `!column "Ab" matches both cased.Small and cased.Big`)
}

func TestNamesWithCommas(t *testing.T) {
	type row struct {
		T float64 `csv:"Temp, C"`
		W string  `csv:"'wind,m/s',optional"`
		Q string  `csv:"'q'"`
	}
	checkRows(t, "\"Temp, C\",\"wind,m/s\",'q'\n12,3,x\n", csvio.Options[row]{}, "{12 3 x}")
	checkRows(t, "", csvio.Options[struct {
		W string `csv:"wind,m/s"`
	}]{}, `!put the name in apostrophes: csv:"'wind,m/s'"`)
}

func TestEncodings(t *testing.T) {
	const latin = "a,b\nK\xf6ln,\x80\nUlm,x\n"
	checkRows(t, latin, pairs{}, `!2: "K\xf6ln" is not UTF-8; set Encoding`, "{Ulm x}")
	checkRows(t, latin, pairs{Encoding: charset.Windows1252}, "{Köln €}", "{Ulm x}")
	checkRows(t, latin, pairs{Encoding: charset.Latin1}, "{Köln \u0080}", "{Ulm x}")
	checkRows(t, latin, pairs{Encoding: charset.Bytes}, "{K\xf6ln \x80}", "{Ulm x}")
	checkRows(t, "a,b,\xe4\n1,2,\xf6\n", pairs{}, "{1 2}")
	checkRows(t, "a,b\n1,caf\xe9", pairs{}, "!is not UTF-8")
	checkRows(t, "a,b\n"+strings.Repeat("\n", 300_000)+"1,\xe9\n", pairs{}, "!300002: \"\\xe9\" is not UTF-8")
	checkRows(t, inUTF16("a\tb\r\n\"Kö\r\nln\"\t😀\r\n3\r\n"), pairs{Comma: '\t'}, "{Kö\r\nln 😀}", "!4: record has 1 field")
	checkRows(t, inUTF16("city\nUlm\n")[2:], weathers{}, "!NUL byte in its header; set Encoding")
	checkRows(t, "a,b\n1,\x81\n2,\x80\n", pairs{Encoding: charset.Windows1252}, `!2: "\xff" is not Windows-1252; set Encoding`, "{2 €}")
	checkRows(t, inUTF16("city\nUlm\n")[2:], weathers{Encoding: charset.UTF16LE}, "{Ulm 0}")
	checkRows(t, "H\xf6he\n1\n", csvio.Options[struct{ Höhe int }]{}, "!is not UTF-8; set Encoding")
	checkRows(t, "a,H\xf6he\n1,2\n", csvio.Options[struct {
		A    int
		Höhe int `csv:",optional"`
	}]{}, "!is not UTF-8; set Encoding")
}

func TestOtherQuotesAndEscapes(t *testing.T) {
	const tabs = "a\tb\tc\n1\t\"Foo\" Bar\t2\n2\tx \"y\"\t3\n"
	checkRows(t, tabs, triples{Comma: '\t', NoQuotes: true}, `{1 "Foo" Bar 2}`, `{2 x "y" 3}`)
	checkRows(t, tabs, triples{Comma: '\t', LazyQuotes: true}, "!set NoQuotes instead of LazyQuotes", `{2 x "y" 3}`)
	checkRows(t, tabs, triples{Comma: '\t'}, "!or NoQuotes", "!or NoQuotes")
	checkRows(t, "a,b\n'it''s, \"so\"',2\n", pairs{Quote: '\''}, `{it's, "so" 2}`)
	checkRows(t, "a,b\n1, \"x\"\n", pairs{}, "!set TrimSpace")
	const escaped = "a,b\n" + `"say \"hi\", ""ok""",C:\temp\\` + "\n" + `x\,y\"z,two\` + "\nlines\n" + `\N,\\N` + "\n" + `1,\`
	checkRows(t, escaped, pairs{Escape: '\\', Null: []string{`\N`}}, `{say "hi", "ok" C:\temp\}`, "{x,y\"z two\nlines}", `{ \N}`, "!6: the Escape character ends the line")
	checkRows(t, "a,b\n"+`"say \"hi\"",2`, pairs{}, `!set Escape to '\\'`)
	checkRows(t, "a,b,c\n"+`1,"x \",y"`, triples{LazyQuotes: true}, `!set Escape to '\\'`)
	checkRows(t, "a,b\n"+`"C:\",5" pipe`, pairs{LazyQuotes: true}, `{C:\ 5" pipe}`)
	checkRows(t, "a,b # names\n  # none\n1,2 # one\n\"#\",\"\" # two\n", pairs{Comment: '#', InlineComments: true}, "{1 2}", "{# }")
}

func TestControlCharactersSeparate(t *testing.T) {
	checkRows(t, "a\x1eb\n1\x1e2\n", pairs{Comma: 0x1e}, "{1 2}")
	checkRows(t, "a\x01b\n1\x012\n", pairs{Comma: 1}, "{1 2}")
	checkRows(t, "", pairs{Comma: '\n'}, `!Comma is '\n'`)
}

func TestRaggedRows(t *testing.T) {
	const ragged = "a,b\n1\n2,3,4\n"
	checkRows(t, ragged, pairs{}, "!set AllowShortRows", "!set AllowLongRows")
	checkRows(t, ragged, pairs{AllowShortRows: true}, "{1 }", "!set AllowLongRows")
	checkRows(t, ragged, pairs{AllowLongRows: true}, "!set AllowShortRows", "{2 3}")
	checkRows(t, ragged, csvio.Options[struct{ A, B int }]{AllowShortRows: true, AllowLongRows: true}, "!2: cell is empty", "{2 3}")
}

func TestEmptyRowsOfSpreadsheets(t *testing.T) {
	type numbers struct{ A, B int }
	checkRows(t, ",\na,b\n1,2\n,\n,,\n\"\",\n", pairs{}, "{1 2}", "{ }")
	checkRows(t, "a,b\n1,2\n,\n", csvio.Options[numbers]{}, "{1 2}")
	checkRows(t, "a;b\n ; \n1;2\n", pairs{Comma: ';', TrimSpace: true}, "{1 2}")
	checkRows(t, "a,b\n  \n1,2\n", pairs{AllowShortRows: true}, "{1 2}")
	checkRows(t, "a,b\n,\n", pairs{KeepEmptyRows: true}, "{ }")
	checkRows(t, ",\n1,2\n", csvio.Options[numbers]{Columns: []string{"a", "b"}}, "{1 2}")
	checkRows(t, ",\n", pairs{Columns: []string{"a", "b"}, KeepEmptyRows: true}, "{ }")
}

func TestAnEmptyRowThatIsWrittenIsRead(t *testing.T) {
	type mixed struct {
		A *string
		B string
	}
	type pointers struct{ A, B *string }
	path := filepath.Join(t.TempDir(), "f")
	content, _ := output(t, path, csvio.WriteOptions{}, mixed{})
	checkRows(t, content, csvio.Options[mixed]{}, "{<nil> }")
	content, _ = output(t, path, csvio.WriteOptions{}, pointers{})
	checkRows(t, content, csvio.Options[pointers]{}, "{<nil> <nil>}")
}

func TestLocalizedNumbers(t *testing.T) {
	checkRows(t, "v\n12,5\n1,018\n1,018.25\n1.018,25\nNA\n", ones[float64]{Comma: ';'}, "!if it is 12.5, set Decimal to ','",
		"!if it is 1.018, set Decimal to ','; if it is 1018, set Thousands to ','", "!if it is 1018.25, set Thousands to ','",
		"!set Decimal to ',' and Thousands to '.'", "!add it to Null")
	checkRows(t, "v\n12,5\n-1,5e3\n1.018\n", ones[float64]{Comma: ';', Decimal: ','}, "{12.5}", "{-1500}", "!is not a number like 1234,5")
	checkRows(t, "v\n1,018.25\n1,00,000\n7\n12,5\n0,125\n1234,567\n1,,000\n", ones[float64]{Comma: ';', Thousands: ','},
		"{1018.25}", "{100000}", "{7}", "!like 1,234.5", "!like 1,234.5", "!like 1,234.5", "!like 1,234.5")
	checkRows(t, "v\n1.018\n2,000\n2,5\n", ones[int]{Comma: ';', Decimal: ',', Thousands: '.'}, "{1018}", "{2}", "!is not a whole number")
	checkRows(t, "v\n1\u202f018,5\n", ones[float32]{Comma: ';', Decimal: ',', Thousands: ' '}, "{1018.5}")
	checkRows(t, "v\n12.0\n-3.00\n0.000\n12.5\n12.000\n", ones[int]{}, "{12}", "{-3}", "{0}", "!is not a whole number",
		"!if it is 12.000, set Decimal to '.'; if it is 12000, set Decimal to ',' and Thousands to '.'")
	checkRows(t, "v\n12.000\n256.0\n", ones[uint8]{Decimal: '.'}, "{12}", "!does not fit")
	checkRows(t, "v\nyes\nNo\nY\noff\ntRUE\nja\n", ones[bool]{}, "{true}", "{false}", "{true}", "{false}", "{true}", "!is not true or false")
	checkRows(t, "v\n26:30:00\n-0:00:01.5\n26:30\n", ones[time.Duration]{}, "{26h30m0s}", "{-1.5s}", "!is not a duration")
}

func TestCountsSinceTheEpoch(t *testing.T) {
	checkRows(t, "v\n1709280900.25\n-0.5\n253402300799\n1709280900123\n1709280900123456\n1.709E+09\n", csvio.Options[struct {
		V time.Time `csv:",layout=unix"`
	}]{}, "{2024-03-01 08:15:00.25}", "{1969-12-31 23:59:59.5}", "{9999-12-31 23:59:59}",
		"!it would be 2024-03-01T08:15:00Z: write layout=unixms", "!write layout=unixus", "!has an exponent")
	checkRows(t, "v\n1709280900123.5\n", csvio.Options[struct {
		V time.Time `csv:",layout=unixms"`
	}]{}, "{2024-03-01 08:15:00.1235}")
}

func TestLocalizedTimes(t *testing.T) {
	type plain struct {
		V time.Time `csv:",layout=2006-01-02 15:04:05"`
	}
	checkRows(t, "v\n2024-02-24 24:00:00\n2024-02-24 24:00:01\n03/04/2024\n", csvio.Options[plain]{}, "{2024-02-25 00:00:00}", "!hour out of range",
		"!layout=1/2/2006 reads it with the month first, and layout=2/1/2006 with the day first")
	checkRows(t, "v\n45352.34375\n", csvio.Options[plain]{}, "!if it is a spreadsheet serial date")
	checkRows(t, "v\n2024-03-31 24:00:00\n", csvio.Options[plain]{Zone: zone(t, "Europe/Berlin")}, "{2024-04-01 00:00:00 +0200 CEST}")
	checkRows(t, "v\n3/1/2024 1:04 pm\n", csvio.Options[struct {
		V time.Time `csv:",layout=1/2/2006 3:04 PM"`
	}]{}, "{2024-03-01 13:04:00}")
	type millis struct {
		V time.Time `csv:",layout=20060102-15:04:05:000"`
	}
	checkRows(t, "v\n20171223-22:15:29:606\n20171223-22:15:29:11\n20171223-22:15:29\n", csvio.Options[millis]{},
		"{2017-12-23 22:15:29.606}", "{2017-12-23 22:15:29.011}", `!is not a time like "20060102-15:04:05:000"`)
	if got, err := output(t, filepath.Join(t.TempDir(), "f"), csvio.WriteOptions{}, millis{time.UnixMilli(11)}); got != "V\n19700101-00:00:00:011\n" {
		t.Errorf("%q, %v", got, err)
	}
}

func TestALazyFieldWithAPairOfQuotesMayHaveSeveralLines(t *testing.T) {
	checkRows(t, "a,b\nx,\"say \"hi\" and\nbye\"\n", pairs{LazyQuotes: true}, "{x say \"hi\" and\nbye}")
}

func TestTimesWithoutAYear(t *testing.T) {
	type row struct {
		V   time.Time `csv:",layout=Jan _2 15:04:05"`
		Day time.Time `csv:",layout=01-02"`
	}
	const log = "v,day\nDec 31 23:59:59,05-01\nJan  3 09:00:00,05-01\n"
	checkRows(t, log, csvio.Options[row]{}, "{0000-12-31 23:59:59 0000-05-01 00:00:00}", "{0000-01-03 09:00:00 0000-05-01 00:00:00}")
	in := func(year int) func(row) model.Timestamp {
		return func(r row) model.Timestamp { return model.TimestampOf(r.V.AddDate(year, 0, 0)) }
	}
	checkTimedRows(t, log, csvio.Options[row]{EventTime: in(0)}, "!set LastDay to their latest possible date; judging by the file's modification time, that is time.Date(2025, 1, 3,")
	checkTimedRows(t, log, csvio.Options[row]{EventTime: in(2024)}, "{0000-12-31 23:59:59 0000-05-01 00:00:00}", "{0000-01-03 09:00:00 0000-05-01 00:00:00}")
	last := time.Date(2005, 12, 31, 0, 0, 0, 0, time.UTC)
	checkRows(t, log, csvio.Options[row]{LastDay: last}, "{2005-12-31 23:59:59 2005-05-01 00:00:00}", "{2005-01-03 09:00:00 2005-05-01 00:00:00}")
	checkRows(t, log, pairs{LastDay: last}, "!no field has a layout without a year")
}

func TestMessagesNameTheCause(t *testing.T) {
	for content, want := range map[string]string{
		"city;temp\nUlm;12.5\n":                 "f.csv: fields are separated by ';'; set Comma to ';'",
		"\"City\"\t\"Temp\"\n":                  `f.csv: fields are separated by '\t'; set Comma to '\t'`,
		"sep=;\ncity;temp\n":                    `the header is on line 2, below Excel's "sep=;", and fields are separated by ';'; set SkipLines to 1 and Comma to ';'`,
		"'city','temp'\n":                       `set Quote to '\''`,
		"Ulm,12.5\n":                            "name its columns in Options.Columns",
		"{\"city\":\"Ulm\"}\n":                  "f.csv looks like JSON",
		"[\n {\"city\":\"Ulm\"}\n]":             "f.csv looks like JSON",
		"<!DOCTYPE html>\n":                     "f.csv looks like HTML",
		"PAR1\x15\x04\x15\x10\n\x00PAR1":        "f.csv is a Parquet file",
		"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1\x00":  "f.csv is an Excel or other Office file",
		"PK\x03\x04\x14\x00...xl/workbook.xml.": "f.csv is an Excel or other spreadsheet workbook",
	} {
		checkRows(t, content, weathers{}, "!"+want)
	}
	checkRows(t, "city,temp\nUlm,1\n", weathers{SkipLines: 1}, "!the header is on line 1; set SkipLines to 0")
	checkRows(t, "sep=;\nUlm;1\n{\"a\":1}\ncity,temp\n", weathers{Columns: []string{"city", "temp"}},
		"!set SkipLines to 1", "!if the separator is ';', set Comma", "!looks like JSON", "!looks like a header")
}

func TestInvalidLocaleOptions(t *testing.T) {
	for want, opts := range map[string]pairs{
		"Quote is ','": {Quote: ','}, `Escape is '"'`: {Escape: '"'}, "NoQuotes cannot be combined": {NoQuotes: true, LazyQuotes: true},
		"InlineComments is set": {InlineComments: true}, "Decimal is ';'": {Decimal: ';'},
		"Thousands is 'k'": {Thousands: 'k'}, "set Decimal to the other separator": {Thousands: '.'},
	} {
		checkRows(t, "", opts, "!"+want)
	}
}

func TestLocaleOptionsAreDescribed(t *testing.T) {
	d, _ := source.As[source.Described](csvio.Source("/f", pairs{
		Quote: '`', Escape: '\\', Comment: '#', InlineComments: true, AllowShortRows: true, AllowLongRows: true, KeepEmptyRows: true,
		Decimal: ',', Thousands: '.', Encoding: charset.Latin1, LineEnd: charset.CR,
	}))
	if got := d.Describe(); got != "/f, csv, comment '#', quote '`', escape '\\\\', inline comments, short rows, long rows, empty rows, decimal ',', thousands '.', encoding Latin-1, line end CR" {
		t.Error(got)
	}
}

func TestTextStaysTextInASpreadsheet(t *testing.T) {
	type row struct {
		Text string `csv:"=name"`
		N    float64
		Big  *big.Int
		Wait time.Duration
	}
	rows := []row{{"=1+1", -1.5, big.NewInt(-7), -time.Hour}}
	for _, text := range []string{"@home", "+49 30", "-5", " \n=1", "\tx", "＝1", "'tis", `=A1&"x"`, "a;=1", "a=b", ""} {
		rows = append(rows, row{Text: text})
	}
	got, err := output(t, filepath.Join(t.TempDir(), "f"), csvio.WriteOptions{Spreadsheet: true}, rows...)
	want := "\ufeff'=name,N,Big,Wait\n'=1+1,-1.5,-7,'-1h0m0s\n"
	for _, cell := range []string{"'@home", "'+49 30", "'-5", "\"' \n=1\"", "\"'\tx\"", "'＝1", "''tis", `"'=A1&""x"""`, `"a;=1"`, "a=b", ""} {
		want += cell + ",0,,0s\n"
	}
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Error(diff, err)
	}
}

// dialectFromBits derives a valid combination of CSV dialect options from bits.
func dialectFromBits(bits uint16) triples {
	next := func() bool { bits >>= 1; return bits&1 != 0 }
	o := triples{Columns: abc, Compression: compression.None, SingleLineRecords: bits&1 != 0}
	o.TrimSpace, o.AllowShortRows, o.AllowLongRows, o.KeepEmptyRows, o.NoQuotes = next(), next(), next(), next(), next()
	o.LazyQuotes = next() && !o.NoQuotes
	if next() && !o.NoQuotes {
		o.Quote = '\''
	}
	if next() {
		o.Escape = '\\'
	}
	if next() {
		o.Comment, o.InlineComments = '#', next()
	}
	if next() {
		o.LineEnd = charset.CR
	}
	if next() {
		o.MaxRecordBytes = 21
	}
	return o
}

// Rows, bad rows and their line numbers do not depend on how a file is split or on its encoding.
func TestEachRowIsReadOnceInEveryDialect(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	rapid.Check(t, func(rt *rapid.T) {
		content := "x" + strings.Join(rapid.SliceOfN(messyCSVGenerator(), 1, 3).Draw(rt, "content"), `\`)
		if rapid.Bool().Draw(rt, "only CR") {
			content = strings.ReplaceAll(content, "\n", "\r")
		}
		opts := dialectFromBits(rapid.Uint16().Draw(rt, "habits"))
		want := readtest.ReadAll(rt, csvio.OutcomeSource(write(rt, path, content), opts), 1)
		if rapid.Bool().Draw(rt, "UTF-16") {
			if write(rt, path, inUTF16(content)); opts.MaxRecordBytes != 0 { // the limit counts the file's bytes before decoding
				want = readtest.ReadAll(rt, csvio.OutcomeSource(path, opts), 1)
			}
		}
		opts.MinSplitBytes = 1
		if diff := cmp.Diff(want, readtest.ReadWithRestarts(rt, csvio.OutcomeSource(path, opts))); diff != "" {
			rt.Error(diff)
		}
	})
}

// Setting Escape to a character that the file does not contain selects a different code path, but must not change the
// rows.
func FuzzHabits(f *testing.F) {
	f.Add("a,'b''c', d \r\"e\\\"\",f\\,g,h # i\n,,\n", uint16(0xffff))
	f.Add("\"a\"b\",\"\",\"c\nd\"\n1,2\n\xff,\"", uint16(0x42))
	f.Add("a\\\n,\"\\", uint16(0x100))
	f.Add(`0,"0"0,"0`, uint16(0x42))
	path := filepath.Join(f.TempDir(), "f")
	f.Fuzz(func(t *testing.T, content string, bits uint16) {
		opts := dialectFromBits(bits)
		opts.Encoding = charset.Windows1252
		want := readtest.ReadAll(t, csvio.OutcomeSource(write(t, path, "x"+content), opts), 1)
		if opts.MinSplitBytes = 1; opts.Escape == 0 && !strings.ContainsAny(content, `^\`) {
			opts.Escape = '^'
		}
		if diff := cmp.Diff(want, readtest.ReadAll(t, csvio.OutcomeSource(path, opts), 5)); diff != "" {
			t.Error(diff)
		}
	})
}

// No field value makes a conversion panic, and a number parses to the same value with a decimal comma as with a point.
func FuzzCells(f *testing.F) {
	for _, cell := range []string{"-1,018.25", "12.000", "2024-02-24 24:00:00:5", "1709280900123.5", "1:02:03", "-", "."} {
		f.Add(cell)
	}
	type stamps struct {
		V time.Time `csv:",layout=2006-01-02 15:04:05:000"`
	}
	type counts struct {
		V time.Time `csv:",layout=unixms"`
	}
	path := filepath.Join(f.TempDir(), "f")
	f.Fuzz(func(t *testing.T, cell string) {
		content := "v\n\"" + strings.ReplaceAll(cell, `"`, `""`) + "\"\n"
		write(t, path, content)
		csvio.Rows(path, csvio.Options[stamps]{}, 1)
		csvio.Rows(path, csvio.Options[counts]{}, 1)
		csvio.Rows(path, ones[time.Time]{}, 1)
		csvio.Rows(path, ones[time.Duration]{}, 1)
		csvio.Rows(path, ones[int]{}, 1)
		want, _ := csvio.Rows(path, ones[float64]{Thousands: ','}, 1)
		write(t, path, strings.NewReplacer(".", ",", ",", ".").Replace(content))
		got, _ := csvio.Rows(path, ones[float64]{Decimal: ',', Thousands: '.'}, 1)
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("got %v, but %v with a decimal point", got, want)
		}
	})
}
