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
	"slices"

	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/columnname"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/streamsql"
)

// Connector returns the option that registers the connector.
func Connector() streamsql.Option {
	return func(s *script.Session) {
		s.Connectors["database"] = &script.Connector{
			Name: "database", Infer: infer, StoresSchema: true, Read: read, Reload: reload, LooksUpByKey: looksUpByKey, QueryByKey: queryByKey,
			Write: write, StoresByKey: true, OmitsColumns: true, GeneratesKeys: true, Secrets: []string{"url"},
			Options: service.Options("driver", "table", "key", "poll_column", "poll_every", "poll_delay", "poll_skip_nulls",
				"assume_static", "assume_no_deletes", "assume_short_transactions",
				"lookup", "lookup_every", "lookup_max_rows", "lookup_cache_mb", "lookup_concurrency", "ownership", "allow_ambiguous_times"),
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
		service.RejectOptions(t, "without poll_column", "poll_every", "poll_delay", "poll_skip_nulls", "assume_no_deletes", "assume_short_transactions", "idle_timeout", "follow_clock", "max_ahead")
		if key == nil {
			t.Fail("key", "table %s is read in the order of a unique key; add an option such as key = 'id'", t.Name)
		}
		src = sqlio.TextSource(db, sqlio.ReadOptions{Table: table, Key: key, AssumeStatic: t.Bool("assume_static")}, columns)
	} else {
		rejectKeptDeletions(p, t)
		src = sqlio.TextPollSource(db, pollOptions(t, table, key), columns)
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

func pollOptions(t *script.Table, table string, key []string) sqlio.PollOptions {
	service.RejectOptions(t, "with poll_column", "assume_static")
	o := sqlio.PollOptions{
		Table: table, Column: t.Required("poll_column"), Key: key, Every: t.Duration("poll_every"), Delay: t.Duration("poll_delay"),
		AssumeShortTransactions: t.Bool("assume_short_transactions"), SkipNulls: t.Bool("poll_skip_nulls"),
	}
	if t.Has("poll_delay") && o.Delay == 0 {
		o.Delay = -1
	}
	return o
}

// rejectKeptDeletions fails for a polled table that would differ from the database's after a DELETE. A table without a
// primary key is a stream of row versions, which a deletion does not change.
func rejectKeptDeletions(p *model.Pipeline, t *script.Table) {
	job, _ := resolved.JobOf(p) // the old program of an upgrade must still save its job
	if !t.Bool("assume_no_deletes") && t.Key != nil && !job.IsFrozen {
		t.Fail("poll_column", "polling cannot see deletions, so table %s would keep deleted rows; if no row is deleted or changes its primary key, add assume_no_deletes = true, and otherwise use the connector 'postgres-cdc'", t.Name)
	}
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
