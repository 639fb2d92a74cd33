package filetable_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
)

// expectWarning runs a script, whose log must be one line with the given parts. Without parts, the log must be empty.
func expectWarning(t *testing.T, sql, want string, parts ...string) {
	t.Helper()
	out, log, code := run(sql)
	got := strings.ReplaceAll(strings.TrimSuffix(out, "\n"), "\n", " / ")
	if code != 0 || got != want || strings.Count(log, "\n") != min(len(parts), 1) {
		t.Errorf("%s\nexit code %d: %s\n got %.500s\nwant %.500s", sql, code, log, got, want)
	}
	for _, part := range parts {
		if !strings.Contains(log, part) {
			t.Errorf("%s\nlog: %s\nwant a warning with %s", sql, log, part)
		}
	}
}

func expectQuiet(t *testing.T, sql, want string) {
	t.Helper()
	expectWarning(t, sql, want)
}

// The guessed results also guard the names of the columns of stored jobs, which a restart infers again.
func TestUncertainGuessesNameAnOptionThatWorks(t *testing.T) {
	for _, c := range []struct{ name, file, content, guessed, remedy, option, want string }{
		{"years", "a.csv", "country,2022,2023\nDE,5,7\n", "column0,column1,column2 / country,2022,2023 / DE,5,7", "set header to true", "header => true", "country,2022,2023 / DE,5,7"},
		{"labels", "a.csv", "q,0.5,0.9\nx,9,7\n", "column0,column1,column2 / q,0.5,0.9 / x,9,7", "or to false", "header => false", "column0,column1,column2 / q,0.5,0.9 / x,9,7"},
		{"semicolon in a name", "a.csv", "id,a;b\n1,x;2\n", `"id,a",b / "1,x",2`, "set delimiter to ','", "delimiter => ','", "id,a;b / 1,x;2"},
		{"semicolon in cells", "a.csv", "5,a;b,3\n2,c;d,4\n", "column0,column1,column2 / 5,a;b,3 / 2,c;d,4", "or to ','", "delimiter => ','", "column0,column1,column2 / 5,a;b,3 / 2,c;d,4"},
		{"commas in cells", "a.csv", "n;x, y\n1;a, b\n", `n,"x, y" / 1,"a, b"`, "or to ';'", "delimiter => ';'", `n,"x, y" / 1,"a, b"`},
		{"stray quotes", "a.tsv", "n\ts\n1\t\"x\n2\ty\"\n", `n,s / 1,"""x" / 2,"y"""`, "set quote to a double quote", `quote => '"'`, "n,s / 1,\"x / 2\ty\""},
		{"stray quotes in text", "a.tsv", "k\ts\na\t\"x\nb\ty\"\n", "k,s / a,\"x / b\ty\"", "set quote to ''", "quote => ''", `k,s / a,"""x" / b,"y"""`},
		{"text file", "a.txt", "one line\nanother line\n", "one line / another line", "set header to false", "header => false", "column0 / one line / another line"},
		{"text rows", "a.csv", "ann,Rome\nbob,Rome\n", "ann,Rome / bob,Rome", "set header to false", "header => false", "column0,column1 / ann,Rome / bob,Rome"},
		{"marker in the first row", "a.csv", "NA,x\n1,y\n", "NA,x / 1,y", "set header to false", "header => false, null_values => 'NA'", "column0,column1 / ,x / 1,y"},
	} {
		t.Run(c.name, func(t *testing.T) {
			inDirectory(t, files{c.file: c.content})
			expectWarning(t, "SELECT * FROM '"+c.file+"'", c.guessed, c.remedy, c.file)
			expectQuiet(t, fmt.Sprintf("SELECT * FROM read_csv('%s', %s)", c.file, c.option), c.want)
		})
	}
}

func TestConfidentGuessesAreQuiet(t *testing.T) {
	for _, c := range []struct{ file, content, want string }{
		{"a.csv", "name,city\nann,Rome\n", "name,city / ann,Rome"},
		{"a.csv", "1,x\n2,y\n", "column0,column1 / 1,x / 2,y"},
		{"a.csv", "a;b\n1,2,3;2\n", `a,b / "1,2,3",2`},
		{"a.csv", "i,zip\n1,007\n2,12\n", "i,zip / 1,007 / 2,12"},
		{"a.csv", "x\n1e-05\n0.30000000000000004\n9007199254740992\n", "x / 1e-05 / 0.30000000000000004 / 9.007199254740992e+15"},
		{"a.tsv", "n\ts\n1\t\"x\ny\"\n", `n,s / 1,"x / y"`},
		{"a.log", "2024-03-01 started\n2024-03-02 stopped\n", "column0 / 2024-03-01 started / 2024-03-02 stopped"},
	} {
		inDirectory(t, files{c.file: c.content})
		expectQuiet(t, "SELECT * FROM '"+c.file+"'", c.want)
	}
}

func TestMarkersMatterOnlyInColumnsThatAreUsed(t *testing.T) {
	inDirectory(t, files{"a.csv": "i,n\n1,9\n2,10\n", "b.csv": "i,n\n3,XX\n", "quoted": "i,n\n1,9\n2,\"XX\"\n"})
	expectQuiet(t, "SELECT sum(i) FROM '*.csv'", "sum / 6")
	expectWarning(t, "SELECT min(n) FROM '*.csv'", "min / 10", "column n is read as text", "as bigint")
	expectQuiet(t, "SELECT min(n) FROM read_csv('*.csv', null_values => 'XX')", "min / 9")
	expectQuiet(t, "SELECT min(n) FROM read_csv('*.csv', all_text => true)", "min / 10")
	expectWarning(t, "SELECT sum(nullif(n, 'XX')::bigint) FROM read_csv('quoted', null_values => 'XX')", "sum / 9", "nullif(n, 'XX')::bigint")
}

func TestMostlyNumericColumnsAreReported(t *testing.T) {
	const cast = "try_cast(n AS numeric)"
	for _, c := range []struct{ cells, cause, remedy string }{
		{"9.25 #DIV/0! 30.00", "'#DIV/0!'", "set null_values to '#DIV/0!'"},
		{"9.25 2024-03-01 30.00", "'2024-03-01'", "set null_values"},
		{"9.25 k.A. k.A. k.A. k.A. 30.00", "'k.A.'", "set null_values"},
		{"9.25 1 2 3 4 <1 <2 <3 <4 <5 30.00", "'<4', and others", cast},
		{"9.25 the_sensor_did_not_answer 30.00", "'the_sensor", cast},
		{"9.25 05 30.00", "'05'", cast},
		{"m3/h 9.25 30.00", "'m3/h'", "set null_values"},
	} {
		inDirectory(t, files{"a.csv": "n\n" + strings.ReplaceAll(c.cells, " ", "\n")})
		expectWarning(t, "SELECT min(n) > '' AS x FROM read_csv('a.csv', header => true, skip_lines => 0)", "x / true", "column n is read as text", c.cause, c.remedy)
		expectQuiet(t, "SELECT max("+cast+") FROM read_csv('a.csv', header => true, skip_lines => 0, all_text => true)", "max / 30.00")
	}

	for _, c := range []struct{ values, column, cause string }{
		{`9.25 "#DIV/0!" 30.00`, "n", "jsonb because of '#DIV/0!'"},
		{`"9.25" "" "30.00"`, "n", "text because of ''"},
		{`"9.25" "30.00"`, "n", "text because of the quotes around 9.25"},
		{`19.25 "30.00"`, "n", "jsonb because of the quotes around 30.00"},
		{`{"a":9.25} {"a":false} {"a":30.00}`, "(n).a", "jsonb because of 'false'"},
	} {
		inDirectory(t, files{"a.jsonl": `{"n":` + strings.ReplaceAll(c.values, " ", "}\n{\"n\":") + "}"})
		cast := "try_cast(" + c.column + " AS numeric)"
		expectWarning(t, "SELECT max("+cast+") FROM 'a.jsonl'", "max / 30.00", c.cause, cast)
	}
}

func TestTextWithSomeNumbersIsQuiet(t *testing.T) {
	inDirectory(t, files{
		"a.csv":   "i,title,zip\n1,Emma,10115\n2,1984,01067\n3,Dune,80331\n4,Ulysses,20095\n",
		"a.jsonl": `{"id":"1001"}` + "\n" + `{"id":"1002"}`,
	})
	expectQuiet(t, "SELECT max(title), min(zip) FROM 'a.csv'", "max,min / Ulysses,01067")
	expectQuiet(t, "SELECT max(id) FROM 'a.jsonl'", "max / 1002")
}

func TestNumbersWithUnitsAreReported(t *testing.T) {
	inDirectory(t, files{"a.csv": "k,n\na,9%\nb,12%\n"})
	expectWarning(t, "SELECT max(n) FROM 'a.csv'", "max / 9%", "column n is read as text because of '9%'", "replace", "set types")
	expectQuiet(t, "SELECT max(replace(n, '%', '')::numeric) FROM read_csv('a.csv', types => 'n text')", "max / 12")
}

func TestChangedNumbersAreReported(t *testing.T) {
	inDirectory(t, files{
		"sign.csv":   "n\n1\n+4930\n+4931\n",
		"long.csv":   "n\n9007199254740993\n1e-05\n",
		"long.jsonl": `{"n":9007199254740993}` + "\n" + `{"n":1e-05}`,
	})
	expectWarning(t, "SELECT n FROM read_csv('sign.csv', sample_rows => 1)", "n / 1 / 4930 / 4931", "+4930 loses its plus sign", "set sample_rows to 0")
	expectQuiet(t, "SELECT n FROM read_csv('sign.csv', sample_rows => 0)", "n / 1 / +4930 / +4931")
	for _, file := range []string{"long.csv", "long.jsonl"} {
		expectWarning(t, "SELECT max(n) FROM '"+file+"'", "max / 9.007199254740992e+15", "rounds 9007199254740993", "declare it as numeric")
		expectQuiet(t, "CREATE TABLE t (n numeric) WITH (connector = 'file', path = '"+file+"'); SELECT n FROM t", "n / 9007199254740993 / 0.00001")
	}
}

func TestJoinedRowsAfterTheSampleAreReported(t *testing.T) {
	inDirectory(t, files{"a.tsv": "n\ts\n1\tw\n2\t\"x\n3\ty\"\n"})
	expectWarning(t, "SELECT count(*) FROM read_csv('a.tsv', sample_rows => 1)", "count / 2", "set quote to ''")
	expectQuiet(t, "SELECT count(*) FROM read_csv('a.tsv', sample_rows => 1, quote => '')", "count / 3")
}

func TestAJobThatReadQuotesResumesWhenTheyAreGuessedToBeText(t *testing.T) {
	inDirectory(t, files{"a.tsv": "n\ts\n1\t\"x\n2\ty\"\n3\tz\n"})
	const script = `CREATE TABLE out (n bigint) WITH (connector = 'file', path = 'out.csv'); INSERT INTO out SELECT n FROM read_csv('a.tsv'%s)`
	for _, option := range []string{`, quote => '"'`, ""} {
		if _, log, code := run("-state-dir", "state", fmt.Sprintf(script, option)); code != 0 {
			t.Fatalf("exit code %d: %s", code, log)
		}
	}
	expect(t, "SELECT count(*) FROM 'out*.csv'", "count / 2")
}

func writeParquet[T any](t *testing.T, name string, row T) {
	t.Helper()
	if err := parquet.WriteFile(name, []T{row}); err != nil {
		t.Fatal(err)
	}
}

func TestNamesMatchInAnyCase(t *testing.T) {
	inDirectory(t, files{"a.csv": "Amount\n1\n", "b.csv": "amount\n2\n", "a.json": `{"Amount":1}`, "b.json": `{"amount":2}`})
	writeParquet(t, "a.parquet", struct{ Amount int64 }{1})
	writeParquet(t, "b.parquet", struct {
		Amount int64 `parquet:"amount"`
	}{2})
	for _, format := range []string{"csv", "json", "parquet"} {
		union := fmt.Sprintf(" FROM read_%s('*.%[1]s', union_by_name => true)", format)
		expectQuiet(t, "SELECT sum(amount) FROM '*."+format+"'", "sum / 3")
		expectQuiet(t, "SELECT sum(amount)"+union, "sum / 3")
		expectQuiet(t, `SELECT sum("Amount")`+union, "sum / 3")

		// A stored job may combine the spellings itself.
		expectWarning(t, `SELECT sum(coalesce("Amount", 0) + coalesce(amount, 0))`+union, "sum / 3", "Amount and amount", "declare the column")
		expectQuiet(t, "CREATE TABLE t (amount int) WITH (connector = 'file', path = '*."+format+"'); SELECT sum(amount) FROM t", "sum / 3")
	}
}

func TestACreatedTableKeepsEachSpelling(t *testing.T) {
	inDirectory(t, files{"a.csv": "Amount\n1\n", "b.csv": "amount\n2\n"})
	const table = "CREATE TABLE t %s WITH (connector = 'file', path = '*.csv', union_by_name = true); SELECT sum(%s) FROM t"
	expectWarning(t, fmt.Sprintf(table, "", `coalesce("Amount", amount)`), "sum / 3", "Amount and amount", "declare the column")
	expectQuiet(t, fmt.Sprintf(table, "(amount int)", "amount"), "sum / 3")
}

func TestSpellingsInOneFileStayApart(t *testing.T) {
	inDirectory(t, files{
		"a.csv": "t,T\n1,10\n", "b.csv": "T\n20\n",
		"row.json": `{"t":1,"T":10}` + "\n" + `{"T":20}`, "rows.json": `{"t":1}` + "\n" + `{"T":20}`,
	})
	expectQuiet(t, "SELECT sum(t) FROM read_csv('*.csv', union_by_name => true)", "sum / 1")
	expectQuiet(t, "SELECT sum(t) FROM 'row.json'", "sum / 1")
	expectWarning(t, "SELECT sum(t) FROM 'rows.json'", "sum / 1", "t and T")
	expectWarning(t, "SELECT sum(t) FROM read_json('rows.json', sample_rows => 1)", "sum / 21", "key T", "is read as column t")
}

func TestSpellingsWithDifferentTypes(t *testing.T) {
	inDirectory(t, files{"a.csv": "Amount\n1.5\n", "b.csv": "amount\n2\n"})
	expectError(t, "SELECT sum(amount) FROM read_csv('*.csv', union_by_name => true)", "a.csv:2", "spell the name amount", "declare the columns")
	expectQuiet(t, "CREATE TABLE t (amount numeric) WITH (connector = 'file', path = '*.csv'); SELECT sum(amount) FROM t", "sum / 3.5")
}

func TestAnExistingNameIsNotAPattern(t *testing.T) {
	inDirectory(t, files{
		"a[1].csv": "n\n1\n", "a1.csv": "n\n2\n", "a[.csv": "n\n3\n", "d[1]/a.csv": "n\n4\n", "d1/a.csv": "n\n5\n", "d1/b.csv": "n\n6\n",
		"a[1].json": `{"n":7}`, "a1.json": `{"n":8}`, "a[1]": "n\n9\n", "a1": `{"n":10}`,
	})
	writeParquet(t, "a[1].parquet", struct{ N int64 }{11})
	for path, want := range map[string]string{
		"a[1].csv": "1", "a[12].csv": "2", "a[[]1].csv": "1", "a[.csv": "3", "d[1]/a.csv": "4", "d[1]/*.csv": "4", "d[1]/b.csv": "6",
		"a[1].json": "7", "a[1]": "9", "a[1].parquet": "11",
	} {
		expectQuiet(t, "SELECT sum(n) FROM '"+path+"'", "sum / "+want)
	}
	expectQuiet(t, "CREATE TABLE t (n int) WITH (connector = 'file', path = 'a[1].csv'); SELECT n FROM t", "n / 1")
}

func TestUnconfiguredQuotesAreReported(t *testing.T) {
	inDirectory(t, files{"b.csv": "k,n\n'a',1\n"})
	expectWarning(t, "SELECT k FROM 'b.csv'", "k / 'a'", "set quote to an apostrophe")
	expectQuiet(t, "SELECT k FROM read_csv('b.csv', quote => '''')", "k / a")
}

func TestTruncatedParquetTimesAreReported(t *testing.T) {
	type row struct {
		Fine  int64 `parquet:"fine,timestamp(nanosecond)"`
		Round int64 `parquet:"round,timestamp(nanosecond)"`
	}
	inDirectory(t, files{})
	if err := parquet.WriteFile("a.parquet", []row{{1001, 1000}, {1002, 2000}}); err != nil {
		t.Fatal(err)
	}
	expectWarning(t, "SELECT count(DISTINCT fine) FROM 'a.parquet'", "count / 1", "truncated to microseconds", "fine")
	expectQuiet(t, "SELECT count(DISTINCT round) FROM 'a.parquet'", "count / 2")
}
