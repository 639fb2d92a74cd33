package filetable_test

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/thorough"
)

func allocatedBy(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func TestNestedConstructsThatRepeatAnOperandNeedLittleMemory(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs large files")
	inDirectory(t, files{"a.csv": "x\n" + strings.Repeat("1\n2\n", 1024)})
	for _, c := range []struct {
		construct string
		depth     int
		sum       string
	}{
		{"nullif(%s, 2)", 12, "1024"},
		{"(%s BETWEEN 1 AND 1)::int", 11, "1024"},
		{"CASE %s WHEN 3 THEN 4 WHEN 2 THEN 2 ELSE 1 END", 11, "3072"},
		{"((%s, 0) < (2, 0))::int", 11, "2048"},
	} {
		e := "x"
		for range c.depth {
			e = fmt.Sprintf(c.construct, e)
		}
		bytes := allocatedBy(func() { expect(t, "SELECT sum("+e+") FROM 'a.csv'", "sum / "+c.sum) })
		if bytes > 200<<20 {
			t.Errorf("%d levels of %s allocate %d MiB", c.depth, c.construct, bytes>>20)
		}
	}
}

// pipeLongLine replaces standard input with a text and then a line of the given length. The result closes the pipe, and
// returns the number of bytes that it has accepted.
func pipeLongLine(t *testing.T, start string, length int) (accepted func() int) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	original := os.Stdin
	os.Stdin = r

	written := make(chan int)
	go func() {
		part := strings.Repeat("x", 1<<16)
		total, err := w.WriteString(start)
		for err == nil && total < length {
			var n int
			n, err = w.WriteString(part)
			total += n
		}
		w.Close()
		written <- total
	}()
	return func() int {
		os.Stdin = original
		r.Close()
		return <-written
	}
}

func TestAnOverlongLineIsRefusedBeforeItsEnd(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs large files")
	const limit = 16 << 20
	for _, c := range []struct{ table, format, start string }{
		{"t (a text)", "csv", "a\nfirst\n"},
		{"t (a text)", "json", `{"a":"first"}` + "\n" + `{"a":"`},
		{"t", "csv", "a\n"},
		{"t", "csv", ""},
		{"t", "json", `{"a":"`},
	} {
		accepted := pipeLongLine(t, c.start, 10*limit)
		script := fmt.Sprintf("CREATE TABLE %s WITH (connector = 'file', path = '-', format = '%s'); SELECT count(a) FROM t", c.table, c.format)
		expectError(t, script, "longer than", "max_record_bytes")
		if n := accepted(); n > 2*limit {
			t.Errorf("%s\nhas read %d MiB", script, n>>20)
		}
	}
}

func TestReadingContinuesAfterASkippedOverlongLine(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs large files")
	long := strings.Repeat("x", 1<<20) + "\n"
	rows := func(row string) string { return strings.Repeat(row+"\n", 300_000) } // enough for parallel decoding
	inDirectory(t, files{
		"a.csv":   "a\n" + long + rows("1000") + long + long + rows("1000") + long,
		"a.jsonl": rows(`{"a":1000}`) + long + long + rows(`{"a":1000}`) + long,
	})
	for _, path := range []string{"a.csv", "a.jsonl"} {
		table := "CREATE TABLE t WITH (connector = 'file', path = '" + path + "', max_record_bytes = 1000, on_error = 'skip'); "
		expect(t, table+"SELECT count(*), sum(a) FROM t", "count,sum / 600000,600000000")
	}
}

func TestWindowFunctionsOfLongRowsSpanPiecesAndPages(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs large files")
	var csv strings.Builder
	csv.WriteString("id,s\n")
	for id := range 100 {
		fmt.Fprintf(&csv, "%d,%s\n", id, strings.Repeat("x", 100_000+id))
	}
	inDirectory(t, files{"a.csv": csv.String()})
	for call, sum := range map[string]string{
		"length(s) - length(lag(s) OVER (ORDER BY id))":  "99",
		"length(lead(s) OVER (ORDER BY id)) - length(s)": "99",
		"count(s) OVER (ORDER BY id / 50)":               "7500",
	} {
		expect(t, "SELECT sum(n) FROM (SELECT "+call+" AS n FROM 'a.csv') t", "sum / "+sum)
	}
}
