package streamsql_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
)

// Each query fails on a state that the table t passes through while it is read, but not on its final rows.
func TestAFailingRowThatIsRetractedDoesNotEndTheJob(t *testing.T) {
	for _, c := range []struct{ name, query, want string }{
		{"ratio before the first row", "SELECT (100 * count(*) FILTER (WHERE cents > 10) / count(*))::text FROM t", "50"},
		{"corrected row", "SELECT (100 / cents)::text FROM t", "10; 5"},
		{"filter", "SELECT shop FROM t WHERE 100 / cents > 5", "a"},
		{"aggregated", "SELECT sum(100 / cents)::text FROM t", "15"},
		{"scalar subquery", "SELECT (cents / (SELECT count(*) FROM t u WHERE u.cents > 0 AND u.id = t.id))::text FROM t", "10; 20"},
		{"subquery with two rows", "SELECT (SELECT u.cents FROM t u WHERE u.shop = t.shop)::text FROM t", "10; 20"},
		{"join condition", "SELECT t.shop || u.shop FROM t JOIN t u ON t.id <> u.id AND t.cents / u.cents = 2", "ba"},
		{"left join condition", "SELECT t.shop || coalesce(u.shop, '-') FROM t LEFT JOIN t u ON t.cents / u.cents = 2", "a-; ba"},
		{"full join condition", "SELECT coalesce(t.shop, '-') || coalesce(u.shop, '-') FROM t FULL JOIN t u ON t.id / 9 = u.id / 9 AND t.cents / u.cents = 2", "-b; a-; ba"},
		{"condition that fails on NULL", "SELECT t.shop || coalesce(u.shop, '-') FROM t LEFT JOIN t u ON t.cents / coalesce(u.cents, 0) = 2", "a-; ba"},
		{"semi join condition", "SELECT shop FROM t WHERE EXISTS (SELECT 1 FROM t u WHERE t.cents / u.cents = 2)", "b"},
		{"anti join condition", "SELECT shop FROM t WHERE NOT EXISTS (SELECT 1 FROM t u WHERE t.cents / u.cents = 2)", "a"},
	} {
		for _, checkpoints := range []string{"often", "at the stop", "never"} {
			t.Run(c.name+", checkpoints "+checkpoints, func(t *testing.T) {
				j := newScriptJob(t)
				switch checkpoints {
				case "often":
					j.checkpoints.Every = time.Millisecond
				case "never":
					j.checkpoints = direct.Checkpoints{}
					j.bounded = true
				}
				j.add("t", Order{ID: 1, Shop: "a", Cents: 10, At: 1}, Order{ID: 2, Shop: "a", Cents: 0, At: 2}, Order{ID: 2, Shop: "b", Cents: 20, At: 3})
				j.want(c.want, "INSERT INTO out "+c.query)
			})
		}
	}
}

const sharesQuery = "INSERT INTO out SELECT sum(100 / cents)::text FROM t"

func TestCorrectingAFailingRowInTheSourceContinuesTheJob(t *testing.T) {
	j := newScriptJob(t)
	j.add("t", Order{ID: 1, Shop: "a", Cents: 10, At: 1})
	j.want("10", sharesQuery)

	j.add("t", Order{ID: 2, Shop: "b", Cents: 0, At: 2})
	for range 2 {
		err := j.run(anyResult, sharesQuery)
		if err == nil {
			t.Fatal("the job has committed a result without the row")
		}
		for _, part := range []string{"division by zero", "id=2, shop='b', cents=0", "correct the row in its source"} {
			if !strings.Contains(err.Error(), part) {
				t.Errorf("want %q in:\n%v", part, err)
			}
		}
	}

	j.add("t", Order{ID: 2, Shop: "b", Cents: 20, At: 3})
	j.want("15", sharesQuery)
}

// Checkpoints are due long before the correction is read, and the state must be spilled meanwhile.
func TestAJobReadsPastAFailingRowWithLittleMemory(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs a large table")
	const rows = 20_000
	j := newScriptJob(t)
	j.checkpoints.Every = time.Millisecond
	j.checkpoints.Memory = 256 << 10
	j.add("t", Order{ID: 0, Cents: 0, At: 1})
	for id := 1; id < rows; id++ {
		j.add("t", Order{ID: id, Shop: strings.Repeat("x", 100), Cents: 100, At: 1})
	}
	j.add("t", Order{ID: 0, Cents: 100, At: 2})
	j.want(fmt.Sprint(rows), sharesQuery)

	// Each row must be in the checkpoint, or its update would count twice.
	for id := range rows {
		j.add("t", Order{ID: id, Cents: 50, At: 3})
	}
	j.want(fmt.Sprint(2*rows), sharesQuery)
}

func TestMoreFailingRowsThanAreListedAreRetracted(t *testing.T) {
	const rows = 2500
	j := newScriptJob(t)
	for _, cents := range []int{0, 100} {
		for id := range rows {
			j.add("t", Order{ID: id, Cents: cents, At: 1})
		}
	}
	j.want(fmt.Sprint(rows), sharesQuery)
}

func TestAFailingRowThatStaysEndsARunningJob(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it waits until a failing row is final")
	t.Parallel()
	j := newScriptJob(t)
	j.add("t", Order{ID: 1, Cents: 0, At: 1})
	j.stop = func() {}
	j.checkpoints.Every = time.Millisecond
	j.checkpoints.Timeout = time.Minute
	runner := direct.Runner{Checkpoints: j.checkpoints, Logger: slog.New(slog.DiscardHandler)}
	_, err := runner.Run(context.Background(), j.pipeline(sharesQuery))
	if err == nil || !strings.Contains(err.Error(), "division by zero") || strings.Contains(err.Error(), "-checkpoint-timeout") {
		t.Errorf("the error is %v", err)
	}
}

func TestAFailingRowOfABoundedTableIsAnError(t *testing.T) {
	j := newScriptJob(t)
	j.checkpoints = direct.Checkpoints{}
	j.bounded = true
	j.add("t", Order{ID: 1, Cents: 0, At: 1})
	err := j.run(anyResult, sharesQuery)
	if err == nil || !strings.Contains(err.Error(), "division by zero") {
		t.Errorf("the error is %v", err)
	}
}

func TestARebuildWithholdsFailingRowsToo(t *testing.T) {
	j := newScriptJob(t)
	j.add("t", Order{ID: 1, Shop: "a", Cents: 10, At: 1}, Order{ID: 2, Shop: "a", Cents: 20, At: 2})
	j.want("10; 20", "INSERT INTO out SELECT cents::text FROM t")

	const lasting = "INSERT INTO out SELECT (cents / (SELECT count(*) FROM t u WHERE u.cents = t.cents * 2))::text FROM t"
	err := j.run(anyResult, lasting)
	if err == nil || !strings.Contains(err.Error(), "division by zero") || j.result() != "10; 20" {
		t.Errorf("the result is %q, and the error is %v", j.result(), err)
	}
	j.want("10; 5", "INSERT INTO out SELECT (cents / (SELECT count(*) FROM t u WHERE u.shop = t.shop))::text FROM t")
}

func TestAFailingPairOfAJoinThatStaysIsAnError(t *testing.T) {
	for query, want := range map[string]string{
		"SELECT t.shop || coalesce(u.shop, '-') FROM t LEFT JOIN t u ON t.cents / u.cents = 2": "a-; ba; c-",
		"SELECT shop FROM t WHERE EXISTS (SELECT 1 FROM t u WHERE t.cents / u.cents = 2)":      "b",
		"SELECT shop FROM t WHERE NOT EXISTS (SELECT 1 FROM t u WHERE t.cents / u.cents = 2)":  "a; c",
	} {
		t.Run(query, func(t *testing.T) {
			j := newScriptJob(t)
			j.add("t", Order{ID: 1, Shop: "a", Cents: 10, At: 1}, Order{ID: 2, Shop: "b", Cents: 20, At: 1}, Order{ID: 3, Shop: "c", Cents: 70, At: 1})
			j.want(want, "INSERT INTO out "+query)

			committed := maps.Clone(j.rows)
			j.add("t", Order{ID: 3, Shop: "c", Cents: 0, At: 2})
			err := j.run(anyResult, "INSERT INTO out "+query)
			if err == nil || !strings.Contains(err.Error(), "division by zero") || !strings.Contains(err.Error(), "cents=0") {
				t.Errorf("the error is %v", err)
			}

			j.rows = committed // the test's sink does not wait for checkpoints
			j.add("t", Order{ID: 3, Shop: "c", Cents: 90, At: 3})
			j.want(want, "INSERT INTO out "+query)
		})
	}
}

// A left row with a failing pair is not known to be unmatched, and a semi join keeps it only for another match.
func TestSkippingTheFailingPairsOfAJoin(t *testing.T) {
	for query, want := range map[string]string{
		"SELECT t.shop || coalesce(u.shop, '-') FROM t LEFT JOIN t u ON t.cents / u.cents = 2": "ba",
		"SELECT shop FROM t WHERE EXISTS (SELECT 1 FROM t u WHERE t.cents / u.cents = 2)":      "b",
	} {
		j := newScriptJob(t)
		j.add("t", Order{ID: 1, Shop: "a", Cents: 10, At: 1}, Order{ID: 3, Shop: "c", Cents: 0, At: 1})
		j.add("t", Order{ID: 2, Shop: "b", Cents: 20, At: 2})
		j.want(want, "SET on_error = 'skip'; INSERT INTO out "+query)
	}
}

// testdata/joins/failures has a checkpoint of this script, in which the join stores the results of failing pairs. Every later
// version must continue from it, so never write it again.
const failingPairsScript = `CREATE TABLE rejected WITH (connector = 'rejected-rows');
SET on_error = 'skip';
INSERT INTO out SELECT t.shop || coalesce(u.shop, '-') FROM t LEFT JOIN t u ON t.cents / u.cents = 2;
INSERT INTO other SELECT 'failure' FROM rejected`

func TestCorrectingARowRetractsTheStoredFailuresOfAJoin(t *testing.T) {
	j := newScriptJob(t)
	j.add("t", Order{ID: 1, Shop: "a", Cents: 10, At: 1}, Order{ID: 2, Shop: "b", Cents: 20, At: 1}, Order{ID: 3, Shop: "c", Cents: 0, At: 1})
	if err := os.CopyFS(j.checkpoints.Dir, os.DirFS("testdata/joins/failures")); err != nil {
		t.Fatal(err)
	}

	// Each row has a failing pair with row 3.
	j.rows = map[Line]int{"ba": 1, "other: failure": 3}
	j.want(j.result(), failingPairsScript)

	j.add("t", Order{ID: 3, Shop: "c", Cents: 40, At: 2})
	j.want("a-; ba; cb", failingPairsScript)
}

func TestOnlyRowsThatKeepFailingAreQuarantined(t *testing.T) {
	j := newScriptJob(t)
	j.bounded = true
	for id := range 50 {
		at := model.Timestamp(2 * id)
		j.add("t", Order{ID: id, Cents: 0, At: at})
		if id >= 3 {
			j.add("t", Order{ID: id, Cents: 100, At: at + 1})
		}
	}

	p := j.pipeline(sharesQuery)
	report, err := direct.Runner{Checkpoints: j.checkpoints, QuarantineAfter: 1, Logger: slog.New(slog.DiscardHandler)}.Run(t.Context(), p)
	if err != nil {
		t.Fatal(err)
	}
	files, _ := filepath.Glob(filepath.Join(j.checkpoints.Dir, "set-aside", "*.jsonl"))
	quarantined := 0
	for _, file := range files {
		lines, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		quarantined += strings.Count(string(lines), "\n")
	}
	if quarantined != 3 || report.Restart.Restarts != 1 {
		t.Errorf("%d rows were quarantined after %d restarts, want 3 after 1", quarantined, report.Restart.Restarts)
	}
}
