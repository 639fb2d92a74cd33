// Package pgtable is the SQL connector 'postgres-cdc', which reads a PostgreSQL table by change data capture through
// package pgio. See docs/connectors/postgresql.md.
//
// Invariant: the table has the rows that [pgio.Table] would have, and each version has its commit time.
//
// # Slots and publications
//
// The shared slot takes the alphabetically first slot option of its tables at the first start. A table keeps its slot
// and its database when it gets other columns, on the direct and Kafka runners. The log has the statement that drops an
// unused slot, unless the script has no postgres-cdc table left.
//
// A table that the script no longer reads is removed from the publication, unless the script sets the option
// publication. A job without a state directory leaves nothing on the server. If it is killed, its publication remains
// until the next such job starts.
//
// # Columns from the server
//
// These rules also apply to the connector 'database'. A domain has its base type, and postgres-cdc omits generated
// columns. The job stores the columns only under millrace sql, millrace.Main or local.Main, on the direct runner, the
// Kafka runner and Flink. Otherwise, with -explain, and for state that has no columns yet, a table has the server's
// current columns.
//
// Migrations have these effects:
//   - An added column that no statement uses has its default in a sink. An added column stays hidden if it would make
//     the script invalid, as an ambiguous name does, or if its type is citext.
//   - If an unused column of postgres-cdc is dropped, renamed or given another type, and the rows have the column, the
//     table is read again. With on_error = 'skip', another type ends the job, and counts as an edit at the next start.
//     The migration also counts as an edit if the table has a generated column.
//   - The same migration of a database source counts as an edit. A running job fails if the column is missing.
//   - A declared postgres-cdc column fails the job if it cannot hold its new type. In an unused numeric column, a value
//     with too many decimal places fails only an edit that starts to use it.
//   - If a written column gets another scale or kind of type, the job fails before a checkpoint has another row, and
//     the migration counts as an edit. On the Kafka runner, an append-only row that is already computed has the former
//     type.
//
// # Types that SQL lacks
//
// A value of an enum can be tested for equality, grouped and written. A value of another type that SQL lacks, such as
// inet, has the type opaque, and can only be grouped and written. To order either, or to compare an opaque value as the
// server prints it, cast it to text.
//
// A citext column can be written, or left unused. To read it, also through *, or to have it in the primary key, declare
// the columns with it as text, and use lower in queries.
package pgtable

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/usercode"
	"github.com/millrace/millrace/io/pgio"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
)

// Connector returns the option that registers the connector.
func Connector() streamsql.Option {
	return func(s *script.Session) {
		groups := slotGroups{}
		s.Connectors["postgres-cdc"] = &script.Connector{
			Name: "postgres-cdc", Infer: infer, Read: groups.read, ReadTable: groups.readTable, Secrets: []string{"url"},
			StoresSchema: true, IgnoresUnused: func(t *script.Table) bool { return !service.Skips(t) },
			Options: []string{"table", "slot", "publication", "exclude_children", "accept_migrations", "reread", "share_slot", "on_error"},
		}
	}
}

// slotGroups has the groups of tables that share a replication slot, for one script.
type slotGroups map[groupKey]*pgio.SlotGroup

// A groupKey includes the pipeline, because planning also opens each table in a pipeline that never runs.
type groupKey struct {
	pipeline         *model.Pipeline
	url, publication string
}

func (g slotGroups) groupFor(p *model.Pipeline, o pgio.Options) *pgio.SlotGroup {
	key := groupKey{p, o.URL, o.Publication}
	if g[key] == nil {
		g[key] = new(pgio.SlotGroup)
	}
	return g[key]
}

func sharingOf(t *script.Table) pgio.Sharing {
	switch {
	case !t.Has("share_slot"):
		return pgio.ShareIfNew
	case t.Bool("share_slot"):
		return pgio.ShareAlways
	}
	return pgio.ShareNever
}

func optionsOf(t *script.Table) (pgio.Options, error) {
	if t.Key == nil {
		return pgio.Options{}, fmt.Errorf("change data capture updates and deletes rows; declare the PRIMARY KEY that %s has in PostgreSQL, or add one there if it has none", t.Name)
	} else if t.EventTime != nil { // ordering the versions by a column would lose each update that lowers it
		return pgio.Options{}, errors.New("the event time of a 'postgres-cdc' table is the commit time of each change; remove its WATERMARK")
	}
	return pgio.Options{
		URL: t.Required("url"), Table: t.Text("table", t.Name), Slot: t.Text("slot", ""), Publication: t.Text("publication", ""),
		ExcludeChildren: t.Bool("exclude_children"), AcceptMigrations: t.Text("accept_migrations", ""), Reread: t.Text("reread", ""),
	}, nil
}

func columnsOf(t *script.Table) pgio.TextColumns {
	return pgio.TextColumns{Names: service.Names(t), Key: t.Key, MayBeDropped: t.Inferred, ExactNames: t.Inferred, CheckTypes: typeCheck(t)}
}

func (g slotGroups) read(p *model.Pipeline, t *script.Table, name string, _ []bool) (plan.Input, error) {
	o, err := optionsOf(t)
	if err != nil {
		return plan.Input{}, err
	}
	columns := columnsOf(t)
	columns.Check = schemaCheck(t)
	key := func(texts []sql.NullString) value.Row { return keyOf(t, texts) }
	upserts := pgio.GroupedTextUpserts(p, g.groupFor(p, o), sharingOf(t), o, columns, key, t.SourceName(name))
	describeForScripts(t, upserts.Collection())
	if service.Skips(t) {
		input := service.Input(t, decodeOrSkip(upserts, t, name), true)
		input.MayHaveInvalid = true
		return input, nil
	}
	input := service.Input(t, decode(upserts, t, name), true)
	input.MayHaveInvalid = true
	input.HasValidKeys = true
	return input, nil
}

// An upsert has a row with only the primary key, and the texts of all columns, or nil for a deletion.
type upsert = model.KV[value.Row, *[]sql.NullString]

func decode(upserts model.PCollection[upsert], t *script.Table, name string) model.PCollection[service.Element] {
	return transforms.FilterMap(upserts, func(kv *upsert, out *service.Element) bool {
		if kv.Value == nil {
			*out = service.Element{Row: kv.Key, Deleted: true}
			return true
		}
		*out = service.Element{Row: rowOf(t, *kv.Value)}
		return true
	}, model.Name(name+"/decode"))
}

// rowOf converts a row, whose values outside the key may be invalid.
func rowOf(t *script.Table, texts []sql.NullString) value.Row {
	if err := checkSchema(t, texts); err != nil {
		panic(usercode.Failure{Err: err})
	}
	row, err := service.RowWithInvalid(t, texts)
	if err != nil {
		failOnKey(t, texts, err)
	}
	return withDroppedAsInvalid(row, texts)
}

func failOnKey(t *script.Table, texts []sql.NullString, err error) {
	value.Fail("table %s: %s: %v; to continue without such rows, add on_error = 'skip' to the table", t.Name, service.LocateRow(t, texts, t.Key), err)
}

// withDroppedAsInvalid marks the columns that the server no longer has, so that only the queries that use them fail.
func withDroppedAsInvalid(row value.Row, texts []sql.NullString) value.Row {
	if !slices.ContainsFunc(texts, pgio.IsDropped) {
		return row
	}
	marked := []byte(row)
	for i, text := range texts {
		if pgio.IsDropped(text) {
			value.SetInvalid(marked, i)
		}
	}
	return value.Row(marked)
}

// decodeOrSkip treats an invalid row as a deletion, because the table must not keep the row's former version.
func decodeOrSkip(upserts model.PCollection[upsert], t *script.Table, name string) model.PCollection[service.Element] {
	reject := service.Rejecter(upserts.Pipeline(), t)
	check := schemaCheck(t)
	collects := t.CollectsRejected
	return transforms.Do(upserts, func(ctx context.Context, e model.Element[upsert], out transforms.Output[service.Element]) error {
		key, texts := e.Value.Key, e.Value.Value
		if texts != nil {
			if err := check(*texts); err != nil {
				return err
			}
			row, invalid := service.RowWithWidened(t, *texts)
			if invalid == nil {
				out.Emit(service.Element{Row: row})
				return nil
			}
			location := service.LocateRow(t, *texts, t.Key)
			if err := reject(ctx, fmt.Errorf("table %s: %s: %w", t.Name, location, invalid)); err != nil {
				return err
			}
			if collects {
				out.Emit(service.RejectedElement(t, location, service.TextsAsJSON(t, *texts), invalid))
			}
		}

		// A row with an invalid key was never in the table.
		if !slices.ContainsFunc(t.Key, func(i int) bool { return key.Get(i).IsInvalid() }) {
			out.Emit(service.Element{Row: key, Deleted: true})
		}
		return nil
	}, model.Name(name+"/decode"))
}

// keyOf returns a row with only the columns of the primary key. They are normalized, so that the changes of equal keys,
// such as 1.0 and 1.00, stay in order.
func keyOf(t *script.Table, texts []sql.NullString) value.Row {
	b := value.StartRow(nil, len(t.Columns))
	var invalid []byte
	for i, c := range t.Columns {
		if !slices.Contains(t.Key, i) {
			continue
		}
		if v, err := service.FromText(t, i, texts[i]); err == nil {
			b = value.Set(b, 0, i, c.Type.Kind, value.Normalize(c.Type, v))
		} else { // the conversion of the whole row reports the error
			value.SetInvalid(b, i)
			invalid = value.AppendQuoted(invalid, texts[i].String)
		}
	}

	// The texts keep invalid keys apart.
	return value.Row(append(b, invalid...))
}
