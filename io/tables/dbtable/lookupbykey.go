package dbtable

import (
	"cmp"
	"context"
	"database/sql"
	"time"

	stages "github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/sql/keylookup"
	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/internal/dbkeys"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/model"
)

// looksUpByKey reports whether FOR SYSTEM_TIME AS OF now() queries t for each key, instead of loading all rows.
func looksUpByKey(t *script.Table) bool {
	if t.Choice("lookup", "whole_table", "by_key") == "by_key" {
		return true
	}
	service.RejectOptions(t, "without lookup = 'by_key'", "lookup_cache_mb", "lookup_concurrency")
	return false
}

// queryByKey returns the query for the rows with given values in some columns.
func queryByKey(t *script.Table, columns []int) plan.KeyQuery {
	limits := keylookup.Options{
		AtOnce:     intAtLeast(t, "lookup_concurrency", 4, 1),
		CacheBytes: int64(intAtLeast(t, "lookup_cache_mb", 64, 0)) << 20,
		MaxAge:     cmp.Or(t.Duration("lookup_every"), time.Minute),
	}
	if limits.MaxAge < 0 {
		t.Fail("lookup_every", "option lookup_every must not be negative")
	}
	db := open(t)
	db.SetMaxIdleConns(limits.AtOnce)

	o := sqlio.KeyQueryOptions{
		Table:   t.Text("table", t.Name),
		Columns: service.Names(t),
		MaxRows: intAtLeast(t, "lookup_max_rows", 0, 0),
		Check:   readTypeCheck(t, db),
	}
	for _, i := range columns {
		o.Key = append(o.Key, keyOf(t, t.Columns[i]))
	}
	query := sqlio.NewKeyQuery(db, o)

	return plan.KeyQuery{
		Options:  limits,
		Describe: func(_ *model.Pipeline, n *model.Node) { stages.Annotate(n, scriptedLoads(t, query)) },
		Run: func(ctx context.Context, keys [][]string) ([]value.Row, error) {
			if fetch := scripted.FetchOf(ctx, query); fetch != nil {
				return fetchScripted(ctx, t, fetch)
			}
			texts, err := query.Rows(ctx, keys)
			if err != nil {
				return nil, err
			}
			return decodeLookedUp(t, len(texts), func(i int) []sql.NullString { return texts[i] })
		},
	}
}

func intAtLeast(t *script.Table, option string, otherwise, least int) int {
	n := t.Int(option, otherwise)
	if n < least {
		t.Fail(option, "option %s must be at least %d", option, least)
	}
	return n
}

// keyOf fails for a column that no database can look up.
func keyOf(t *script.Table, c value.Field) dbkeys.Key {
	class := classOf(c.Type)
	if class == dbkeys.Unsupported {
		t.Fail("lookup", "table %s cannot be looked up by column %s, of type %v; join on integers, numerics, texts, UUIDs, bytes, booleans, dates or timestamps", t.Name, c.Name, c.Type)
	}
	return dbkeys.Key{Name: c.Name, TypeName: c.Type.String(), ReadAs: class}
}

func classOf(t value.Type) dbkeys.Class {
	switch t.Kind {
	case value.SmallInt, value.Int, value.BigInt, value.Numeric:
		return dbkeys.Number
	case value.Text:
		return textClasses[t.Subtype]
	case value.Bool:
		return dbkeys.Bool
	case value.Date:
		return dbkeys.Date
	case value.Timestamp:
		return dbkeys.Timestamp
	case value.TimestampTZ:
		return dbkeys.Instant
	}
	return dbkeys.Unsupported
}

var textClasses = map[value.Subtype]dbkeys.Class{
	value.PlainText: dbkeys.Text,
	value.Enum:      dbkeys.Text,
	value.Char:      dbkeys.PaddedText,
	value.UUID:      dbkeys.UUID,
	value.Bytea:     dbkeys.Bytes,
}
