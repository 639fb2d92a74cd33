package sqlanswers

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/internal/testutil/thorough"
)

// clauseTables returns several versions of the tables a, b and c. In the last version, they are empty.
func clauseTables() (versions [][]*table) {
	for seed := range uint64(3) {
		g := &generator{Rand: rand.New(rand.NewPCG(seed, 2))}
		versions = append(versions, []*table{g.table("a"), g.table("b"), g.table("c")})
	}
	var empty []*table
	for _, name := range []string{"a", "b", "c"} {
		empty = append(empty, &table{name: name, columns: fields, key: []int{0}})
	}
	return append(versions, empty)
}

// Each line of the file has a query, and after " => " the digest of PostgreSQL's answers on clauseTables. If PostgreSQL
// lacks a clause, its equivalent query follows " <=> ".
func TestClausesEqualPostgreSQL(t *testing.T) {
	conn := connect(t)
	if conn != nil {
		definition := strings.Replace(tableColumns, "text", `text COLLATE "C"`, 1)
		if _, _, err := ask(t, conn, fmt.Sprintf("CREATE TEMP TABLE a (%s); CREATE TEMP TABLE b (%[1]s); CREATE TEMP TABLE c (%[1]s)", definition)); err != nil {
			t.Fatal(err)
		}
	}
	versions := clauseTables()
	tableForms := [][3]form{{asFile, asFile, asFile}, {asChangelog, asChangelog, asChangelog}, {asStream, asStream, asStream}, {asStream, asFile, asChangelog}}
	if thorough.Quick() {
		tableForms = tableForms[3:]
	}
	var lines []string
	for _, line := range storedLines(t, "testdata/clauses.txt", &lines) {
		if line == "" || strings.HasPrefix(line, "--") {
			lines = append(lines, line)
			continue
		}
		both, digest, _ := strings.Cut(line, " => ")
		ours, theirs, _ := strings.Cut(both, " <=> ")
		want := "(set MILLRACE_POSTGRES to see it)"
		if conn != nil {
			want = serverAnswers(t, conn, cmp.Or(theirs, ours), versions)
			digest = digestOf(want)
		}
		lines = append(lines, both+" => "+digest)

		for _, forms := range tableForms {
			got, err := ownAnswers(ours, versions, forms)
			if err != nil || digestOf(got) != digest {
				t.Errorf("tables as %v: error %v\n%s\ngot:\n%s\nwant:\n%s", forms, err, ours, got, want)
				break
			}
		}
		checkTransientAnswers(t, ours, versions, digest)
	}
}

func checkTransientAnswers(t *testing.T, sql string, versions [][]*table, digest string) {
	t.Helper()
	var answers string
	for _, tables := range versions {
		s := sessionWith(tables, [3]form{asFile, asFile, asFile})
		s.Transient = true
		answer, err := answerIn(s, sql, 1)
		if err != nil {
			t.Errorf("transient plan: %v\n%s", err, sql)
			return
		}
		answers += answer + "\n"
	}
	if digestOf(answers) != digest {
		t.Errorf("transient plan of\n%s\ngot:\n%s", sql, answers)
	}
}

func serverAnswers(t *testing.T, conn *pgconn.PgConn, sql string, versions [][]*table) (answers string) {
	for _, tables := range versions {
		types, cells, err := ask(t, conn, createStatements(tables)+sql)
		if err != nil {
			t.Errorf("PostgreSQL rejects the query: %v\n%s", err, sql)
		}
		answers += canonical(types, cells) + "\n"
	}
	if strings.Count(answers, "\n") == len(versions) {
		t.Errorf("the query has no rows, so it shows little:\n%s", sql)
	}
	return answers
}

func ownAnswers(sql string, versions [][]*table, forms [3]form) (answers string, err error) {
	for i, tables := range versions {
		answer, err := answerOf(sql, tables, forms, 1+i%2)
		if err != nil {
			return "", err
		}
		answers += answer + "\n"
	}
	return answers, nil
}
