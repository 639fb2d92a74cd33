package sqlanswers

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/spill"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/transforms"
)

var (
	rewrite = flag.Bool("rewrite", false, "store the answers of PostgreSQL in testdata")
	queries = flag.Uint64("queries", 0, "the number of generated queries; 0 means the 300 with stored answers, or a sample; more need a server")
	first   = flag.Uint64("seed", 0, "the seed of the first generated query; another needs a server")
)

func queryCount() uint64 { return cmp.Or(*queries, thorough.Size[uint64](40, 300)) }

// connect returns a connection to the server, or nil if there is none.
func connect(t *testing.T) *pgconn.PgConn { return connectTo(t, "") }

// connectWithUnicode is like connect, but selects a new database in which letters beyond ASCII are letters, as they are in
// Millrace. The server's own locale may be C.
func connectWithUnicode(t *testing.T) *pgconn.PgConn {
	admin := connect(t)
	if admin == nil {
		return nil
	}
	name := fmt.Sprint("unicode_", os.Getpid())
	for _, sql := range []string{
		"SET statement_timeout = 0",
		"CREATE DATABASE " + name + " TEMPLATE template0 ENCODING 'UTF8' LC_COLLATE 'C' LC_CTYPE 'C.UTF-8'",
	} {
		if _, _, err := ask(t, admin, sql); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() {
		if err := admin.Exec(context.Background(), "DROP DATABASE "+name+" WITH (FORCE)").Close(); err != nil {
			t.Error(err)
		}
	})
	return connectTo(t, name)
}

// connectTo is like connect. It selects the named database, or that of the server's URL if the name is empty.
func connectTo(t *testing.T, database string) *pgconn.PgConn {
	url := os.Getenv("MILLRACE_POSTGRES")
	if url == "" && *rewrite {
		t.Fatal("-rewrite needs MILLRACE_POSTGRES")
	} else if url == "" {
		return nil
	}
	config, err := pgx.ParseConfig(url)
	if err != nil {
		t.Fatal(err)
	}
	config.Database = cmp.Or(database, config.Database)
	conn, err := pgx.ConnectConfig(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close(context.Background()) })
	if _, _, err := ask(t, conn.PgConn(), "SET timezone = 'UTC'; SET jit = off; SET statement_timeout = '10s'"); err != nil {
		t.Fatal(err)
	}
	return conn.PgConn()
}

var typesByOID = map[uint32]string{
	16: "boolean", 20: "bigint", 21: "smallint", 23: "integer", 25: "text", 1043: "text", 700: "real", 701: "double precision", 1082: "date", 1114: "timestamp", 1184: "timestamptz",
	1186: "interval", 1700: "numeric", 3802: "jsonb",
}

// ask returns the result of the last statement. The error is that of the server.
func ask(t *testing.T, conn *pgconn.PgConn, sql string) (types []string, cells [][]string, err error) {
	reader := conn.Exec(t.Context(), sql)
	for reader.NextResult() {
		types, cells = nil, nil
		r := reader.ResultReader()
		for _, f := range r.FieldDescriptions() {
			types = append(types, cmp.Or(typesByOID[f.DataTypeOID], "array"))
		}
		for r.NextRow() {
			line := slices.Repeat([]string{"NULL"}, len(types))
			for i, cell := range r.Values() {
				if cell != nil {
					line[i] = string(cell)
				}
			}
			cells = append(cells, line)
		}
	}
	if err = reader.Close(); err != nil && !errors.As(err, new(*pgconn.PgError)) {
		t.Fatal(err)
	}
	return types, cells, err
}

func (a *answer) types() (types []string) {
	for _, c := range a.columns {
		types = append(types, c.Type.Kind.String())
	}
	return types
}

// storedLines returns the stored lines of a file. With -rewrite, it stores the lines that the test has set.
func storedLines(t *testing.T, path string, lines *[]string) []string {
	if *rewrite {
		t.Cleanup(func() {
			if err := os.WriteFile(path, []byte(strings.Join(*lines, "\n")+"\n"), 0o644); err != nil {
				t.Error(err)
			}
		})
	}
	return readLines(t, path)
}

func readLines(t *testing.T, path string) []string {
	text, err := os.ReadFile(path)
	if err != nil && !*rewrite {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

var trailingZeros = regexp.MustCompile(`^(-?\d+)(\.\d*[1-9])?\.?0*$`)

func canonicalNumber(s string) string {
	if s == "-0" {
		return "0"
	}
	return trailingZeros.ReplaceAllString(s, "$1$2")
}

// canonical returns the text of a result without the differences that equal values can have.
func canonical(types []string, cells [][]string) string {
	var lines []string
	for _, line := range cells {
		for i, cell := range line {
			if types[i] == "numeric" || types[i] == "double precision" {
				line[i] = canonicalNumber(cell)
			}
		}
		lines = append(lines, strings.Join(line, " | "))
	}
	slices.Sort(lines)
	return strings.Join(append([]string{strings.Join(types, " | ")}, lines...), "\n")
}

func createStatements(tables []*table) (sql string) {
	for _, t := range tables {
		sql += fmt.Sprintf("DELETE FROM %s;", t.name)
		for _, row := range t.rows {
			var literals []string
			for i, v := range row {
				literals = append(literals, value.Literal(t.columns[i].Type, v))
			}
			sql += fmt.Sprintf("\nINSERT INTO %s VALUES (%s);", t.name, strings.Join(literals, ", "))
		}
	}
	return sql
}

// Each query runs on three forms of its tables, and on a mixture. The net output must be PostgreSQL's answer on the final
// tables. The mixture also runs with simulated crashes.
func TestGeneratedQueriesEqualPostgreSQL(t *testing.T) {
	conn, digests := connect(t), []string(nil)
	stored := storedLines(t, "testdata/generated.txt", &digests)
	if conn != nil {
		definition := strings.Replace(tableColumns, "text", `text COLLATE "C"`, 1)
		if _, _, err := ask(t, conn, fmt.Sprintf("CREATE TEMP TABLE a (%s); CREATE TEMP TABLE b (%[1]s); CREATE TEMP TABLE c (%[1]s)", definition)); err != nil {
			t.Fatal(err)
		}
	} else if *first+queryCount() > uint64(len(stored)) {
		t.Skip("set MILLRACE_POSTGRES to a connection URL to run queries without stored answers")
	}
	compared, withRows := 0, 0
	for seed := *first; seed < *first+queryCount(); seed++ {
		g := &generator{Rand: rand.New(rand.NewPCG(seed, 1))}
		tables := []*table{g.table("a"), g.table("b"), g.table("c")}
		ours, theirs := inDialects(g.query(g.types(), 1+g.IntN(2)))
		want, digest := "(set MILLRACE_POSTGRES to see it)", "rejected"
		if conn == nil {
			digest = stored[seed]
		} else if types, cells, err := ask(t, conn, createStatements(tables)+theirs); err == nil {
			want = canonical(types, cells)
			digest = digestOf(want)
		} else if !strings.Contains(err.Error(), "FULL JOIN is only supported") {
			t.Errorf("seed %d: PostgreSQL rejects the query: %v\n%s", seed, err, theirs)
		}
		if digests = append(digests, digest); digest == "rejected" {
			continue
		}
		compared++
		all, hasRows := []form{asFile, asChangelog, asStream}, false
		mixture := [3]form{pick(g, all...), pick(g, all[1:]...), asChangelog}
		for _, forms := range [][3]form{{asFile, asFile, asFile}, {asChangelog, asChangelog, asChangelog}, {asStream, asStream, asStream}, mixture} {
			got, err := answerOf(ours, tables, forms, 1+int(seed%3))
			if err != nil || digestOf(got) != digest {
				t.Errorf("seed %d, tables as %v: error %v\n%s\ngot:\n%s\nwant:\n%s", seed, forms, err, ours, got, want)
				hasRows = false
				break
			}
			hasRows = strings.Contains(got, "\n")
		}
		if hasRows { // a simulation needs output
			withRows++
			simulate.Run(t, func(p *model.Pipeline) {
				_, rows, _ := addScript(p, sessionWith(tables, mixture), ours)
				simulate.Output(transforms.Map(rows, rowText), simulate.Rows)
			}, simulate.From(seed), simulate.Seeds(1))
		}
	}
	t.Logf("%d queries compared, %d of them with rows", compared, withRows)
	if 2*withRows < compared {
		t.Error("most results are empty, so they show little")
	}
}

func digestOf(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text)))[:12] }

func sessionWith(tables []*table, forms [3]form) *script.Session {
	s := script.New()
	s.AllowUnboundedState = true
	for i, t := range tables {
		s.AddTable(syntax.Pos{}, t.planned(forms[i]))
	}
	return s
}

// answerOf returns the answer of a stored job. If a table is a file, a transient plan that spills must have the same one.
func answerOf(sql string, tables []*table, forms [3]form, parallelism int) (string, error) {
	answer, err := answerIn(sessionWith(tables, forms), sql, parallelism)
	if err != nil || !slices.Contains(forms[:], asFile) {
		return answer, err
	}

	s := sessionWith(tables, forms)
	s.Transient = true
	s.Memory = spill.NewMemory(tinyBudget)
	defer s.Memory.Close()
	transient, err := answerIn(s, sql, parallelism)
	if err != nil || transient != answer {
		return transient, fmt.Errorf("a transient plan has another answer, or the error %v", err)
	}
	return answer, nil
}

// tinyBudget has room for a few rows.
const tinyBudget = 2 << 10

func answerIn(s *script.Session, sql string, parallelism int) (string, error) {
	var p model.Pipeline
	a, _, err := addScript(&p, s, sql)
	if err == nil {
		err = run(&p, parallelism)
	}
	if err != nil {
		return "", err
	}
	cells, err := a.cells()
	return canonical(a.types(), cells), err
}

// Each line of the file has an expression, and after " => " its value and type in PostgreSQL, or "error". A line that
// starts with SET applies to the lines after it.
func TestExpressionsEqualPostgreSQL(t *testing.T) {
	conn, lines, settings := connectWithUnicode(t), []string(nil), ""
	for _, line := range storedLines(t, "testdata/expressions.txt", &lines) {
		if line == "" || strings.HasPrefix(line, "--") || strings.HasPrefix(line, "SET ") {
			if lines = append(lines, line); strings.HasPrefix(line, "SET ") {
				settings += line + ";"
			}
			continue
		}
		expression, want, _ := strings.Cut(line, " => ")
		sql, got := settings+"SELECT "+expression, "error"
		if conn != nil {
			want = "error"
			if types, cells, err := ask(t, conn, sql); err == nil {
				want = fmt.Sprintf("%q %s", cells, types)
			}
		}
		lines = append(lines, expression+" => "+want)
		var p model.Pipeline
		a, _, err := addScript(&p, script.New(), sql)
		if err == nil {
			err = run(&p, 1)
		}
		if err == nil {
			cells, _ := a.cells()
			got = fmt.Sprintf("%q %s", cells, a.types())
		}
		if got != want {
			t.Errorf("%s\n got %s (error %v)\nwant %s", expression, got, err, want)
		}
	}
}

func rowText(row plan.Pair) string {
	cells := row.Value.Cells()
	for i, cell := range cells {
		cells[i] = canonicalNumber(cell)
	}
	return strings.Join(cells, " | ")
}
