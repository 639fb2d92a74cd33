package filetable_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/tables/filetable"
	"github.com/millrace/millrace/model"
)

func TestSavedVariantsGiveTheCleanResult(t *testing.T) {
	const query = "SELECT count(*), sum(n) FILTER (WHERE city = 'Paris') AS n FROM "
	for name, content := range map[string]string{
		"title":               "Sales\nn,city\n10,Paris\n20,Rome\n",
		"padded title":        "Sales,\n,\nn,city\n10,Paris\n20,Rome\n",
		"title with a comma":  "Sales, May\n\nn,city\n10,Paris\n20,Rome\n",
		"title with quotes":   "The \"May\" sales\nn,city\n10,Paris\n20,Rome\n",
		"empty rows":          "n,city\n,\n10,Paris\n,\n20,Rome\n,\n",
		"spaces":              "n, city\n10, Paris\n20, \"Rome\"\n",
		"spaces only in rows": "n,city\n10, Paris\n20, Rome\n",
		"all":                 "Sales\n\nn, city\n10, Paris\n, \n20, Rome\n",
	} {
		t.Run(name, func(t *testing.T) {
			inDirectory(t, files{"a.csv": content})
			expectQuiet(t, query+"'a.csv'", "count,n / 2,10")
			expectQuiet(t, "CREATE TABLE t (n int, city text) WITH (connector = 'file', path = 'a.csv');"+query+"t", "count,n / 2,10")
		})
	}
}

func TestEachFileMayHaveItsOwnTitle(t *testing.T) {
	inDirectory(t, files{"1.csv": "May\nk;n\na;1\n", "2.csv": "k;n\nb;2\n", "3.csv": "July\nin euros\n\nk;n\nc;4\n"})
	expectQuiet(t, "SELECT count(*), sum(n) FROM '*.csv'", "count,sum / 3,7")
}

func TestALargeSpacedFileIsSplit(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs large files")
	inDirectory(t, files{"a.csv": "Notes\nn, s\n" + strings.Repeat("1, \"first line\n2, second\"\n", 150_000)})
	expectQuiet(t, "SELECT count(*), sum(n) FROM 'a.csv'", "count,sum / 150000,150000")
}

func TestAColumnTakesTheNotationThatFits(t *testing.T) {
	for content, want := range map[string]string{
		"k;v\na;9\nb;100\nc;NA\n":                     "9,100",
		"k;v\na;9,5\nb;10\nc;-\n":                     "9.5,10",
		"k;v\na;1.200,5\nb;950\n":                     "950,1200.5",
		"k;v\n0,5;1.200\n1;950\n":                     "950,1200",
		"k;v\n0.5;1.200\n1;950\n":                     "1.200,950",
		"k;v\na;1,200.5\nb;950\n":                     "950,1200.5",
		"k;v\na;1\u202f200\nb;950\n":                  "950,1200",
		"k;v\na;10.1.100.200\nb;192.168.100.200\n":    "10.1.100.200,192.168.100.200",
		"k;v\na;1e3\nb;5\n":                           "5,1000",
		"k;v\na;04.03.2024\nb;01.04.2024\n":           "2024-03-04,2024-04-01",
		"k;v\na;31/01/2024\nb;01/02/2024\n":           "2024-01-31,2024-02-01",
		"k;v\n31/01/2024;02/01/2024\n;01/02/2024\n":   "2024-01-02,2024-02-01",
		"k;v\n31/01/2024;02/01/24\n;01/02/24\n":       "2024-01-02,2024-02-01",
		"k;v\na;1/31/2024 9:05 PM\nb;2/1/2024 0:30\n": "2024-01-31 21:05:00,2024-02-01 00:30:00",
	} {
		inDirectory(t, files{"a.csv": content})
		expectQuiet(t, "SELECT min(v), max(v) FROM 'a.csv'", "min,max / "+want)
	}
}

func TestADoubtfulReadingStopsUntilAnOptionSettlesIt(t *testing.T) {
	type answers = map[string]string
	for _, c := range []struct {
		content, remedy string
		maxByOption     answers
	}{
		{"k;v\na;1.200\nb;950\n", "set decimal", answers{"decimal => ','": "1200", "decimal => '.'": "950"}},
		{"k;v\na;1,200\nb;950\n", "set decimal", answers{"decimal => ','": "950", "decimal => '.'": "1200", "types => 'v text'": "950"}},
		{"k,v\na,10\nb,20\nTotal,30\n", "set totals", answers{"totals => 'skip'": "20", "totals => 'keep'": "30"}},
		{"k,v\na,12E3\nb,1234\n", "set types", answers{"types => 'v text'": "12E3", "types => 'k text, v double precision'": "12000"}},
		{"k,v\na,04/03/2024\n", "set date_order", answers{"date_order => 'dmy'": "2024-03-04", "date_order => 'mdy'": "2024-04-03"}},
		{"k,v\na,04/03/24\nb,05/02/23\n", "set date_order", answers{"date_order => 'dmy'": "2024-03-04", "date_order => 'mdy'": "2024-04-03", "date_order => 'ymd'": "2005-02-23", "types => 'v text'": "05/02/23"}},
		{"k,v\na,31.12.99 9:30\nb,01.01.00 0:00\n", "set date_order", answers{"date_order => 'dmy'": "2000-01-01 00:00:00"}},
		{"Sales,May\nk,v\nx,1\ny,2\n", "set skip_lines to 1", answers{"skip_lines => 1": "2"}},
	} {
		inDirectory(t, files{"a.csv": c.content})
		expectError(t, "SELECT max(v) FROM 'a.csv'", "a.csv", c.remedy)
		for option, want := range c.maxByOption {
			expectQuiet(t, "SELECT max(v) FROM read_csv('a.csv', "+option+")", "max / "+want)
		}
	}
}

func TestOnlyAColumnThatIsUsedIsDoubtful(t *testing.T) {
	inDirectory(t, files{"a.csv": "k;n;day;code\na;1.200;04/03/2024;12E3\n"})
	expectQuiet(t, "SELECT k FROM 'a.csv'", "k / a")
	expectQuiet(t, "CREATE TABLE t WITH (connector = 'file', path = 'a.csv'); SELECT k FROM t", "k / a")
}

func TestDatesMustFitTheDeclaredOrder(t *testing.T) {
	inDirectory(t, files{"a.csv": "k,day\na,01/31/2024\n"})
	expectError(t, "SELECT max(day) FROM read_csv('a.csv', date_order => 'dmy')", "do not all fit date_order")
}

func TestEncodingsByName(t *testing.T) {
	inDirectory(t, files{
		"latin2.csv": "city,n\n\xa3\xf3d\xbc,1\n",
		// The second bytes of these characters are a backslash and a bar.
		"sjis.csv": "k|n\n\x95\\\x83||1\n", "sjis.jsonl": "{\"k\":\"\x95\\\"}\n", "sjis.json": "[{\"k\":\"\x95\\\"}]",
		"utf16.csv": "k\x00,\x00n\x00\n\x00a\x00,\x001\x00\n\x00",
	})
	expectQuiet(t, "SELECT city FROM read_csv('latin2.csv', encoding => 'ISO-8859-2')", "city / Łódź")
	expectError(t, "SELECT city FROM read_csv('latin2.csv', encoding => 'EUC-JP')", "latin2.csv:2", "is not EUC-JP; set encoding")
	expectError(t, "SELECT city FROM read_csv('latin2.csv', encoding => 'polish')", "unknown encoding")
	expectQuiet(t, `SELECT k, n FROM read_csv('sjis.csv', encoding => 'Shift_JIS', escape => '\')`, "k,n / 表ポ,1")
	expectQuiet(t, "SELECT k FROM read_json('sjis.jsonl', encoding => 'Shift_JIS')", "k / 表")
	expectError(t, "SELECT k FROM read_json('sjis.json', encoding => 'Shift_JIS')", "one row per line")
	expectError(t, "SELECT * FROM 'utf16.csv'", "NUL byte", "set encoding")
	expectQuiet(t, "SELECT * FROM read_csv('utf16.csv', encoding => 'utf-16le')", "k,n / a,1")
}

func TestDeclaredColumnsNeedTheirNotation(t *testing.T) {
	inDirectory(t, files{"a.csv": "n;day\n1.200;04.03.2024\n"})
	const query = "CREATE TABLE t (n numeric, day date) WITH (connector = 'file', path = 'a.csv', delimiter = ';'%s); SELECT * FROM t"
	expectError(t, fmt.Sprintf(query, ""), "a.csv:2", "set decimal")
	expectError(t, fmt.Sprintf(query, ", decimal = ','"), "a.csv:2", "set date_order")
	expectQuiet(t, fmt.Sprintf(query, ", decimal = ',', date_order = 'dmy'"), "n,day / 1200,2024-03-04")
}

func TestOptionsKeepEmptyRowsAndSpaces(t *testing.T) {
	inDirectory(t, files{"a.csv": "a, b\nx, y\n,\n"})
	expectQuiet(t, "SELECT count(*), max(length(b)) FROM read_csv('a.csv', keep_empty_rows => true, trim_space => false)", "count,max / 2,2")
}

func TestAStarDoesNotOmitALaterColumn(t *testing.T) {
	inDirectory(t, files{"1.csv": "a,b\n1,2\n", "2.csv": "a,c,b\n3,5,4\n", "a.json": `{"n":1}` + "\n" + `{"m":2}`})
	expectError(t, "SELECT * FROM '*.csv'", "2.csv", `"c"`, "set union_by_name")
	expectQuiet(t, "SELECT * FROM read_csv('*.csv', union_by_name => true) ORDER BY a", "a,b,c / 1,2, / 3,4,5")
	expectQuiet(t, "SELECT * FROM read_csv('*.csv', ignore_extra_columns => true) ORDER BY a", "a,b / 1,2 / 3,4")
	expectQuiet(t, "SELECT a, b FROM '*.csv' ORDER BY a", "a,b / 1,2 / 3,4")

	expectError(t, "SELECT * FROM read_json('a.json', sample_rows => 1, on_error => 'skip')", "a.json:2", `"m"`, "set sample_rows to 0")
	expectQuiet(t, "SELECT * FROM read_json('a.json', sample_rows => 0)", "n,m / 1, / ,2")
	expectQuiet(t, "SELECT sum(n) FROM read_json('a.json', sample_rows => 1)", "sum / 1")
}

func TestADeclaredKeyMustOccurInSomeRow(t *testing.T) {
	inDirectory(t, files{"1.json": `{"n":1}`, "2.json": `{"n":2}` + "\n" + `{"n":3,"rare":4}`})
	const query = "CREATE TABLE t (n int, rare int, typo int) WITH (connector = 'file', path = '*.json'%s); SELECT count(%s) FROM t"
	expectQuiet(t, fmt.Sprintf(query, "", "rare"), "count / 1")
	expectError(t, fmt.Sprintf(query, "", "typo"), `has the key "typo"`, "set union_by_name")
	expectQuiet(t, fmt.Sprintf(query, ", union_by_name = true", "typo"), "count / 0")
}

func TestAStoredJobKeepsItsTypes(t *testing.T) {
	inDirectory(t, files{"a.csv": "k,v\na,1\n"})
	const job = `CREATE TABLE t WITH (connector = 'file', path = '?.csv'%s);
		CREATE TABLE out (k text, v bigint) WITH (connector = 'file', path = 'out.csv');
		INSERT INTO out SELECT k, v + 1 FROM t`
	if _, log, code := run("-state-dir", "state", fmt.Sprintf(job, "")); code != 0 {
		t.Fatalf("exit code %d: %s", code, log)
	}

	// A new sample makes v text, to which 1 cannot be added.
	if err := os.WriteFile("b.csv", []byte("k,v\nb,word\n"), 0o666); err != nil {
		t.Fatal(err)
	}
	for options, isSampledAgain := range map[string]bool{"": false, ", sample_rows = 0": true} {
		_, log, _ := run("-state-dir", "state", fmt.Sprintf(job, options))
		if strings.Contains(log, "v + 1") != isSampledAgain {
			t.Errorf("options %q: %s", options, log)
		}
	}
}

// typesFor returns the types of SELECT * for a.csv in the given stored job.
func typesFor(job resolved.Record) (types string, err error) {
	defer syntax.Catch(&err)
	var p model.Pipeline
	defer resolved.Offer(&p, resolved.StoredJob{Read: func() (resolved.Record, error) { return job, nil }})()
	s := script.New()
	filetable.Connector()(s)
	s.ResolveSchemas(&p, nil, filetable.Connector())
	statements, err := syntax.Parse("SELECT * FROM 'a.csv'")
	if err != nil {
		return "", err
	}
	_, columns := s.Select(statements[0].(*syntax.Query))
	for _, c := range columns {
		types += c.Type.String() + ";"
	}
	return types, nil
}

func TestAJobWithoutStoredTypesKeepsThoseOfItsRelease(t *testing.T) {
	earlier := resolved.Record{Names: []string{"out/a.csv"}}
	inDirectory(t, files{"a.csv": "n;price;day\n9;9,5;31/01/2024\nNA;1;01/02/2024\n"})
	for _, c := range []struct {
		job  resolved.Record
		want string
	}{
		{resolved.Record{IsNew: true}, "bigint;numeric;date;"},
		{resolved.Record{Names: []string{"out/other.csv"}}, "bigint;numeric;date;"},
		{earlier, "text;text;text;"},
	} {
		if got, err := typesFor(c.job); got != c.want || err != nil {
			t.Errorf("%+v: got %s, %v; want %s", c.job, got, err, c.want)
		}
	}

	inDirectory(t, files{"a.csv": "Sales,\nk,n\na,1\n"})
	if _, err := typesFor(earlier); err == nil || !strings.Contains(err.Error(), "set skip_lines to 0") {
		t.Errorf("got %v, want the option that keeps the job's columns", err)
	}
	expect(t, "SELECT count(Sales) FROM read_csv('a.csv', skip_lines => 0)", "count / 2")
}
