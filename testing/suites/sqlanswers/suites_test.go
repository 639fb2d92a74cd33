package sqlanswers

import (
	"crypto/md5"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
)

var (
	sqllogictest = flag.String("sqllogictest", "", "a `directory` of sqllogictest files, such as its test/random; MILLRACE_POSTGRES decides where SQLite's results differ")
	transient    = flag.Bool("transient", false, "plan the queries of those files like a script that stores no state")
	risingwave   = flag.String("risingwave", "", "a `directory` of RisingWave's scripts, such as its e2e_test/streaming")
)

// A record is a statement or a query of a script.
type record struct {
	place, sql string
	header     []string
	expected   []string
}

// records parses a script in the format of sqllogictest. The engine selects the records with conditions.
func records(t *testing.T, path, engine string) (all []record) {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	lines, skip := strings.Split(strings.ReplaceAll(string(text), "\r", ""), "\n"), false
	for i := 0; i < len(lines); i++ {
		switch words := append(strings.Fields(lines[i]), "", ""); words[0] {
		case "skipif", "onlyif":
			skip = skip || (words[1] == engine) == (words[0] == "skipif")
		case "include":
			paths, _ := filepath.Glob(filepath.Join(filepath.Dir(path), words[1]))
			for _, included := range paths {
				all = append(all, records(t, included, engine)...)
			}
		case "statement", "query", "system":
			r := record{place: fmt.Sprint(path, ":", i+1), header: words}
			for i++; i < len(lines) && strings.TrimSpace(lines[i]) != "" && lines[i] != "----"; i++ {
				r.sql += lines[i] + "\n"
			}
			for i < len(lines) && strings.TrimSpace(lines[i]) != "" {
				if i++; i < len(lines) && lines[i] != "" {
					r.expected = append(r.expected, lines[i])
				}
			}
			if !skip && words[0] != "system" && words[1] != "error" {
				all = append(all, r)
			}
			skip = false
		}
	}
	return all
}

// A database replays the statements of a script. Each query is a new pipeline, which reads all changes so far.
type database struct {
	form   form
	tables map[string]*table
	// definitions has the views and settings.
	definitions []syntax.Statement
	// causes has the reason for which a table or view was rejected.
	causes map[string]string
}

var (
	dropPattern   = regexp.MustCompile(`(?is)^drop (?:materialized view|view|table) (?:if exists )?(\w+)`)
	deletePattern = regexp.MustCompile(`(?is)^delete\s+from\s+(\w+)(.*?);?\s*$`)
	updatePattern = regexp.MustCompile(`(?is)^update\s+(\w+)\s+set\s+(.*?)(\swhere\s.*?)?;?\s*$`)
	assignment    = regexp.MustCompile(`(?:^|,)\s*(\w+)\s*=`)
	harmless      = regexp.MustCompile(`(?i)^(flush|recover|set|create (unique )?index|drop index|create (materialized )?view)\b`)
	word          = regexp.MustCompile(`\w+`)
)

func (d *database) session() *script.Session {
	s := script.New()
	s.AllowUnboundedState = true
	s.Transient = *transient
	for _, t := range d.tables {
		planned := t.planned(d.form)
		if t.hasRowNumber() {
			planned.Columns, planned.Key = t.columns[:len(t.columns)-1], nil
			t.hideRowNumber(planned, d.form)
		}
		s.AddTable(syntax.Pos{}, planned)
	}
	for _, st := range d.definitions {
		if err := catch(func() { s.Execute(nil, st) }); err != nil {
			if v, ok := st.(*syntax.CreateView); ok {
				d.causes[v.Name.Text] = d.cause(err)
			}
		}
	}
	return s
}

// cause returns the start of an error's text. For a missing table, it is that of the statement that was rejected.
func (d *database) cause(err error) string {
	if words := append(strings.Fields(err.Error()), ""); words[0] == "table" && d.causes[words[1]] != "" {
		return d.causes[words[1]]
	}
	return details.ReplaceAllString(err.Error(), "")
}

func catch(f func()) (err error) {
	defer syntax.Catch(&err)
	f()
	return nil
}

// execute applies a statement. If it is not supported, the tables that it may change are dropped, so that their queries
// count as rejected.
func (d *database) execute(sql string) {
	sql = strings.TrimSpace(sql)
	if err := catch(func() { d.apply(sql) }); err != nil {
		for _, name := range word.FindAllString(strings.ToLower(sql), -1) {
			if d.causes[name] = d.cause(err); !harmless.MatchString(sql) {
				delete(d.tables, name)
			}
		}
	}
}

func (d *database) apply(sql string) {
	if m := dropPattern.FindStringSubmatch(sql); m != nil {
		name := strings.ToLower(m[1])
		delete(d.tables, name)
		d.definitions = slices.DeleteFunc(d.definitions, func(st syntax.Statement) bool { v, ok := st.(*syntax.CreateView); return ok && v.Name.Text == name })
		return
	} else if m := deletePattern.FindStringSubmatch(sql); m != nil {
		d.update(m[1], "", m[2])
		return
	} else if m := updatePattern.FindStringSubmatch(sql); m != nil {
		d.update(m[1], m[2], m[3])
		return
	}
	statements, err := syntax.Parse(regexp.MustCompile(`(?i)\)\s*append only`).ReplaceAllString(sql, ")"))
	syntax.Pos{}.Check(err)
	for _, statement := range statements {
		switch st := statement.(type) {
		case *syntax.CreateTable:
			d.create(st)
		case *syntax.Insert:
			d.insert(st)
		case *syntax.CreateView:
			st.Materialized = false
			d.definitions = append(d.definitions, st)
		default:
			d.definitions = append(d.definitions, st)
		}
	}
}

func (d *database) insert(st *syntax.Insert) {
	t, s := d.table(st.Table.Text), d.session()
	var columns []*expr.Column
	for _, f := range t.visible() {
		columns = append(columns, &expr.Column{Name: f.Name, Type: f.Type})
	}
	if st.Query.Values == nil {
		var p model.Pipeline
		q, row := s.Insertion(st, columns)
		a := &answer{}
		a.collect(&p, q, "insert", row)
		for _, row := range a.run(&p) {
			t.insert(t.valuesOf(row, 0))
		}
	}
	for _, values := range st.Query.Values { // one by one, because the last row of a key wins
		one := &syntax.Select{}
		for _, e := range values {
			one.Items = append(one.Items, syntax.Item{Expr: e})
		}
		_, exprs := s.Insertion(&syntax.Insert{Columns: st.Columns, Query: &syntax.Query{Select: one}}, columns)
		var row []value.Value
		for _, e := range exprs {
			row = append(row, e.Constant("a value"))
		}
		t.insert(row)
	}
}

func (a *answer) run(p *model.Pipeline) []value.Row {
	syntax.Pos{}.Check(run(p, 1))
	rows, err := a.rows()
	syntax.Pos{}.Check(err)
	return rows
}

func (d *database) table(name string) *table {
	t := d.tables[strings.ToLower(name)]
	if t == nil {
		syntax.Pos{}.Fail("table %s was rejected", name)
	}
	return t
}

// rowNumber is the hidden primary key of a table that declares none.
const rowNumber = "row number"

func (t *table) hasRowNumber() bool { return t.columns[len(t.columns)-1].Name == rowNumber }

func (t *table) visible() []value.Field {
	if t.hasRowNumber() {
		return t.columns[:len(t.columns)-1]
	}
	return t.columns
}

func (t *table) valuesOf(row value.Row, from int) (values []value.Value) {
	for i := range t.visible() {
		values = append(values, row.Get(from+i))
	}
	return values
}

func (t *table) insert(values []value.Value) {
	if t.hasRowNumber() {
		values = append(values, value.Value{N: int64(len(t.changes))})
	}
	t.change(values, false)
}

func (d *database) create(st *syntax.CreateTable) {
	t := &table{name: st.Name.Text}
	for i, c := range st.Columns {
		if c.Type == nil || st.Watermark != nil || st.Options != nil {
			st.Fail("the harness has no generated columns, watermarks or connectors")
		}
		if t.columns = append(t.columns, value.Field{Name: c.Name.Text, Type: expr.TypeOf(c.Type)}); slices.ContainsFunc(st.PrimaryKey, func(n syntax.Name) bool { return n.Text == c.Name.Text }) {
			t.key = append(t.key, i)
		}
	}
	if t.key == nil {
		t.key, t.columns = []int{len(t.columns)}, append(t.columns, value.Field{Name: rowNumber, Type: value.BigInt.Type()})
	}
	d.tables[t.name] = t
}

// update deletes the rows that satisfy the WHERE clause, and inserts them again if there are assignments.
func (d *database) update(name, assignments, where string) {
	t, items := d.table(name), "*"
	names, values := assignment.FindAllStringSubmatch(assignments, -1), assignment.Split(assignments, -1)
	for _, c := range t.visible() {
		if i := slices.IndexFunc(names, func(m []string) bool { return strings.EqualFold(m[1], c.Name) }); i >= 0 {
			items += fmt.Sprintf(", (%s)::%v", values[i+1], c.Type)
		} else {
			items += `, "` + c.Name + `"`
		}
	}
	if assignments != "" && names == nil {
		syntax.Pos{}.Fail("the harness cannot parse the assignments")
	}
	var p model.Pipeline
	a, _, err := addScript(&p, d.session(), "SELECT "+items+" FROM "+name+" "+where)
	syntax.Pos{}.Check(err)
	rows := a.run(&p)
	for _, row := range rows {
		old := t.valuesOf(row, 0)
		t.change(t.rows[slices.IndexFunc(t.rows, func(r []value.Value) bool { return slices.Equal(r[:len(old)], old) })], true)
	}
	for _, row := range rows {
		if assignments != "" {
			t.insert(t.valuesOf(row, len(t.visible())))
		}
	}
}

// A tally counts the outcomes of a suite.
type tally struct {
	passed, wrong int
	rejected      map[string]int // by the start of the error
	// Sqllogictest expects the results of SQLite, in which coalesce(7, avg(1)) / 2 is an integer. The server, if any,
	// decides such records, and asServer counts those with its answer.
	server   *pgconn.PgConn
	asServer int
}

// tell runs a statement on the server, if there is one.
func (n *tally) tell(t *testing.T, sql string) {
	if n.server != nil {
		if _, _, err := ask(t, n.server, sql); err != nil {
			t.Errorf("PostgreSQL rejects %s: %v", sql, err)
		}
	}
}

// equalsServer reports whether the server's answer to a query has exactly the same types and rows.
func (n *tally) equalsServer(t *testing.T, sql string, a *answer) bool {
	if n.server == nil {
		return false
	}
	types, cells, err := ask(t, n.server, sql)
	got, errOurs := a.cells()
	return err == nil && errOurs == nil && canonical(a.types(), got) == canonical(types, cells)
}

// disputed lists the records whose expected result is not that of PostgreSQL. They are counted apart from the others.
var disputed = map[string]string{
	"full_outer_join_global_agg.slt.part:106": "the script expects no rows from a full join of two rows",
}

var details = regexp.MustCompile(`(?s)^\S+:\d+: [^:]*: |[\n;].*|-?\d+(\.\d+)?`)

// check runs queries in one pipeline. If one fails at run time, it runs each half again.
func (n *tally) check(t *testing.T, d *database, batch []record, matches func(record, *answer) (string, bool)) {
	var p model.Pipeline
	var accepted []record
	var answers []*answer
	s := d.session()
	for i, r := range batch {
		statements, err := syntax.Parse(r.sql)
		var a *answer
		if err == nil {
			if q, ok := statements[0].(*syntax.Query); ok && len(statements) == 1 {
				a, _, err = addQuery(&p, s, fmt.Sprint("query ", i), q)
			} else {
				err = fmt.Errorf("not a query")
			}
		}
		if err != nil {
			n.rejected[d.cause(err)]++
			continue
		}
		accepted, answers = append(accepted, r), append(answers, a)
	}
	if accepted == nil {
		return
	}
	if err := run(&p, 1); err != nil && len(accepted) == 1 {
		n.rejected["at run time: "+details.ReplaceAllString(err.Error(), "")]++
	} else if err != nil {
		n.check(t, d, accepted[:len(accepted)/2], matches)
		n.check(t, d, accepted[len(accepted)/2:], matches)
	} else {
		for i, r := range accepted {
			if got, ok := matches(r, answers[i]); ok {
				n.passed++
			} else if reason := disputed[filepath.Base(r.place)]; reason != "" {
				n.rejected["disputed: "+reason]++
			} else if n.equalsServer(t, r.sql, answers[i]) {
				n.asServer++
			} else {
				n.wrong++
				t.Errorf("%s: wrong result\n%sgot:\n%s\nwant:\n%s", r.place, r.sql, got, strings.Join(r.expected, "\n"))
			}
		}
	}
}

func runSuite(t *testing.T, dir, suffix, engine string, f form, matches func(record, *answer) (string, bool)) {
	n := &tally{rejected: map[string]int{}}
	if engine == "postgresql" {
		n.server = connect(t)
	}
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, suffix) {
			return err
		}
		d, all := &database{form: f, tables: map[string]*table{}, causes: map[string]string{}}, records(t, path, engine)
		n.tell(t, "DISCARD TEMP")
		n.tell(t, "SET search_path = pg_temp")
		for len(all) > 0 {
			end := slices.IndexFunc(all[:min(len(all), 16)], func(r record) bool { return r.header[0] != "query" })
			if end == 0 {
				d.execute(all[0].sql)
				n.tell(t, all[0].sql)
				end = 1
			} else {
				if end < 0 {
					end = min(len(all), 16)
				}
				n.check(t, d, all[:end], matches)
			}
			all = all[end:]
		}
		return nil
	})
	total := 0
	for _, reason := range slices.SortedFunc(maps.Keys(n.rejected), func(a, b string) int { return n.rejected[b] - n.rejected[a] }) {
		t.Logf("rejected %7d: %s", n.rejected[reason], reason)
		total += n.rejected[reason]
	}
	if t.Logf("passed %d, equal to PostgreSQL but not to the script %d, rejected %d, wrong %d", n.passed, n.asServer, total, n.wrong); err != nil || n.passed == 0 {
		t.Errorf("no query passed; error: %v", err)
	}
}

func TestSQLLogicTest(t *testing.T) {
	if *sqllogictest == "" {
		t.Skip("pass -sqllogictest with a directory of that suite's files")
	}
	runSuite(t, *sqllogictest, ".test", "postgresql", asFile, func(r record, a *answer) (string, bool) {
		cells, err := a.cells()
		for _, line := range cells {
			for i, cell := range line {
				if f, err := strconv.ParseFloat(cell, 64); err == nil && i < len(r.header[1]) && r.header[1][i] == 'R' {
					line[i] = fmt.Sprintf("%.3f", f)
				} else if err == nil && i < len(r.header[1]) && r.header[1][i] == 'I' && strings.ContainsAny(cell, ".e-") {
					line[i] = strconv.FormatInt(int64(f), 10)
				}
			}
		}
		if r.header[2] == "rowsort" {
			slices.SortFunc(cells, slices.Compare)
		}
		got := slices.Concat(cells...)
		if len(r.expected) == 1 && strings.Contains(r.expected[0], "hashing") {
			got = []string{fmt.Sprintf("%d values hashing to %x", len(got), md5.Sum([]byte(strings.Join(got, "\n")+"\n")))}
		}
		return strings.Join(got, "\n"), err == nil && slices.Equal(got, r.expected)
	})
}

func TestRisingWave(t *testing.T) {
	if *risingwave == "" {
		t.Skip("pass -risingwave with a directory of that suite's scripts")
	}
	runSuite(t, *risingwave, ".slt", "", asChangelog, func(r record, a *answer) (string, bool) {
		cells, err := a.cells()
		var got []string
		for _, line := range cells {
			for i := range line {
				if line[i] == "" {
					line[i] = "(empty)"
				}
			}
			got = append(got, strings.Join(line, " "))
		}
		// Rows with equal sort keys may be in any order, and the generated queries test sorting.
		want := slices.Clone(r.expected)
		for _, line := range got {
			i := slices.IndexFunc(want, func(w string) bool { return slices.EqualFunc(strings.Fields(line), strings.Fields(w), sameValue) })
			if i < 0 {
				return strings.Join(got, "\n"), false
			}
			want = slices.Delete(want, i, i+1)
		}
		return strings.Join(got, "\n"), err == nil && len(want) == 0
	})
}

// sameValue compares a value with RisingWave's, whose decimals have 28 digits and whose times have other spellings.
func sameValue(got, want string) bool {
	if got == want {
		return true
	}
	a, errA := strconv.ParseFloat(got, 64)
	if b, errB := strconv.ParseFloat(want, 64); errA == nil && errB == nil {
		return math.Abs(a-b) <= 1e-13*math.Abs(b)
	}
	return got+":00" == want || strings.Contains(got, ":") && strings.Contains(got, ".") && got == strings.TrimRight(want, "0")
}
