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

// The confirmed results also guard the names of the columns of stored jobs, which a restart infers again.
func TestUncertainGuessesNameAnOptionThatWorks(t *testing.T) {
	for _, c := range []struct{ name, file, content, remedy, confirmation, guessed, option, want string }{
		{"years", "a.csv", "country,2022,2023\nDE,5,7\n", "set header to false to confirm", "header => false", "column0,column1,column2 / country,2022,2023 / DE,5,7", "header => true", "country,2022,2023 / DE,5,7"},
		{"labels", "a.csv", "q,0.5,0.9\nx,9,7\n", "set header to false to confirm", "header => false", "column0,column1,column2 / q,0.5,0.9 / x,9,7", "header => true", "q,0.5,0.9 / x,9,7"},
		{"indexes", "a.csv", "0,1\n5,7\n", "set header to false to confirm", "header => false", "column0,column1 / 0,1 / 5,7", "header => true", "0,1 / 5,7"},
		{"semicolon in a name", "a.csv", "id,a;b\n1,x;2\n", "set delimiter", "delimiter => ';'", `"id,a",b / "1,x",2`, "delimiter => ','", "id,a;b / 1,x;2"},
		{"stray quotes in text", "a.tsv", "k\ts\na\t\"x\nb\ty\"\n", "set quote to ''", `quote => '"'`, "k,s / a,\"x / b\ty\"", "quote => ''", `k,s / a,"""x" / b,"y"""`},
		{"apostrophes", "a.csv", "k,n\n'a',1\n", "set quote to an apostrophe", `quote => '"'`, "k,n / 'a',1", "quote => ''''", "k,n / a,1"},
		{"text file", "a.txt", "one line\nanother line\n", "set header to true to confirm", "header => true", "one line / another line", "header => false", "column0 / one line / another line"},
		{"text rows", "a.csv", "ann,Rome\nbob,Rome\n", "set header to true to confirm", "header => true", "ann,Rome / bob,Rome", "header => false", "column0,column1 / ann,Rome / bob,Rome"},
		{"marker in the first row", "a.csv", "NA,x\n1,y\n", "set header to true to confirm", "header => true", "NA,x / 1,y", "header => false", "column0,column1 / ,x / 1,y"},
	} {
		t.Run(c.name, func(t *testing.T) {
			inDirectory(t, files{c.file: c.content})
			expectError(t, "SELECT * FROM '"+c.file+"'", c.remedy, c.file)
			if _, log, code := run("DESCRIBE SELECT * FROM '" + c.file + "'"); code != 0 {
				t.Errorf("DESCRIBE: %s", log)
			}
			const query = "SELECT * FROM read_csv('%s', %s)"
			expectError(t, fmt.Sprintf(query, c.file, "on_error => 'skip'"), c.file)
			expectQuiet(t, fmt.Sprintf(query, c.file, c.confirmation), c.guessed)
			expectQuiet(t, fmt.Sprintf(query, c.file, c.option), c.want)
		})
	}
}

func TestConfidentGuessesAreQuiet(t *testing.T) {
	for _, c := range []struct{ file, content, want string }{
		{"a.csv", "name,city\nann,Rome\n", "name,city / ann,Rome"},
		{"a.csv", "name\nann\n", "name / ann"},
		{"data", "name,@type\nann,x\n", "name,@type / ann,x"},
		{"a.csv", "1,2\n3,4\n", "column0,column1 / 1,2 / 3,4"},
		{"a.csv", "ann,1990\nbob,1985\n", "column0,column1 / ann,1990 / bob,1985"},
		{"a.csv", "5,a;b,3\n2,c;d,4\n", "column0,column1,column2 / 5,a;b,3 / 2,c;d,4"},
		{"a.csv", "n;x, y\n1;a, b\n", `n,"x, y" / 1,"a, b"`},
		{"a.csv", "i,house\n1,9\n2,14a\n3,100\n", "i,house / 1,9 / 2,14a / 3,100"},
		{"a.csv", "i,version\n1,1.2.10\n", "i,version / 1,1.2.10"},
		{"a.tsv", "n\ts\n1\t\"x\n2\ty\"\n", `n,s / 1,"""x" / 2,"y"""`},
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
	inDirectory(t, files{"a.csv": "i,n\n1,9\n2,10\n", "b.csv": "i,n\n3,XX\n", "quoted": "i,n\n1,9\n2,\"XX\"\n3,1\n"})
	expectQuiet(t, "SELECT sum(i) FROM '*.csv'", "sum / 6")
	expectError(t, "SELECT min(n) FROM '*.csv'", "column n would be compared as text", "set null_values to 'XX'")
	expectQuiet(t, "SELECT min(n) FROM read_csv('*.csv', null_values => 'XX')", "min / 9")
	expectQuiet(t, "SELECT min(n) FROM read_csv('*.csv', all_text => true)", "min / 10")
	expectError(t, "SELECT min(n) FROM read_csv('quoted', null_values => 'XX')", "try_cast(n AS bigint)")
}

func TestMostlyNumericColumnsNeedAnOption(t *testing.T) {
	const cast = "try_cast(n AS numeric)"
	for _, c := range []struct{ cells, cause, remedy string }{
		{"9.25 #DIV/0! 30.00", "'#DIV/0!'", "set null_values to '#DIV/0!'"},
		{"9.25 2024-03-01 30.00", "'2024-03-01'", "correct those values"},
		{"9.25 k.A. k.A. k.A. k.A. 30.00", "'k.A.'", "set null_values"},
		{"9.25 1 2 3 4 <1 <2 <3 <4 <5 30.00", "'<4', and others", "correct those values"},
		{"9.25 the_sensor_did_not_answer 30.00", "'the_sensor", cast},
		{"9.25 05 30.00", "'05'", "set types to 'n numeric'"},
		{"m3/h 9.25 30.00", "'m3/h'", "correct those values"},
	} {
		inDirectory(t, files{"a.csv": "n\n" + strings.ReplaceAll(c.cells, " ", "\n")})
		expectError(t, "SELECT min(n) FROM read_csv('a.csv', header => true, skip_lines => 0)", "set types to 'n text'", c.cause, c.remedy)
		expectQuiet(t, "SELECT max("+cast+") FROM read_csv('a.csv', header => true, skip_lines => 0, all_text => true)", "max / 30.00")
	}
}

func TestDatesWithOtherWordsNeedAnOption(t *testing.T) {
	inDirectory(t, files{"a.csv": "i,day\n1,31/01/2024\n2,open\n3,01/02/2024\n"})
	expectError(t, "SELECT max(day) FROM 'a.csv'", "set null_values to 'open'")
	expectQuiet(t, "SELECT max(day) FROM read_csv('a.csv', null_values => 'open')", "max / 2024-02-01")
}

func TestJSONValuesKeepTheirOwnTypes(t *testing.T) {
	for _, values := range []string{`9.25 "#DIV/0!" 30.00`, `"9.25" "30.00"`, `19.25 "30.00"`} {
		inDirectory(t, files{"a.jsonl": `{"n":` + strings.ReplaceAll(values, " ", "}\n{\"n\":") + "}"})
		expectQuiet(t, "SELECT max(try_cast(n AS numeric)) FROM 'a.jsonl'", "max / 30.00")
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

func TestNumbersWithUnitsNeedAnOption(t *testing.T) {
	inDirectory(t, files{"a.csv": "k,n\na,9%\nb,12%\n"})
	expectError(t, "SELECT max(n) FROM 'a.csv'", "as text because of '9%'", "replace", "set types")
	expectQuiet(t, "SELECT max(replace(n, '%', '')::numeric) FROM read_csv('a.csv', types => 'n text')", "max / 12")
}

func TestAnInferredTypeDoesNotChangeANumber(t *testing.T) {
	inDirectory(t, files{
		"sign.csv":   "n\n1\n+4930\n+4931\n",
		"long.csv":   "n\n9007199254740993\n1e-05\n",
		"long.jsonl": `{"n":9007199254740993}` + "\n" + `{"n":1e-05}`,
	})
	const signs = "SELECT n FROM read_csv('sign.csv', sample_rows => 1, %s)"
	expectError(t, fmt.Sprintf(signs, "on_error => 'skip'"), "sign.csv:3", "plus sign of +4930", "set types to 'n text'")
	expectQuiet(t, fmt.Sprintf(signs, "types => 'n text'"), "n / 1 / +4930 / +4931")
	expectQuiet(t, fmt.Sprintf(signs, "types => 'n bigint'"), "n / 1 / 4930 / 4931")
	for _, file := range []string{"long.csv", "long.jsonl"} {
		expectError(t, "SELECT max(n) FROM '"+file+"'", "rounds 9007199254740993", "'n numeric'", "'n double precision'")
		const query = "CREATE TABLE t WITH (connector = 'file', path = '%s', types = 'n %s'); SELECT max(n) FROM t"
		expectQuiet(t, fmt.Sprintf(query, file, "numeric"), "max / 9007199254740993")
		expectQuiet(t, fmt.Sprintf(query, file, "double precision"), "max / 9.007199254740992e+15")
		expectQuiet(t, "CREATE TABLE t (n numeric) WITH (connector = 'file', path = '"+file+"'); SELECT n FROM t", "n / 9007199254740993 / 0.00001")
	}
}

func TestJoinedRowsAfterTheSampleNeedAnOption(t *testing.T) {
	inDirectory(t, files{"a.tsv": "n\ts\n1\tw\n2\t\"x\n3\ty\"\n"})
	expectError(t, "SELECT count(*) FROM read_csv('a.tsv', sample_rows => 1, on_error => 'skip')", "a.tsv:3", "set quote to ''")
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

// A job that started with a guess has the state of one that started with the option that confirms it.
func TestAStoredJobMayAddTheOptionThatConfirmsAGuess(t *testing.T) {
	const script = `CREATE TABLE out (k text) WITH (connector = 'file', path = 'out.csv'); INSERT INTO out SELECT k FROM read_csv('a.csv'%s)`
	for _, option := range []string{"header => true", "delimiter => ','", `quote => '"'`, "types => 'k text'", "case_sensitive => true"} {
		inDirectory(t, files{"a.csv": "k,n\na,1\n"})
		for _, options := range []string{"", ", " + option} {
			if _, log, code := run("-state-dir", "state", fmt.Sprintf(script, options)); code != 0 {
				t.Errorf("%s: exit code %d: %s", option, code, log)
			}
		}
		expect(t, "SELECT count(*) FROM read_csv('out*.csv', header => true)", "count / 1")
	}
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
		expectQuiet(t, `SELECT sum(coalesce("Amount", 0) + coalesce(amount, 0))`+union, "sum / 3")
		expectQuiet(t, "CREATE TABLE t (amount int) WITH (connector = 'file', path = '*."+format+"'); SELECT sum(amount) FROM t", "sum / 3")
	}
}

func TestACreatedTableKeepsEachSpelling(t *testing.T) {
	inDirectory(t, files{"a.csv": "Amount\n1\n", "b.csv": "amount\n2\n"})
	const table = "CREATE TABLE t %s WITH (connector = 'file', path = '*.csv', union_by_name = true); SELECT sum(%s) FROM t"
	expectQuiet(t, fmt.Sprintf(table, "", `coalesce("Amount", amount)`), "sum / 3")

	// A job with state reads all columns of the table, so it cannot join the spellings.
	const job = `CREATE TABLE t WITH (connector = 'file', path = '?.csv', union_by_name = true%s);
		CREATE TABLE o (n bigint) WITH (connector = 'file', path = 'o/o.csv'); INSERT INTO o SELECT amount FROM t`
	if _, log, code := run("-state-dir", "state", fmt.Sprintf(job, "")); code == 0 || !strings.Contains(log, "declare the column") {
		t.Errorf("exit code %d: %s", code, log)
	}
	if _, log, code := run("-state-dir", "state", fmt.Sprintf(job, ", case_sensitive = true")); code != 0 {
		t.Errorf("exit code %d: %s", code, log)
	}
	expectQuiet(t, fmt.Sprintf(table, "(amount int)", "amount"), "sum / 3")
}

func TestSpellingsInOneFileStayApart(t *testing.T) {
	inDirectory(t, files{
		"a.csv": "t,T\n1,10\n", "b.csv": "T\n20\n",
		"row.json": `{"t":1,"T":10}` + "\n" + `{"T":20}`, "rows.json": `{"t":1}` + "\n" + `{"T":20}`,
	})
	expectQuiet(t, "SELECT sum(t) FROM read_csv('*.csv', union_by_name => true)", "sum / 1")
	expectQuiet(t, "SELECT sum(t) FROM 'row.json'", "sum / 1")
	for _, sampled := range []int{0, 1} {
		query := fmt.Sprintf("SELECT sum(t) FROM read_json('rows.json', sample_rows => %d", sampled)
		expectError(t, query+")", "only in case", "set case_sensitive to false")
		expectQuiet(t, query+", case_sensitive => false)", "sum / 21")
		expectQuiet(t, query+", case_sensitive => true)", "sum / 1")
	}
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

func TestParquetTimesHaveMicroseconds(t *testing.T) {
	type row struct {
		Fine  int64 `parquet:"fine,timestamp(nanosecond)"`
		Round int64 `parquet:"round,timestamp(nanosecond)"`
	}
	inDirectory(t, files{})
	if err := parquet.WriteFile("a.parquet", []row{{1001, 1000}, {1002, 2000}}); err != nil {
		t.Fatal(err)
	}
	expectQuiet(t, "SELECT count(DISTINCT fine) FROM 'a.parquet'", "count / 1")
	expectQuiet(t, "SELECT count(DISTINCT round) FROM 'a.parquet'", "count / 2")
}

func TestAParquetFileOfIcebergNeedsAnOption(t *testing.T) {
	inDirectory(t, files{})
	if err := parquet.WriteFile("a.parquet", []struct{ N int64 }{{1}}, parquet.KeyValueMetadata("iceberg.schema", "{}")); err != nil {
		t.Fatal(err)
	}
	expectError(t, "SELECT count(*) FROM 'a.parquet'", "a.parquet", "Iceberg", "ignore_table_log")
	expectQuiet(t, "SELECT count(*) FROM read_parquet('a.parquet', ignore_table_log => true)", "count / 1")
}
