package filetable_test

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/millrace/millrace/io/internal/filesource"
)

func TestQueriesFollowTheOrderOfAFile(t *testing.T) {
	inDirectory(t, files{"a.csv": "n,v,k\nc,30,x\na,10,y\nd,40,x\nb,20,x\n", "k.csv": "k,w\ny,1\nx,2\n"})
	for sql, want := range map[string]string{
		"SELECT v, lag(v) OVER () FROM f":                                                         "v,lag / 30, / 10,30 / 40,10 / 20,40",
		"SELECT v, lead(v) OVER (PARTITION BY k) FROM f LIMIT 3":                                  "v,lead / 30,40 / 10, / 40,20",
		"SELECT sum(v) OVER (ROWS UNBOUNDED PRECEDING) FROM f":                                    "sum / 30 / 40 / 80 / 100",
		"SELECT DISTINCT nth_value(n, 2) OVER () AS a, last_value(n) OVER () AS b FROM f":         "a,b / a,b",
		"SELECT n FROM f ORDER BY k":                                                              "n / c / d / b / a",
		"SELECT n FROM f ORDER BY k LIMIT 2":                                                      "n / c / d",
		"SELECT n FROM f OFFSET 2":                                                                "n / d / b",
		"SELECT DISTINCT ON (k) n FROM f ORDER BY k":                                              "n / c / a",
		"SELECT string_agg(n, ''), array_agg(v ORDER BY k), any_value(n), arg_min(v, k) FROM f":   `string_agg,array_agg,any_value,arg_min / cadb,"{30,40,20,10}",c,30`,
		"SELECT jsonb_object_agg(k, v) ->> 'x' AS x FROM f":                                       "x / 20",
		"SELECT string_agg(n, '') OVER (PARTITION BY k) AS s FROM f":                              "s / cdb / a / cdb / cdb",
		"SELECT string_agg(n, '') AS s FROM f GROUP BY ROLLUP (k) ORDER BY k":                     "s / cdb / a / cadb",
		"SELECT string_agg(n || w, '') AS s FROM f JOIN 'k.csv' USING (k)":                        "s / c2a1d2b2",
		"SELECT string_agg(n, '') AS s FROM f WHERE v > (SELECT min(v) FROM f)":                   "s / cdb",
		"SELECT string_agg(n, '') AS s FROM f WHERE k IN (SELECT k FROM 'k.csv' WHERE w = 2)":     "s / cdb",
		"SELECT string_agg(n, '') AS s FROM (SELECT n FROM f UNION ALL SELECT k FROM 'k.csv') t":  "s / cadbyx",
		"SELECT string_agg(e, '') AS s FROM f, unnest(ARRAY[k, n]) e":                             "s / xcyaxdxb",
		"SELECT string_agg(n || r, '') AS s FROM (SELECT n, rank() OVER (ORDER BY v) r FROM f) t": "s / c3a1d4b2",
		"SELECT n FROM numbered WHERE i = 3; SELECT v FROM numbered WHERE i = 3":                  "n / d /  / v / 40",
	} {
		for _, table := range []string{"CREATE VIEW f AS SELECT * FROM 'a.csv';", "CREATE TABLE f WITH (connector = 'file', path = 'a.csv');"} {
			expectQuiet(t, table+"CREATE VIEW numbered AS SELECT *, row_number() OVER () AS i FROM f;"+sql, want)
		}
	}
}

// Each query counts the rows that are where they belong, in files whose values are not sorted.
func TestTheOrderSurvivesParallelReading(t *testing.T) {
	defer func(chunk, sequential int64) {
		filesource.ChunkBytes = chunk
		filesource.SequentialBytes = sequential
	}(filesource.ChunkBytes, filesource.SequentialBytes)
	filesource.ChunkBytes = 1 << 10
	filesource.SequentialBytes = 1 << 10

	const rows = 3000
	type row struct {
		Hash int64 `parquet:"hash"`
		I    int64 `parquet:"i"`
	}
	inDirectory(t, nil)
	for part := range 2 {
		var stored []row
		var objects []string
		csv := "hash,i,note\n"
		for i := part*rows + 1; i <= (part+1)*rows; i++ {
			hash := i * 7919 % 1009
			stored = append(stored, row{int64(hash), int64(i)})
			objects = append(objects, fmt.Sprintf(`{"hash":%d,"i":%d,"note":"%800s"}`, hash, i, ""))
			csv += fmt.Sprintf("%d,%d,\"two\nlines\"\n\n", hash, i)
		}
		var compressed bytes.Buffer
		w := gzip.NewWriter(&compressed)
		w.Write([]byte(csv))
		w.Close()
		contents := files{".csv": csv, ".csv.gz": compressed.String(), ".jsonl": strings.Join(objects, "\n"), ".json": "[" + strings.Join(objects, ",") + "]"}
		for extension, content := range contents {
			if err := os.WriteFile(fmt.Sprint(part, extension), []byte(content), 0o666); err != nil {
				t.Fatal(err)
			}
		}
		if err := parquet.WriteFile(fmt.Sprint(part, ".parquet"), stored, parquet.MaxRowsPerRowGroup(500)); err != nil {
			t.Fatal(err)
		}
	}

	want := fmt.Sprint("count / ", 2*rows)
	for _, extension := range []string{".csv", ".csv.gz", ".jsonl", ".json", ".parquet"} {
		expect(t, fmt.Sprintf("SELECT count(hash) FROM (SELECT hash, i, row_number() OVER () AS n FROM '*%s') t WHERE n = i", extension), want)
		expect(t, fmt.Sprintf("SELECT count(*) FROM '*%s' WHERE filename = (i - 1) / %d || '%[1]s' AND file_row_number = (i - 1) %% %[2]d + 1", extension, rows), want)
	}
}

func TestFileNamesAndRowNumbersAreReadOnlyByName(t *testing.T) {
	inDirectory(t, files{"a.csv": "v\n7\n5\n", "b.csv": "v\n5\n", "own.txt": "FileName,v\nx,5\n"})
	expect(t, "SELECT *, t.*, t.filename, file_row_number FROM '*.csv' t(x) ORDER BY 3, 4", "x,x,filename,file_row_number / 7,7,a.csv,1 / 5,5,a.csv,2 / 5,5,b.csv,1")
	expect(t, "SELECT filename, count(*) FROM '*.csv' GROUP BY filename", "filename,count / a.csv,2 / b.csv,1")
	expect(t, "SELECT * FROM 'a.csv' NATURAL JOIN 'b.csv'", "v / 5")
	expect(t, "SELECT filename, a.filename AS other FROM 'a.csv' JOIN 'own.txt' USING (v)", "FileName,other / x,a.csv")
	expect(t, "SELECT v AS filename FROM 'a.csv' WHERE filename = 5", "filename / 5")
	expect(t, "CREATE TABLE t (v int) WITH (connector = 'file', path = 'a.csv'); SELECT sum(v) FROM t; SELECT max(file_row_number) FROM t", "sum / 12 /  / max / 2")
	expectError(t, "SELECT filename FROM 'a.csv', 'b.csv'", "ambiguous")
	expectError(t, "SELECT lag(1 / (v - 5)) OVER () FROM 'a.csv'", "a.csv:3")
}

func TestStandardInputHasAnOrder(t *testing.T) {
	inDirectory(t, files{"in": "v,k\n30,a\n10,b\n20,c\n"})
	stdin, err := os.Open("in")
	if err != nil {
		t.Fatal(err)
	}
	defer stdin.Close()
	defer func(f *os.File) { os.Stdin = f }(os.Stdin)
	os.Stdin = stdin
	expect(t, "SELECT filename, file_row_number AS n, lag(v) OVER () FROM '-'", "filename,n,lag / standard input,1, / standard input,2,30 / standard input,3,10")
}

func TestAFollowedFileWarnsThatItHasNoOrder(t *testing.T) {
	inDirectory(t, files{"a.csv": "v\n1\n"})
	out, log, _ := run("EXPLAIN SELECT lag(v) OVER () FROM read_csv('a.csv', follow => true)")
	if !strings.Contains(out, "the input of lag has no order") {
		t.Errorf("no warning in:\n%s%s", out, log)
	}
}

func TestThePrintedOrderOfUnionsAndJoins(t *testing.T) {
	inDirectory(t, files{"a.csv": "k\n300\n-1\n2\n", "b.csv": "k\n2\n300\n0\n"})
	const funnel = "SELECT 'visit' AS k FROM 'a.csv' HAVING count(*) > 0 UNION ALL SELECT 'buy' FROM 'b.csv' HAVING count(*) > 0"
	for _, c := range [][2]string{
		{funnel, "visit / buy"},
		{funnel + " UNION ALL SELECT 'all'", "visit / buy / all"},
		{funnel + " LIMIT 1", "visit"},
		{funnel + " ORDER BY 1", "buy / visit"},
		{"WITH f AS (" + funnel + ") SELECT upper(k) AS k FROM f WHERE k > 'a'", "VISIT / BUY"},
		{"SELECT k FROM 'b.csv' UNION ALL SELECT k FROM 'a.csv'", "2 / 300 / 0 / 300 / -1 / 2"},
		{"SELECT k FROM 'b.csv' UNION ALL SELECT k FROM 'a.csv' LIMIT 9", "2 / 300 / 0 / 300 / -1 / 2"},
		{"SELECT k FROM 'a.csv' GROUP BY k UNION ALL SELECT 1", "-1 / 2 / 300 / 1"},
		{"SELECT k FROM 'a.csv' UNION SELECT 1", "-1 / 1 / 2 / 300"},
		{"SELECT k FROM 'a.csv' JOIN 'b.csv' USING (k)", "2 / 300"},
		{"SELECT k FROM 'a.csv' JOIN 'b.csv' USING (k) ORDER BY k > 0", "300 / 2"},
	} {
		expect(t, c[0], "k / "+c[1])
	}
}
