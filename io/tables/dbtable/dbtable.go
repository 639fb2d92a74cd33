// Package dbtable is the SQL connector 'database', which reads and writes the tables of PostgreSQL, MySQL, MariaDB and
// SQLite through package sqlio. It imports no driver, so the program must register one:
//
//	import _ "github.com/jackc/pgx/v5/stdlib"
//
// See docs/connectors/databases.md.
//
// For poolers such as PgBouncer, a table with driver = 'pgx' adds default_query_exec_mode=cache_describe to its url,
// unless the url sets that parameter or description_cache_capacity.
//
// Invariant: names are quoted, values are parameters, and errors contain no password from the URL.
package dbtable

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/columnname"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
)

// Connector returns the option that registers the connector.
func Connector() streamsql.Option {
	return func(s *script.Session) {
		s.Connectors["database"] = &script.Connector{
			Name: "database", Infer: infer, StoresSchema: true, Read: read, Reload: reload, Write: write, StoresByKey: true, OmitsColumns: true, GeneratesKeys: true, Secrets: []string{"url"},
			Options: service.Options("driver", "table", "key", "poll_column", "poll_every", "poll_delay", "lookup_every", "lookup_max_rows", "ownership"),
		}
	}
}

func read(p *model.Pipeline, t *script.Table, name string, _ []bool) (plan.Input, error) {
	db, table, columns := open(t), t.Text("table", t.Name), service.Names(t)
	key, poll := service.List(t.Text("key", "")), t.Text("poll_column", "")
	if key == nil {
		key = service.KeyNames(t)
	}
	var src source.Source[[]sql.NullString]
	if poll == "" {
		service.RejectOptions(t, "without poll_column", "poll_every", "poll_delay", "idle_timeout", "follow_clock", "max_ahead")
		if key == nil {
			t.Fail("key", "table %s is read in the order of a unique key; add an option such as key = 'id'", t.Name)
		}
		src = sqlio.TextSource(db, sqlio.ReadOptions{Table: table, Key: key}, columns)
	} else {
		o := sqlio.PollOptions{Table: table, Column: poll, Key: key, Every: t.Duration("poll_every"), Delay: t.Duration("poll_delay")}
		if t.Has("poll_delay") && o.Delay == 0 {
			o.Delay = -1
		}
		src = sqlio.TextPollSource(db, o, columns)
	}
	var shown []int // the columns that identify a row in an error
	for i, c := range columns {
		if slices.ContainsFunc(append(key[:len(key):len(key)], poll), func(k string) bool { return columnname.Fold(k) == columnname.Fold(c) }) {
			shown = append(shown, i)
		}
	}
	if shown == nil {
		shown = []int{0}
	}
	checksRanges := hasServerTypes(t)
	rows := service.Read(p, t, checked(src, t, db), service.Format[[]sql.NullString]{
		Untimed:     true,
		CheckSchema: func(texts *[]sql.NullString) error { return service.CheckNumbers(t, *texts, checksRanges) },
		Locate:      func(texts *[]sql.NullString) string { return service.LocateRow(t, *texts, shown) },
		Input:       func(texts *[]sql.NullString) string { return service.TextsAsJSON(t, withHexBytes(t, *texts)) },
		Decode: func(_ context.Context, texts *[]sql.NullString, e *service.Element) (err error) {
			e.Row, err = service.RowWithWidened(t, withHexBytes(t, *texts))
			return err
		},
	}, t.SourceName(name))
	input := service.Input(t, rows, false)
	input.MayHaveInvalid = t.Key != nil // no other table stores unused columns
	input.HasNoWatermark = poll != "" && t.EventTime == nil && !t.Has("idle_timeout") && !t.Has("follow_clock")
	return input, nil
}

// withHexBytes returns the texts of a row with each bytea in its usual form. Drivers return the bytes themselves.
func withHexBytes(t *script.Table, texts []sql.NullString) []sql.NullString {
	for i, c := range t.Columns {
		if c.Type.Subtype == value.Bytea {
			texts = slices.Clone(texts)
			texts[i].String = value.OfBytes([]byte(texts[i].String)).S
		}
	}
	return texts
}

// A cell is a column that is not NULL. Checkpoints store the rows of a sink, so a cell has its name, which keeps its
// meaning when the columns change.
type cell struct{ Column, Text string }

type row = model.KV[value.Row, []cell]

func write(t *script.Table, out script.Output) error {
	if t.Key == nil && out.Updating {
		return service.RejectUpdates(t, out, "declare its PRIMARY KEY to update and delete rows")
	} else if t.Choice("on_error", "fail", "skip") == "skip" {
		t.Fail("on_error", "INSERT INTO cannot skip the rows that the database rejects; remove the option")
	}
	rows := transforms.Map(out.Rows, func(kv plan.Pair) row {
		cells := make([]cell, 0, len(t.Columns))
		for i, c := range t.Columns {
			if v := kv.Value.Get(i); !v.Null {
				cells = append(cells, cell{c.Name, value.Format(c.Type, v, time.UTC)})
			}
		}
		return model.KVOf(kv.Key, cells)
	}, model.Name(out.Name+"/records"), func(d *model.Definition) { d.Traits.OneRow = out.HasUniqueKeys })
	driverName := t.Required("driver")
	db := open(t)
	ctx := service.LogContext(out.Rows.Pipeline())
	listColumns := catalogOf(t, db).columns
	var names []string
	var clocks []localClock
	var types []value.Type
	positions := map[string]int{}
	for _, c := range t.Columns {
		if !slices.Contains(out.Omitted, c.Name) {
			positions[c.Name] = len(names)
			names = append(names, c.Name)
			types = append(types, c.Type)
			clocks = append(clocks, newLocalClock(ctx, t.Zone, t.Name, c.Name, listColumns))
		}
	}
	onRename := renameHandler(t, out)
	target := sqlio.Target[row]{Table: t.Text("table", t.Name), Columns: names, Key: service.KeyNames(t), Values: func(r row) []driver.Value {
		values := make([]driver.Value, len(names))
		for i, c := range r.Value {
			isWritten := true
			if i >= len(names) || names[i] != c.Column { // a NULL or an edit has shifted the cells
				i, isWritten = positions[c.Column]
			}
			if isWritten {
				values[i] = parameter(types[i], c.Text, driverName, clocks[i])
			} else if missing := missingColumn(names, r.Value); missing != "" {
				onRename(c.Column, missing)
			}
		}
		return values
	}}
	target.Ownership = ownershipOf(t, out)
	target.Database = identifyDatabase(t.Required("url"))
	target.CreateStatement = createStatement(driverName, target.Table, t.Columns, target.Key)
	target.Check = writtenTypeCheck(t, out, db)
	name := service.StorageName(t)
	switch {
	case out.Updating:
		s := target.MirrorSink(db, name)
		if out.HasUniqueKeys {
			s.(mirror.UniqueKeySink).AssumeUniqueKeys()
		}
		transforms.Write(transforms.Changes(rows, model.Name(out.Name+"/changes")), s, model.Name(out.Name))
	case t.Key != nil && isAggregated(out.Rows.Collection()):
		transforms.Write(rows, target.UniqueSink(db, name), model.Name(out.Name))
	default: // a later row of a stream is meant to replace the row with its key
		sqlio.Write(rows, db, name, target.Apply(), sqlio.WriteOptions{}, model.Name(out.Name))
	}
	scripted.DescribeOutput(rows.Pipeline(), scriptedOutput(t))
	return nil
}

// ownershipOf returns the option ownership.
func ownershipOf(t *script.Table, out script.Output) sqlio.Ownership {
	switch {
	case !t.Has("ownership"):
		return sqlio.Undeclared
	case t.Choice("ownership", "exclusive", "shared") == "shared":
		return sqlio.Shared
	case !out.Updating:
		t.Fail("ownership", "ownership = 'exclusive' needs an updating result, because the job does not keep the rows of an append-only one; remove the option")
	}
	return sqlio.Exclusive
}

// isAggregated reports whether the rows of c derive from a transform that groups by key.
func isAggregated(c *model.Collection) bool {
	if c == nil { // construction has failed
		return false
	}
	n := c.Producer
	return n.Class == model.Exchange && !n.Traits.Reorders || slices.ContainsFunc(n.Inputs, isAggregated)
}

// parameter converts the text of a cell. Databases parse the types that drivers lack, such as decimals, without loss.
// A column without an offset is read in the clock's zone, so it must be written in that zone.
func parameter(t value.Type, text, driverName string, clock localClock) driver.Value {
	if t.Subtype == value.Bytea {
		if v, err := value.ParseInput(t, text, time.UTC); err == nil {
			return v.Bytes()
		}
	}
	if k := t.Kind; k != value.Bool && !k.IsInteger() && k != value.Double && k != value.TimestampTZ {
		return text
	}
	switch v, err := value.ParseInput(t, text, time.UTC); {
	case err != nil: // the column had another type when the row was stored
		return text
	case t.Kind == value.Bool:
		return v.IsTrue()
	case t.Kind == value.Double:
		return v.Float()
	case t.Kind != value.TimestampTZ:
		return v.N
	case strings.Contains(driverName, "mysql"): // the driver would convert a time to its own zone
		return clock.timeOf(v.N).Format("2006-01-02 15:04:05.999999")
	case strings.Contains(driverName, "sqlite"): // the stored text has the offset, and is compared as text
		return time.UnixMicro(v.N).UTC()
	default:
		return clock.timeOf(v.N)
	}
}
