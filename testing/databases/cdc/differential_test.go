package cdc_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/io/pgio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

var (
	randomCases = flag.Int("cases", 6, "how many random schemas are tested")
	firstSeed   = flag.Uint64("seed", 1, "the seed of the first random schema")
)

// A wideRow has a field for each family of types.
type wideRow struct {
	ID, Whole              *int64
	Name, Large, Mood      *string
	Exact, Other, Document *string
	Ratio                  *float64
	OK                     *bool
	Day, At                *time.Time
	UUID                   *[16]byte
	Raw                    []byte
	Numbers                []*int64
	Words                  []string
	Counts                 map[string]int
}

// A columnType is an SQL type and sample values, separated by "|". The samples of a key column are all different.
type columnType struct{ sql, values string }

var (
	ids     = "1|2|3|4|5|6|7|8|9|10|11|12|-1|0|100"
	names   = `a|B|c|D|é|日本|a b|it''s|\x|"q"|NULL|{,}|`
	long    = "short||" + strings.Repeat("x", 3000) + "|" + strings.Repeat("long ", 900)
	days    = "2024-02-29|1970-01-01|0001-01-01|9999-12-31|0044-03-15 BC|15000-01-01"
	moments = "2024-03-31 02:30:00.000001|1969-12-31 23:59:59.5|0001-01-01 00:00|1883-11-18 12:00|0005-02-29 12:00 BC|15000-12-31 23:40:28"

	columnTypes = map[string][]columnType{
		"id":       {{"smallint", ids}, {"int", ids}, {"bigint", ids}, {"numeric(10,2)", ids}},
		"whole":    {{"bigint", "9223372036854775807|-9223372036854775808|0"}, {"numeric", "0|1000000|-7"}, {"smallint", ids}},
		"name":     {{"text", names}, {`varchar(9) COLLATE "und-x-icu"`, names}, {"char(5)", names}, {"name", names}},
		"large":    {{"text", long}, {"varchar", long}},
		"mood":     {{"mood", "sad|ok|happy"}},
		"exact":    {{"numeric", "0.1|-1.50|NaN|1e40|0"}, {"numeric(8,3)", "0.1|12|-0.0004"}, {"money", "1.5|-3|1000"}},
		"document": {{"json", `{"a": 1,  "a": 2}|[]|null|"s"`}, {"jsonb", `{"b":1,"a":[1.0]}|null|3`}},
		"other": {{"interval", "1 year 2 days|-1.5 seconds|0"}, {"time", "24:00|00:00|12:00:00.5"}, {"timetz", "12:00+05:45|01:00-03"},
			{"inet", "192.0.2.1|192.0.2.0/24|2001:db8::1"}, {"macaddr", "08:00:2b:01:02:03|08:00:2b:01:02:04"}, {"varbit", "101||0"},
			{"int4range", "[1,5)|empty|(,3]"}, {"tstzrange", "[2024-01-01,infinity)|empty"}, {"tsvector", "a b|c:1"}, {"pair", `(1,"a b")|(2,)`}},
		"ratio":   {{"float8", "0.1|1e308|-5e-324|NaN|Infinity|0.30000000000000004"}, {"real", "0.5|-Infinity|3"}, {"numeric(6,2)", "0.25|-7"}},
		"ok":      {{"bool", "t|f"}},
		"day":     {{"date", days}},
		"at":      {{"timestamptz", moments}, {"timestamp", moments}, {"timestamptz(0)", moments}},
		"uuid":    {{"uuid", "00000000-0000-0000-0000-000000000000|a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11|ffffffff-ffff-ffff-ffff-ffffffffffff"}},
		"raw":     {{"bytea", `\x00ff||\x5c78|\x00`}},
		"numbers": {{"int[]", "{}|{1,NULL,-3}|[0:1]={1,2}"}, {"numeric(5,1)[]", "{}|{10,NULL}"}, {"positive[]", "{1,2}|{}|{NULL}"}},
		"words":   {{"text[]", `{}|{"a,b","NULL",""}|{é,"\\","\""}`}, {"mood[]", "{ok,sad}|{}"}, {"varchar(3)[]", `{" a "}|{b}`}},
		"counts":  {{"jsonb", `{"a":1}|{"b":2,"c":3}|{}`}, {"json", `{"a":1}|{}`}},
	}
	columnNames = slices.Sorted(maps.Keys(columnTypes))
	keyColumns  = []string{"id", "name", "mood", "exact", "other", "ratio", "ok", "day", "at", "uuid", "raw", "whole"}
)

// render returns a text that identifies a value.
func render(v reflect.Value) string {
	var parts []string
	switch kind := v.Kind(); {
	case (kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Map) && v.IsNil():
		return "null"
	case kind == reflect.Pointer:
		return render(v.Elem())
	case v.Type() == reflect.TypeFor[time.Time]():
		return v.Interface().(time.Time).UTC().String()
	case kind == reflect.String && v.Len() > 99:
		return fmt.Sprintf("%.9q×%d", v, v.Len())
	case kind == reflect.String:
		return fmt.Sprintf("%q", v)
	case kind == reflect.Slice:
		for i := range v.Len() {
			parts = append(parts, render(v.Index(i)))
		}
	case kind == reflect.Struct:
		for i := range v.NumField() {
			parts = append(parts, v.Type().Field(i).Name+":"+render(v.Field(i)))
		}
	default:
		return fmt.Sprint(v)
	}
	return fmt.Sprint(parts)
}

func (r *wideRow) field(name string) reflect.Value {
	return reflect.ValueOf(r).Elem().FieldByNameFunc(func(f string) bool { return strings.EqualFold(f, name) })
}

// An experiment is a random table, and a copy that is maintained from its changes.
type experiment struct {
	database
	*rand.Rand
	conn  *pgx.Conn
	types map[string]columnType
	key   []string
	setup

	// The following fields are reset by each new snapshot.
	allowed              []string // errors
	redefined, rewritten bool
	mu                   sync.Mutex
	copy                 map[string]wideRow
}

func pick[T any](e *experiment, from []T) T { return from[e.IntN(len(from))] }

func (e *experiment) run(sql string) {
	e.t.Helper()
	e.t.Logf("%.300s", sql)
	_, err := e.conn.Exec(ctx, sql)
	if pg, ok := errors.AsType[*pgconn.PgError](err); !ok || pg.Code != "23505" { // an update may duplicate a key
		must(e.t, err)
	}
}

func (e *experiment) createTable() {
	e.run("CREATE TYPE mood AS ENUM ('sad', 'ok', 'happy'); CREATE TYPE pair AS (n int, s text); CREATE DOMAIN positive AS int CHECK (VALUE > 0)")
	var columns []string
	for _, name := range columnNames {
		e.types[name] = pick(e, columnTypes[name])
		sql := e.types[name].sql
		if strings.Contains(sql, "und-x-icu") && !e.hasICU() {
			sql = strings.Replace(sql, "und-x-icu", "C", 1)
		}
		for depth := 0; e.IntN(3) == 0; depth++ {
			domain := fmt.Sprint(name, "_", depth)
			e.run("CREATE DOMAIN " + domain + " AS " + sql)
			sql = domain
		}
		columns = append(columns, name+" "+sql)
	}
	if e.IntN(2) == 0 {
		columns = append(columns, "derived bool GENERATED ALWAYS AS (ok IS NULL) STORED", "serial int GENERATED ALWAYS AS IDENTITY")
	}
	e.Shuffle(len(columns), func(i, j int) { columns[i], columns[j] = columns[j], columns[i] })
	for _, i := range e.Perm(len(keyColumns))[:1+e.IntN(3)] {
		e.key = append(e.key, keyColumns[i])
	}
	e.run("CREATE TABLE items (PRIMARY KEY (" + strings.Join(e.key, ", ") + "), " + strings.Join(columns, ", ") + "); ALTER TABLE items ALTER large SET STORAGE EXTERNAL")
	e.run("ALTER DATABASE " + e.Slot + " SET " + pick(e, []string{"datestyle = 'SQL, DMY'", "timezone = 'Asia/Kolkata'", "bytea_output = escape", "extra_float_digits = 0", "intervalstyle = iso_8601"}))
}

func (e *experiment) value(column string) string {
	if !slices.Contains(e.key, column) && e.IntN(5) == 0 {
		return "NULL"
	}
	return "'" + pick(e, strings.Split(e.types[column].values, "|")) + "'"
}

func (e *experiment) row() string {
	var values []string
	for _, name := range columnNames {
		values = append(values, e.value(name))
	}
	return "(" + strings.Join(values, ", ") + ")"
}

func (e *experiment) write() string {
	where := fmt.Sprintf(" WHERE abs(hashtext(concat(%s))) %% 5 = %d", strings.Join(e.key, ", "), e.IntN(5))
	switch e.IntN(8) {
	case 0:
		return "DELETE FROM items" + where
	case 1:
		return "SAVEPOINT s; " + e.write() + "; ROLLBACK TO s"
	case 2, 3, 4:
		column := pick(e, slices.Concat(columnNames, e.key, e.key))
		return "UPDATE items SET " + column + " = " + e.value(column) + where
	}
	return "INSERT INTO items (" + strings.Join(columnNames, ", ") + ") VALUES " + e.row() + ", " + e.row() + " ON CONFLICT DO NOTHING"
}

func (e *experiment) transaction() {
	e.run("BEGIN; " + e.write() + "; " + e.write())
	e.run("COMMIT")
}

func (e *experiment) migrate() {
	e.apply(pick(e, migrations))
}

func (e *experiment) apply(m migration) {
	if m.requires != nil && !m.requires(e) {
		return
	}
	e.run(strings.NewReplacer("@", e.Publication, "$columns", strings.Join(columnNames, ", "), "$row", e.row()).Replace(m.sql))
	if m.then != "" {
		e.run(m.then)
	}
	if e.storesTable() { // no error is allowed
		return
	}
	e.allowed, e.redefined, e.rewritten = append(e.allowed, m.errors...), e.redefined || m.redefines, e.rewritten || m.rewrites
	if m.rewrites && strings.HasPrefix(m.sql, "ALTER") { // the publication may not name the table or its partitions
		e.allowed = append(e.allowed, "ALTER TABLE has rewritten")
	}
	if e.redefined && e.rewritten {
		e.allowed = append(e.allowed, alteredError)
	}
}

func (e *experiment) keyOf(r wideRow) (key string) {
	for _, name := range e.key {
		key += render(r.field(name)) + " "
	}
	return key
}

// difference compares the copy with a query. Unlike the source, the query uses the binary format where pgx supports it.
func (e *experiment) difference() string {
	var list []string
	for f := range reflect.TypeFor[wideRow]().Fields() {
		if f.Name == "Document" { // pgx reads a JSON null as a nil pointer
			list = append(list, "nullif(document::text, 'null')")
		} else if f.Type == reflect.TypeFor[*string]() {
			list = append(list, fmt.Sprintf("CASE WHEN num_nonnulls(%s) = 1 THEN concat(%[1]s) END", f.Name))
		} else if f.Name == "Numbers" {
			list = append(list, "numbers::bigint[]")
		} else {
			list = append(list, f.Name)
		}
	}
	result, _ := e.conn.Query(ctx, "SELECT "+strings.Join(list, ", ")+" FROM items", pgx.QueryExecModeDescribeExec) // CollectRows returns the error
	rows, err := pgx.CollectRows(result, pgx.RowToStructByPos[wideRow])
	must(e.t, err)
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, row := range rows {
		if got, want := render(reflect.ValueOf(e.copy[e.keyOf(row)])), render(reflect.ValueOf(row)); got != want {
			return fmt.Sprintf("got  %s\nwant %s", got, want)
		}
	}
	if len(rows) != len(e.copy) {
		return fmt.Sprintf("got %d rows, want %d", len(e.copy), len(rows))
	}
	return ""
}

func quietContext() context.Context {
	return ctxlog.WithLogger(ctx, slog.New(slog.DiscardHandler))
}

// A follower maintains the copy of an experiment. It starts with a new snapshot.
type follower interface {
	// advance applies up to limit changes. If the limit is all, it applies every committed change.
	advance(limit int) error
	restart() error
	stop()
}

// A changeFollower drives the source itself, so it can restart after any change.
type changeFollower struct {
	*experiment
	c *consumer[wideRow]
}

func (f changeFollower) advance(limit int) (err error) {
	backlog, quiet := f.c.Reader.(source.Backlogged), quietContext()
	if err := backlog.MarkBacklog(quiet); err != nil {
		return err
	}
	eventually(f.t, "the backlog is read", func() bool {
		var invalid error
		_, err = f.c.Read(quiet, limit, func(c *pgio.Change[wideRow], _ model.Timestamp) {
			limit, invalid = limit-1, errors.Join(invalid, f.apply(c))
		})
		err = errors.Join(err, invalid)
		return err != nil || limit == 0 || backlog.BacklogRead()
	})
	return err
}

func (f changeFollower) apply(c *pgio.Change[wideRow]) error {
	if c.Op == pgio.Truncate {
		clear(f.copy)
		return nil
	}
	key := f.keyOf(c.Row)
	old, found := f.copy[key]
	switch {
	case found != (c.Op == pgio.Update || c.Op == pgio.Delete):
		return fmt.Errorf("the %s of key %s does not match the rows read so far", c.Op, key)
	case c.Op == pgio.Delete:
		delete(f.copy, key)
		return nil
	case !found && len(c.Missing) > 0:
		return errors.New(omittedError) // as for pgio.Table
	}
	for _, name := range c.Missing {
		c.Row.field(name).Set(old.field(name))
	}
	f.copy[key] = c.Row
	return nil
}

const omittedError = "PostgreSQL omitted the large values"

func (f changeFollower) restart() error {
	f.c.restart()
	if f.IntN(2) == 0 {
		f.c.acknowledge(f.c.Position())
	}
	return nil
}

func (f changeFollower) stop() { must(f.t, f.c.Close()) }

func newExperiment(t *testing.T, seed uint64, s setup) *experiment {
	e := &experiment{database: newDatabase(t), Rand: rand.New(rand.NewPCG(seed, 0)), types: map[string]columnType{}, setup: s}
	var err error
	e.conn, err = pgx.Connect(ctx, e.URL)
	must(t, err)
	t.Cleanup(func() { e.conn.Close(ctx) })
	e.run("SET timezone = UTC")
	e.createTable()
	for range 10 {
		e.transaction()
	}
	return e
}

// A stored table follows each migration in one run of its job.
func TestStoredTablesFollowEveryMigration(t *testing.T) {
	for i, s := range setups {
		if !s.storesTable() {
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			e := newExperiment(t, uint64(i), s)
			f := e.snapshot()
			defer f.stop()
			for _, m := range migrations {
				e.transaction()
				e.apply(m)
				e.transaction()
				must(t, f.advance(all))
				if difference := e.difference(); difference != "" {
					t.Fatalf("after %s:\n%s", m.sql, difference)
				}
			}
		})
	}
}

// After random writes, migrations and restarts, the copy equals the table. Only Changes may fail instead, with a
// documented consequence of a migration.
func TestRandomTablesEqualTheirQuery(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+uint64(*randomCases); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			e := newExperiment(t, seed, setups[seed%uint64(len(setups))])
			f := e.snapshot()
			defer func() { f.stop() }()
			for step := 1; step <= 60; step++ {
				var err error
				switch n := e.IntN(10); {
				case step%15 == 0:
					t.Log("compare")
					if err = f.advance(all); err == nil {
						if difference := e.difference(); difference != "" {
							t.Fatalf("repeat with -seed=%d -cases=1\n%s", seed, difference)
						}
					}
				case n < 5:
					e.transaction()
				case n < 6:
					e.migrate()
				default:
					limit := 1 + e.IntN(4)
					t.Log("read ", limit)
					if err = f.advance(limit); err == nil && n < 8 {
						t.Log("restart")
						err = f.restart()
					}
				}
				if err != nil && !slices.ContainsFunc(e.allowed, func(text string) bool { return strings.Contains(err.Error(), text) }) {
					t.Fatalf("repeat with -seed=%d -cases=1\n%v", seed, err)
				}
				if err != nil {
					t.Logf("new snapshot after: %v", err)
					f.stop()
					f = e.snapshot()
				}
			}
		})
	}
}
