package filetable_test

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/millrace/millrace/internal/sql/command"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/tables/filetable"
	"github.com/millrace/millrace/streamsql"
)

type files = map[string]string

func inDirectory(t *testing.T, all files) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, content := range all {
		if err := os.MkdirAll(filepath.Dir(name), 0o777); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(content), 0o666); err != nil {
			t.Fatal(err)
		}
	}
}

func run(args ...string) (stdout, stderr string, code int) {
	var out, log strings.Builder
	sql := command.Command{Options: []streamsql.Option{filetable.Connector()}}
	code = sql.Run(append([]string{"-format", "csv"}, args...), &out, &log)
	return out.String(), log.String(), code
}

// expect runs a script. The lines of the result are separated by " / ".
func expect(t *testing.T, sql, want string) {
	t.Helper()
	out, log, code := run(sql)
	if got := strings.ReplaceAll(strings.TrimSuffix(out, "\n"), "\n", " / "); code != 0 || got != want {
		t.Errorf("%s\nexit code %d: %s\n got %.500s\nwant %.500s", sql, code, log, got, want)
	}
}

func expectError(t *testing.T, sql string, parts ...string) {
	t.Helper()
	_, log, code := run(sql)
	for _, part := range parts {
		if code == 0 || !strings.Contains(strings.ReplaceAll(log, `\"`, `"`), part) {
			t.Errorf("%s\nexit code %d: %s\nwant an error with %s", sql, code, log, part)
		}
	}
}

func TestInferredTypes(t *testing.T) {
	inDirectory(t, files{
		"a.csv": "b,i,n,d,day,at,tz,zip,phone,big,none\ntrue,1,1,1e3,2024-02-29,2024-02-29,2024-02-29T10:00:00Z,007,+4912,1,\n" +
			"FALSE,-2,2.50,NaN,,2024-02-29 10:00:00,2024-02-29 12:00:00+02,12,1,99999999999999999999,\n",
		"a.jsonl": `{"o":{"a":1},"l":[1,2.5],"m":1,"s":"12","e":{}}` + "\n" + `{"o":{"b":"2024-02-29"},"l":null,"m":"x","":true}`,
	})
	expect(t, "DESCRIBE SELECT * FROM 'a.csv'", "column,type / b,boolean / i,bigint / n,numeric / d,double precision / day,date / at,timestamp / tz,timestamptz / zip,text / phone,text / big,numeric / none,text")
	expect(t, "SELECT zip, n, tz, day IS NULL AS x FROM 'a.csv'", "zip,n,tz,x / 007,1,2024-02-29 10:00:00+00,false / 12,2.50,2024-02-29 10:00:00+00,true")
	expect(t, "DESCRIBE SELECT * FROM 'a.jsonl'", `column,type / o,"struct(a bigint, b date)" / l,numeric[] / m,jsonb / s,text / e,jsonb / unnamed,boolean`)
	expect(t, "SELECT (o).a, l[2] AS l, unnamed FROM 'a.jsonl'", "a,l,unnamed / 1,2.5, / ,,true")
	expect(t, "CREATE TABLE t (o struct(a int)) WITH (connector = 'file', path = 'a.jsonl'); SELECT o::jsonb ->> 'b' IS NULL AS x FROM t", "x / true / true")
	expect(t, "SELECT i || 'x' AS i FROM read_csv('a.csv', all_text => true)", "i / 1x / -2x")
}

func TestDetectedFormatsAndDialects(t *testing.T) {
	for content, want := range map[string]string{
		"a;b\n1,5;2,5\n":                  "a,b / 1.5,2.5",
		"a\tb\nx,y\t2\n":                  `a,b / "x,y",2`,
		"a|b\n1|2\n":                      "a,b / 1,2",
		"\"a;x\",b\n\"1;2\",2\n":          "a;x,b / 1;2,2",
		"\ufeffa, b\r\n1, \"x\"\r\n":      "a,b / 1,x",
		"a,b\r1,2\r":                      "a,b / 1,2",
		"1,x\n2,y\n":                      "column0,column1 / 1,x / 2,y",
		"a,,a,a_1,a\n1,2,3,4,5\n":         "a,column1,a_2,a_1,a_3 / 1,2,3,4,5",
		"1/1/2020\n5/17/1995\n":           "column0 / 2020-01-01 / 1995-05-17",
		"a\n1\n\n2\n":                     "a / 1 /  / 2",
		"a,b\n":                           "a,b",
		"a,b\n,\n1,2\n":                   "a,b / 1,2",
		"[\n {\"a\": 1},\n {\"a\": 2}\n]": "a / 1 / 2",
		"{\"a\":1,\"b\":2}\n{ \"b\" : 3 , \"\\u0061\":4 }\n{}\n{\"a\":5,\"a\":6}": "a,b / 1,2 / 4,3 / , / 6,",
	} {
		inDirectory(t, files{"data": content})
		expect(t, "SELECT * FROM 'data'", want)
	}
}

func TestErrorsNameARemedyThatWorks(t *testing.T) {
	for _, c := range []struct{ file, content, options, place, remedy, fixed, want string }{
		{"a.csv", "n\n1\nx\n", ", sample_rows => 1", `a.csv:3:1: column "n"`, "set sample_rows to 0", "sample_rows => 0", "n / 1 / x"},
		{"a.csv", "n\n1\n007\n", ", sample_rows => 1", "a.csv:3:1", "set sample_rows to 0", "sample_rows => 0", "n / 1 / 007"},
		{"a.csv", "n,m\n1,1\nk.A.,2\n", ", sample_rows => 1", "a.csv:3:1", "null_values", "null_values => 'k.A., -'", "n,m / 1,1 / ,2"},
		{"a.csv", "a,b\n1,2\n3\n", "", "a.csv:3", "set allow_short_rows", "allow_short_rows => true", "a,b / 1,2 / 3,"},
		{"a.csv", "a,b\n5\" nail,2\n", "", "a.csv:2", "set lazy_quotes, or quote to ''", "quote => ''", `a,b / "5"" nail",2`},
		{"a.csv", "a,b\n\"x\\\"y\",2\n", "", "a.csv:2", `set escape to '\`, `escape => '\'`, `a,b / "x""y",2`},
		{"a.csv", "a\nK\xf6ln\n", "", "a.csv:2", "set encoding to the file's encoding ('windows-1252'", "encoding => 'windows-1252'", "a / Köln"},
		{"a.json", "{\"n\":1}\n{\"n\":\"2\"}\n", ", sample_rows => 1", "a.json:2", "set sample_rows to 0", "sample_rows => 0", `n / 1 / """2"""`},
	} {
		inDirectory(t, files{c.file: c.content})
		call := fmt.Sprintf("SELECT * FROM read_%s('%s'", c.file[2:], c.file)
		expectError(t, call+c.options+")", c.place, c.remedy)
		expect(t, call+", "+c.fixed+")", c.want)
	}
}

func TestInvalidJSONIsAnErrorEvenInAColumnThatIsNotNeeded(t *testing.T) {
	for _, row := range []string{`{"a":1,}`, `{"a":1`, `{"a":1}}`, `{"a":}`, `{"a":1 "b":2}`, `{"a"`, `{`, `{,"a":1}`, `{"a":tru}`, `{1:2}`, `{"a":1,`, `3`} {
		inDirectory(t, files{"a.jsonl": "{\"a\":1}\n" + row + "\n"})
		expectError(t, "SELECT count(*) FROM 'a.jsonl'", "a.jsonl:2", "JSON")
	}
}

func TestFilesWithDifferentColumns(t *testing.T) {
	inDirectory(t, files{"day=2024-03-01/a.csv": "a,b\n1,2\n", "day=2024-03-02/a.csv": "b,a,c\n3.5,4,5\n", "day=2024-03-03/b.csv": "a\n6\n"})
	expect(t, "SELECT day + 1 AS d, b FROM '*/a.csv' ORDER BY 1", "d,b / 2024-03-02,2 / 2024-03-03,3.5")
	expectError(t, "SELECT * FROM '*/a.csv' ORDER BY a", `would omit "c"`, "set union_by_name")
	expectError(t, "SELECT b FROM '*/*.csv'", `b.csv has no column "b"`, "set union_by_name")
	expect(t, "SELECT * FROM read_csv('*/*.csv', union_by_name => true) ORDER BY a", "a,b,c,day / 1,2,,2024-03-01 / 4,3.5,5,2024-03-02 / 6,,,2024-03-03")
}

func TestDeclaredTables(t *testing.T) {
	inDirectory(t, files{"a.csv": "At,other,N\n2024-02-29 10:00:30,x,1\n2024-02-29 10:01:10,y,\n,z,3\n", "b.csv": "1,x\n", "a.json": `{"userId":7}`})
	table := func(columns, options string) string {
		return "CREATE TABLE t (" + columns + ") WITH (connector = 'file', " + options + "); SELECT * FROM t"
	}
	expect(t, "SET timezone = 'Europe/Berlin';"+table("at timestamptz", "path = 'a.csv'")+" LIMIT 1", "at / 2024-02-29 10:00:30+01")
	expect(t, table("n int, s text", "path = 'b.csv', header = false"), "n,s / 1,x")
	expect(t, table("userId int", "path = 'a.json'"), "userid / 7")
	expectError(t, table("n int, s text", "path = 'b.csv'"), `no column "n"`, "header")
	expectError(t, table("n int NOT NULL", "path = 'a.csv'"), "a.csv:3", "NULL")
	expectError(t, table("at timestamp, WATERMARK FOR at AS at", "path = 'a.csv'"), "a.csv:4", "event time")
	expectError(t, table("n int", "path = 'none.csv'"), "set allow_no_files")
	expectError(t, table("n int", "path = 'a.json', delimiter = ';'"), "delimiter is for csv")
	expectError(t, table("user_id int", "path = 'a.json'"), `has the key "user_id"`)
}

func TestALargeFileKeepsItsOrder(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs large files")
	var csv, json strings.Builder
	want := []string{"n"}
	csv.WriteString("n,pad\n")
	for i := range 30_000 {
		fmt.Fprintf(&csv, "%d,%s\n", i, strings.Repeat("x", 100))
		fmt.Fprintf(&json, "{\"n\":%d,\"pad\":%q}\n", i, strings.Repeat("x", 100))
		want = append(want, fmt.Sprint(i))
	}
	inDirectory(t, files{"a.csv": csv.String(), "a.json": json.String(), "b.json": "[" + strings.ReplaceAll(strings.TrimSpace(json.String()), "\n", ",\n") + "]"})
	for _, from := range []string{"csv('a.csv'", "json('a.json'", "json('b.json'"} {
		expect(t, "SELECT n FROM read_"+from+")", strings.Join(want, " / "))
		expect(t, "SELECT count(*), sum(n) FROM read_"+from+", split => true)", "count,sum / 30000,449985000")
	}
}

func pipeToStdin(t *testing.T) io.WriteCloser {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	stdin := os.Stdin
	os.Stdin = r
	t.Cleanup(func() { os.Stdin = stdin; w.Close(); r.Close() })
	return w
}

func TestStandardInputKeepsTheSampledRows(t *testing.T) {
	for _, format := range [][2]string{{"n\n", "%d\n"}, {"", "{\"n\":%d}\n"}} {
		w := pipeToStdin(t)
		go func() {
			defer w.Close()
			io.WriteString(w, format[0])
			for i := range 30_000 {
				fmt.Fprintf(w, format[1], i)
			}
		}()
		expect(t, "SELECT count(*), sum(n) FROM '-'", "count,sum / 30000,449985000")
	}
	io.WriteString(pipeToStdin(t), "n\n1\n2\n3") // and stays open
	expect(t, "SELECT n + 1 AS m FROM '-' LIMIT 2", "m / 2 / 3")
}

func TestAFollowedFileIsAStream(t *testing.T) {
	inDirectory(t, files{"a.csv": "at,n\n2024-02-29 10:00:10,1\n2024-02-29 10:00:20,2\n2024-02-29 10:01:00,4\n"})
	expect(t, `CREATE TABLE t (at timestamp, n int, WATERMARK FOR at AS at) WITH (connector = 'file', path = 'a.csv', follow = true, ignore_clock = true);
		SELECT sum(n) FROM TUMBLE(t, at, INTERVAL '1' MINUTE) GROUP BY window_start LIMIT 1`, "sum / 3")
}

func TestWrittenRowsAreReadBack(t *testing.T) {
	const columns = "(b boolean, h smallint, i bigint, n numeric(9,2), r real, d double precision, day date, at timestamp, tz timestamptz, v interval, s text, j jsonb, l int[])"
	const rows = `VALUES (true, -1, 2, -3.5, 1.5, 1e300, '1960-02-29'::date, '2024-02-29 10:00:00.000001'::timestamp, '2024-02-29 10:00:00+02'::timestamptz, '1 day'::interval, ' a,"b', '{"a": [1]}'::jsonb, ARRAY[1, NULL]),
		(NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '', NULL, NULL), (NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL)`
	for _, name := range []string{"t.csv", "t.tsv.gz", "t.jsonl", "t.parquet"} {
		inDirectory(t, nil)
		table := "CREATE TABLE t " + columns + " WITH (connector = 'file', path = 'out/" + name + "');"
		expect(t, table+"INSERT INTO t "+rows, "")
		expect(t, table+"SELECT * FROM t ORDER BY b, s", "b,h,i,n,r,d,day,at,tz,v,s,j,l / "+
			`true,-1,2,-3.50,1.5,1e+300,1960-02-29,2024-02-29 10:00:00.000001,2024-02-29 08:00:00+00,1 day," a,""b","{""a"": [1]}","{1,NULL}" / ,,,,,,,,,,"",, / ,,,,,,,,,,,,`)
		expect(t, "SELECT count(*), max(n), max(at), max(tz) FROM 'out/*'", "count,max,max,max / 3,-3.50,2024-02-29 10:00:00.000001,2024-02-29 08:00:00+00")
		expectError(t, table+"INSERT INTO t "+rows, "already exists")
		expect(t, strings.Replace(table, "path", "overwrite = true, path", 1)+"INSERT INTO t "+rows, "")
	}
}

func TestInsertRejectsLongElements(t *testing.T) {
	inDirectory(t, nil)
	const insert = `CREATE TABLE "Codes" (codes varchar(2)[]) WITH (connector = 'file', path = 'codes.jsonl', overwrite = true); INSERT INTO codes SELECT `
	expectError(t, insert+"ARRAY['abc']", "abc")
	expect(t, insert+"ARRAY['ab', NULL]", "")
	expect(t, "SELECT codes[1], cardinality(codes) FROM 'codes*'", "?column?,cardinality / ab,2")
}

func TestWindowBoundsHaveTheNameOfTheirFile(t *testing.T) {
	inDirectory(t, files{"log.csv": "at\n2024-01-01 10:00:30\n"})
	expect(t, "SELECT log.window_end FROM TUMBLE('log.csv', at, INTERVAL '1' MINUTE)", "window_end / 2024-01-01 10:01:00")
}

func TestUpdatingOutputNeedsAChangeColumn(t *testing.T) {
	for _, name := range []string{"t.csv", "t.jsonl", "t.parquet"} {
		inDirectory(t, files{"in.csv": "k,n\na,1\nb,2\na,3\n"})
		script := `CREATE TABLE latest (k text, n int, PRIMARY KEY (k)) WITH (connector = 'file', path = 'in.csv');
			CREATE TABLE t (k text, n int) WITH (connector = 'file', path = '` + name + `'%s); INSERT INTO t SELECT * FROM latest`
		expectError(t, fmt.Sprintf(script, ""), "change_column = 'change'")
		expect(t, fmt.Sprintf(script, ", change_column = 'change'"), "")
		expect(t, "SELECT k, n FROM '"+name+"' GROUP BY k, n HAVING sum(CASE change WHEN 'insert' THEN 1 ELSE -1 END) = 1", "k,n / a,3 / b,2")
	}
}

func TestNestedParquet(t *testing.T) {
	type item struct {
		Name string    `parquet:"name"`
		At   time.Time `parquet:"at"`
		Size *float64  `parquet:"size"`
	}
	type row struct {
		ID    uint64           `parquet:"id"`
		Items []item           `parquet:"items,list"`
		Bare  []int32          `parquet:"bare"`
		Tags  map[int32]string `parquet:"tags"`
		First *item            `parquet:"first"`
	}
	inDirectory(t, nil)
	one := item{`a"b`, time.Date(2024, 2, 29, 0, 0, 0, 0, time.UTC), new(1.5)}
	if err := parquet.WriteFile("a.parquet", []row{{1<<64 - 1, []item{one, {At: one.At}}, []int32{1, 2}, map[int32]string{7: "x"}, &one}, {}}); err != nil {
		t.Fatal(err)
	}
	expect(t, "SELECT id, (items[2]).at, bare, tags ->> '7' AS tag, (first).name, (first).size FROM 'a.parquet'",
		`id,at,bare,tag,name,size / 18446744073709551615,2024-02-29 00:00:00+00,"{1,2}",x,"a""b",1.5 / 0,,{},,,`)
	expect(t, "SELECT count(*) FROM 'a.parquet'", "count / 2")
	expectError(t, "CREATE TABLE t (id bigint) WITH (connector = 'file', path = 'a.parquet'); SELECT * FROM t", `a.parquet: row 1: column "id"`)
}

func TestLargeFilesAreNotSplitInsideCells(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs large files")
	for _, c := range []struct{ record, options string }{
		{"1,\"first line\n2,second\n3,third\"\n", "header => true"},
		{"1,\"first line\n2,second\n3,third\"\n", "lazy_quotes => true"},
		{"1,first line\\\nsecond\\\nand a third\n", `escape => '\'`},
	} {
		inDirectory(t, files{"a.csv": "n,s\n" + strings.Repeat(c.record, 100_000)})
		expect(t, "SELECT count(*), sum(n) FROM read_csv('a.csv', "+c.options+")", "count,sum / 100000,100000")
	}

	// A cell that is longer than a split has only lines that resemble records.
	inDirectory(t, files{"a.csv": "n,s\n1,\"" + strings.Repeat("2,x\n", 1<<20) + "\"\n1,y\n"})
	expect(t, "SELECT count(*), sum(n) FROM 'a.csv'", "count,sum / 2,2")
}

func TestTryCastDoesNotGuessTheOrderOfDayAndMonth(t *testing.T) {
	inDirectory(t, files{"a.csv": "i,d\n1,01.02.2024\n2,13.02.2024\n3,2024-02-14\n"})
	expect(t, "SELECT coalesce(try_cast(d AS date), to_date(d, 'DD.MM.YYYY')) AS d FROM read_csv('a.csv', types => 'd text')", "d / 2024-02-01 / 2024-02-13 / 2024-02-14")

	for _, typ := range []string{"date", "timestamp", "timestamptz"} {
		query := func(text string) string {
			return fmt.Sprintf(`SELECT try_cast(s AS %s)::date AS a, (try_cast('{"' || s || '"}' AS %[1]s[]))[1]::date AS b,
				(try_cast(ARRAY[s] AS %[1]s[]))[1]::date AS c FROM (VALUES ('%s')) v(s)`, typ, text)
		}
		for _, text := range []string{"1/2/2024", "1/13/2024", "01-02-24", "01.02.2024 10:30", "10:30 1 2 2024", "010224"} {
			expect(t, query(text), "a,b,c / ,,")
		}
		for _, text := range []string{"2024/02/01", "20240201", "1 Feb 2024", "Feb 1, 2024 4:05 PM", "01-Feb-24"} {
			expect(t, query(text), "a,b,c / 2024-02-01,2024-02-01,2024-02-01")
		}
	}
	expect(t, "SELECT '1/2/2024'::date AS d", "d / 2024-01-02")
}
