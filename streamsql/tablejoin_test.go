package streamsql_test

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/state/inspect"
	"github.com/millrace/millrace/internal/state/joinpage"
)

// A join of tables stores a pane for each row, and no results. Shop x has several rows on each side.
const tableJoin = `INSERT INTO out SELECT l.id || '-' || coalesce(r.id, 0)
	FROM (SELECT * FROM t WHERE id < 10) l LEFT JOIN (SELECT * FROM t WHERE id >= 10) r ON l.shop = r.shop AND l.cents <= r.cents`

const tableJoinRows = "1-10; 1-11; 2-11; 3-0"

func newTableJoinJob(t *testing.T) *scriptJob {
	j := newScriptJob(t)
	j.add("t", Order{1, "x", 1, at(1)}, Order{10, "x", 1, at(2)}, Order{2, "x", 2, at(3)}, Order{11, "x", 2, at(4)}, Order{3, "x", 3, at(5)})
	return j
}

// continueTableJoin changes each side of a job that has emitted tableJoinRows, with a restart after each change.
func (j *scriptJob) continueTableJoin(sql string) {
	j.Helper()
	j.add("t", Order{10, "x", 3, at(6)})
	j.want("1-10; 1-11; 2-10; 2-11; 3-10", sql)
	j.add("t", Order{1, "x", -1, at(7)}, Order{10, "x", -1, at(8)})
	j.want("2-11; 3-0", sql)
	j.add("t", Order{11, "y", 2, at(9)}, Order{3, "y", 1, at(10)})
	j.want("2-0; 3-11", sql)
}

func TestAJoinOfTablesContinuesAfterARestart(t *testing.T) {
	j := newTableJoinJob(t)
	j.want(tableJoinRows, tableJoin)
	j.continueTableJoin(tableJoin)
}

// testdata/joins has checkpoints of tableJoin: "pairs" has its results, as earlier releases stored them, and "rowpanes"
// has a pane for each row instead. Every later version must continue from both, so never write them again.
func TestStoredJoinsOfTablesOpen(t *testing.T) {
	for _, form := range []string{"pairs", "rowpanes"} {
		open := func(t *testing.T) *scriptJob {
			j := newTableJoinJob(t)
			j.rows = map[Line]int{"1-10": 1, "1-11": 1, "2-11": 1, "3-0": 1}
			if err := os.CopyFS(j.checkpoints.Dir, os.DirFS("testdata/joins/"+form)); err != nil {
				t.Fatal(err)
			}
			return j
		}
		t.Run(form, func(t *testing.T) { open(t).continueTableJoin(tableJoin) })
		t.Run(form+" after an edit", func(t *testing.T) {
			j := open(t)
			j.want("1+10; 1+11; 2+11; 3+0", strings.Replace(tableJoin, "'-'", "'+'", 1))
			j.want(tableJoinRows, tableJoin)
			j.continueTableJoin(tableJoin)
		})
	}
}

// storesPages reports whether the job's last checkpoint has a join that stores only its rows.
func (j *scriptJob) storesPages() bool {
	j.Helper()
	c, err := inspect.Open(j.checkpoints.Dir)
	if err != nil {
		j.Fatal(err)
	}
	defer c.Close()
	return slices.ContainsFunc(c.States, func(s *inspect.State) bool { return s.Name == joinpage.State })
}

// Each condition is equivalent to that of tableJoin.
func TestAJoinOfTablesStoresResultsOnlyIfAConditionMayFailOrChange(t *testing.T) {
	for condition, storesResults := range map[string]bool{
		"(l.cents <= r.cents OR r.cents IS NULL)":                     false,
		"(l.cents < r.cents OR l.cents IS NOT DISTINCT FROM r.cents)": false,
		"(l.cents < r.cents OR l.cents IN (r.cents, 100))":            false,
		"l.cents <= coalesce(r.cents, 0)":                             false,
		"l.cents <= CASE WHEN r.id > 0 THEN r.cents ELSE 0.5 END":     false,
		"l.cents < r.cents + 1":                                       true,
		"l.cents <= r.cents::smallint":                                true,
		"(l.cents <= r.cents OR lower(l.shop) < r.shop)":              true,
	} {
		t.Run(condition, func(t *testing.T) {
			sql := strings.Replace(tableJoin, "l.cents <= r.cents", condition, 1)
			j := newTableJoinJob(t)
			j.want(tableJoinRows, sql)
			if j.storesPages() == storesResults {
				t.Errorf("the join stores its results: %t, want %t", !storesResults, storesResults)
			}
			j.continueTableJoin(sql)
		})
	}
}

// The manual recommends this form. The join must store the computed column, and not compute it for each pair.
func TestAJoinOnAComputedColumnStoresNoResults(t *testing.T) {
	const sql = `CREATE VIEW r AS SELECT id, shop, cents + 1 AS above FROM t WHERE id >= 10;
		INSERT INTO out SELECT l.id || '-' || r.id FROM t l JOIN r ON l.shop = r.shop AND l.cents < r.above`
	j := newScriptJob(t)
	j.want("", sql)
	if !j.storesPages() {
		t.Error("the join stores its results")
	}
}
