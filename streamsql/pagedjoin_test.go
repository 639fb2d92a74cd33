package streamsql_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/testing/streamtest"
)

// Version 5 adds a label to the names of joins.
const labeled = "SET plan_version = 5;"

// paddedJoin has rows of 200 bytes, so that the rows of a shop need several pages. The amounts are not part of its key.
const paddedJoin = labeled + `CREATE VIEW padded AS SELECT id, shop, cents, lpad(id::text, 200) AS name FROM t;
	INSERT INTO out SELECT ltrim(l.name) || '-' || coalesce(ltrim(r.name), '0')
	FROM (SELECT * FROM padded WHERE id < 100) l LEFT JOIN (SELECT * FROM padded WHERE id >= 100) r ON l.shop = r.shop
	AND l.cents <= r.cents AND l.cents >= r.cents`

// pairsOf returns the result of paddedJoin in which each of the first n left rows has its partner, or none has.
func pairsOf(n int, hasPartners bool) string {
	var lines []string
	for id := range n {
		partner := 0
		if hasPartners {
			partner = 100 + id
		}
		lines = append(lines, fmt.Sprint(id, "-", partner))
	}
	slices.Sort(lines)
	return strings.Join(lines, "; ")
}

// newPaddedJoinJob returns a job whose tables have 20 rows each, all in one join key.
func newPaddedJoinJob(t *testing.T) *scriptJob {
	j := newScriptJob(t)
	for id := range 20 {
		j.add("t", Order{id, "x", id, at(1)}, Order{100 + id, "x", id, at(1)})
	}
	return j
}

// emptyPaddedJoin deletes the rows, with a restart after each step. Each one must be found in its page.
func (j *scriptJob) emptyPaddedJoin() {
	j.Helper()
	for id := range 20 {
		j.add("t", Order{100 + id, "x", -1, at(2)})
	}
	j.want(pairsOf(20, false), paddedJoin)
	for id := 1; id < 20; id++ {
		j.add("t", Order{id, "x", -1, at(3)})
	}
	j.want("0-0", paddedJoin)
}

func TestAPagedJoinContinuesAfterRestartsAndEdits(t *testing.T) {
	j := newPaddedJoinJob(t)
	j.want(pairsOf(20, true), paddedJoin)
	j.want(strings.ReplaceAll(pairsOf(20, true), "-", "+"), strings.Replace(paddedJoin, "'-'", "'+'", 1))
	j.want(pairsOf(20, true), paddedJoin)
	j.emptyPaddedJoin()
}

// testdata/joins/pages is a checkpoint of that job. Every later version must continue from it, so never write it again.
func TestAStoredPagedJoinOpens(t *testing.T) {
	j := newPaddedJoinJob(t)
	for line := range strings.SplitSeq(pairsOf(20, true), "; ") {
		j.rows[line] = 1
	}
	if err := os.CopyFS(j.checkpoints.Dir, os.DirFS("testdata/joins/pages")); err != nil {
		t.Fatal(err)
	}
	j.emptyPaddedJoin()
}

func TestAChangeOfThePlanVersionRebuildsAJoinOfTables(t *testing.T) {
	for _, settings := range [][2]string{{"", labeled}, {labeled, "SET plan_version = 1;"}} {
		j := newTableJoinJob(t)
		j.want(tableJoinRows, settings[0]+tableJoin)
		j.continueTableJoin(settings[1] + tableJoin)
	}
}

// The job is unknown while its pipeline is built, so the name of the join follows the setting.
func TestAChangeOfThePlanVersionCannotEmptyAJoinOfStreams(t *testing.T) {
	for _, settings := range [][2]string{{"", labeled}, {labeled, "SET plan_version = 1;"}} {
		j := newJoiningJob(t)
		j.want(joinedRows, settings[0]+appendOnlyJoin)
		j.refuses(settings[1]+appendOnlyJoin, "JOIN of a and b", "undo the edit")
		j.continueJoin(settings[0] + appendOnlyJoin)
	}
}

// buildOn returns the pipeline of a script that continues a stored job.
func buildOn(t *testing.T, stored resolved.Record, sql string) *model.Pipeline {
	j := newScriptJob(t)
	j.unread = map[string]bool{}
	p := new(model.Pipeline)
	defer resolved.Offer(p, resolved.StoredJob{Read: func() (resolved.Record, error) { return stored, nil }})()
	j.addScript(p, sql)
	if err := p.Err(); err != nil {
		t.Fatal(err)
	}
	return p
}

func namesOf(p *model.Pipeline) (names []string) {
	for _, n := range p.Nodes() {
		names = append(names, n.Name)
	}
	return names
}

func TestAJobKeepsItsPlanVersion(t *testing.T) {
	for _, c := range []struct {
		stored resolved.Record
		sql    string
		want   int
	}{
		{resolved.Record{IsNew: true}, tableJoin, 4},
		{resolved.Record{IsNew: true}, "INSERT INTO out SELECT shop FROM a", 4},
		{resolved.Record{PlanVersion: 2}, tableJoin, 2},
		{resolved.Record{PlanVersion: 5}, "SET plan_version = 2;" + tableJoin, 2},
		{resolved.Record{}, appendOnlyJoin, 1},
	} {
		if got := resolved.RecordOf(buildOn(t, c.stored, c.sql)).PlanVersion; got != c.want {
			t.Errorf("%s after %+v: got version %d, want %d", c.sql, c.stored, got, c.want)
		}
	}
}

func TestAKnownJobKeepsItsJoinOfStreamsInEveryPlanVersion(t *testing.T) {
	inVersion := func(version int) string { return fmt.Sprint("SET plan_version = ", version, ";", appendOnlyJoin) }
	for _, from := range []int{1, 5} {
		want := namesOf(buildOn(t, resolved.Record{IsNew: true}, inVersion(from)))
		for to := 1; to <= 5; to++ {
			got := namesOf(buildOn(t, resolved.Record{PlanVersion: from, Names: want}, inVersion(to)))
			if !slices.Equal(got, want) {
				t.Errorf("from version %d to %d: got the transforms %q, want %q", from, to, got, want)
			}
		}
	}
}

func TestATestGetsThePlanVersionOfANewJob(t *testing.T) {
	var p model.Pipeline
	orders := streamtest.NewStream[Order](&p).Collection()
	streamsql.Query[Line](&p, "shops", "SELECT shop FROM orders", streamsql.From("orders", orders))
	if got := resolved.RecordOf(&p).PlanVersion; got != 4 || p.Err() != nil {
		t.Errorf("got version %d and error %v, want 4", got, p.Err())
	}
}

func TestARestartGivesEachScriptOfAProgramItsPlan(t *testing.T) {
	const overTable = `CREATE TABLE u (id bigint PRIMARY KEY) WITH (connector = 'log');
		CREATE TABLE ids (line text) WITH (connector = 'log'); INSERT INTO ids SELECT concat(id) FROM u;`
	for _, other := range []string{overTable, "SET plan_version = 1;" + overTable} {
		for _, scripts := range [][]string{{other, scriptTables + appendOnlyJoin}, {scriptTables + appendOnlyJoin, other}} {
			build := func(stored resolved.Record) (next resolved.Record, names []string) {
				j := newScriptJob(t)
				j.tables = ""
				j.unread = map[string]bool{}
				var p model.Pipeline
				defer resolved.Offer(&p, resolved.StoredJob{Read: func() (resolved.Record, error) { return stored, nil }})()
				for _, script := range scripts {
					j.addScript(&p, script)
				}
				if err := p.Err(); err != nil {
					t.Fatal(err)
				}
				return resolved.RecordOf(&p), namesOf(&p)
			}

			record, want := build(resolved.Record{IsNew: true})
			for restart := range 2 {
				var got []string
				if record, got = build(record); !slices.Equal(got, want) {
					t.Errorf("%s\nrestart %d has the transforms %q, want %q", scripts, restart, got, want)
				}
			}
		}
	}
}
