package filetable_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// whileWriting runs a query under a simulated clock, and saves each version of a.csv a quiet period after the previous one.
func whileWriting(t *testing.T, versions []string, query func(t *testing.T)) {
	// The first command starts the signal handling of the runtime, which must not belong to a synctest bubble.
	run("SELECT 1")

	synctest.Test(t, func(t *testing.T) {
		inDirectory(t, nil)
		save := func(content string) {
			if err := os.WriteFile("a.csv", []byte(content), 0o666); err != nil {
				t.Error(err)
			}
			if err := os.Chtimes("a.csv", time.Now(), time.Now()); err != nil {
				t.Error(err)
			}
		}
		save(versions[0])
		for i, content := range versions[1:] {
			defer time.AfterFunc(time.Duration(i+1)*quietPeriod, func() { save(content) }).Stop()
		}
		query(t)

		// The query may end as soon as it has seen a write, before that write has set the time of the file.
		synctest.Wait()
	})
}

// quietPeriod exceeds every default duration of a followed table.
const quietPeriod = 3 * time.Minute

func TestAFollowedTableFollowsTheClockOnlyOnRequest(t *testing.T) {
	const first = "at,n\n1999-12-31 10:00:10,1\n"
	versions := []string{first, first + "1999-12-31 10:00:20,2\n1999-12-31 10:01:00,4\n"}
	for options, want := range map[string]string{"": "sum / 3", ", follow_delay = '1 second'": "sum / 3", ", follow_clock = '1 minute'": "sum / 1"} {
		whileWriting(t, versions, func(t *testing.T) {
			expect(t, `CREATE TABLE t (at timestamp, n int, WATERMARK FOR at AS at) WITH (connector = 'file', path = 'a.csv', follow = true`+options+`);
				SELECT sum(n) FROM TUMBLE(t, at, INTERVAL '1' MINUTE) GROUP BY window_start LIMIT 1`, want)
		})
	}
}

func TestAFollowedTableWaitsForTheEndOfARow(t *testing.T) {
	const table = "CREATE TABLE t (id int, n int) WITH (connector = 'file', path = 'a.csv', follow = true"
	whileWriting(t, []string{"id,n\n2,12", "id,n\n2,12345\n"}, func(t *testing.T) {
		expect(t, table+"); SELECT n FROM t LIMIT 1", "n / 12345")
	})
	whileWriting(t, []string{"id,n\n2,12"}, func(t *testing.T) {
		expect(t, table+", assume_complete = true); SELECT n FROM t LIMIT 1", "n / 12")
	})
}

func TestTheWarningOfAnUnterminatedRowNamesBothRemedies(t *testing.T) {
	const script = "CREATE TABLE t (id int, n int) WITH (connector = 'file', path = 'a.csv', follow = true%s); SELECT n FROM t LIMIT 2"
	const unterminated = "id,n\n1,10\n2,20"
	whileWriting(t, []string{unterminated, unterminated + "\n"}, func(t *testing.T) {
		out, log, _ := run(fmt.Sprintf(script, ""))
		if !strings.Contains(out, "20") || !strings.Contains(log, "append a line break") || !strings.Contains(log, "assume_complete") {
			t.Errorf("the result is %q, and the log has:\n%s", out, log)
		}
	})
	whileWriting(t, []string{unterminated}, func(t *testing.T) {
		if out, log, _ := run(fmt.Sprintf(script, ", assume_complete = true")); !strings.Contains(out, "20") {
			t.Errorf("the result is %q, and the log has:\n%s", out, log)
		}
	})
}

func TestAFollowedTableDoesNotRepeatAnEditedFile(t *testing.T) {
	const table = "CREATE TABLE t (id int, n int) WITH (connector = 'file', path = 'a.csv', follow = true"
	versions := []string{"id,n\n1,10\n2,20\n", "id,n\n1,10\n2,21\n"}
	whileWriting(t, versions, func(t *testing.T) {
		expectError(t, table+"); SELECT n FROM t LIMIT 4", "a.csv was rewritten", "set reread")
	})
	whileWriting(t, versions, func(t *testing.T) {
		expect(t, table+", reread = true); SELECT n FROM t LIMIT 4", "n / 10 / 20 / 10 / 21")
	})
}

func TestARowOf2099DoesNotDropTheLaterRowsOfAFollowedTable(t *testing.T) {
	const first = "at,n\n1999-12-31 10:00:10,1\n2099-01-01 00:00:00,100\n"
	whileWriting(t, []string{first, first + "1999-12-31 10:00:20,2\n1999-12-31 10:01:00,4\n"}, func(t *testing.T) {
		out, log, _ := run(`CREATE TABLE t (at timestamp, n int, WATERMARK FOR at AS at) WITH (connector = 'file', path = 'a.csv', follow = true);
			SELECT sum(n) FROM TUMBLE(t, at, INTERVAL '1' MINUTE) GROUP BY window_start LIMIT 1`)
		if out != "sum\n3\n" || !strings.Contains(log, "far ahead of the clock") {
			t.Errorf("the result is %q, and the log has:\n%s", out, log)
		}
	})
}
