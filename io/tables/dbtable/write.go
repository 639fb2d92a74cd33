package dbtable

import (
	"context"
	"database/sql/driver"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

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
	textBytes := usualTextBytes(t)
	rows := transforms.Map(out.Rows, func(kv plan.Pair) row {
		return model.KVOf(kv.Key, cellsOf(t, kv.Value, textBytes))
	}, model.Name(out.Name+"/records"), func(d *model.Definition) { d.Traits.OneRow = out.HasUniqueKeys })
	driverName := t.Required("driver")
	db := open(t)
	var names []string
	var types []value.Type
	positions := map[string]int{}
	for _, c := range t.Columns {
		if !slices.Contains(out.Omitted, c.Name) {
			positions[c.Name] = len(names)
			names = append(names, c.Name)
			types = append(types, c.Type)
		}
	}
	target := sqlio.Target[row]{Table: t.Text("table", t.Name), Columns: names, Key: service.KeyNames(t), Values: func(r row) []driver.Value {
		values := make([]driver.Value, len(names))
		for i, c := range r.Value {
			isWritten := true
			if i >= len(names) || names[i] != c.Column { // a NULL or an edit has shifted the cells
				i, isWritten = positions[c.Column]
			}
			if isWritten {
				values[i] = parameter(types[i], c.Text, driverName, t.Zone)
			}
		}
		return values
	}}
	target.Ownership = ownershipOf(t, out)
	target.Database = identifyDatabase(t.Required("url"))
	target.CreateStatement = createStatement(driverName, target.Table, t.Columns, target.Key)
	target.Check = writtenTypeCheck(t, out, db)
	localTimes := localTimeColumns(t, driverName, catalogOf(t, db).columns)
	target.CheckRow = func(ctx context.Context, r row) error {
		for _, column := range localTimes {
			if err := column.check(ctx, r.Value); err != nil {
				return err
			}
		}
		return checkRenamed(t.Name, names, positions, r.Value)
	}
	name := service.StorageName(t)
	switch {
	case out.Updating:
		s := target.MirrorSink(db, name)
		mirror.OfSink(s).KeyRows = keyRowsOf(target.Key)
		if out.HasUniqueKeys {
			s.(mirror.UniqueKeySink).AssumeUniqueKeys()
		}
		transforms.Write(transforms.Changes(rows, model.Name(out.Name+"/changes")), s, model.Name(out.Name))
	default:
		sqlio.Write(rows, db, name, target.Apply(), sqlio.WriteOptions{}, model.Name(out.Name))
	}
	scripted.DescribeOutput(rows.Pipeline(), scriptedOutput(t))
	return nil
}

// keyRowsOf describes the rows that have only the cells of the given key columns.
func keyRowsOf(key []string) *mirror.KeyRows {
	return mirror.NewKeyRows(func(to, from *row) {
		to.Key = from.Key
		to.Value = to.Value[:0]
		for _, c := range from.Value {
			if slices.Contains(key, c.Column) {
				to.Value = append(to.Value, c)
			}
		}
	})
}

// cellsOf returns the cells of a row. Their texts share one allocation of textBytes, as far as they fit.
func cellsOf(t *script.Table, r value.Row, textBytes int) []cell {
	cells := make([]cell, 0, len(t.Columns))
	free := make([]byte, 0, textBytes)
	for i := range t.Columns {
		c := &t.Columns[i]
		switch v := r.Get(i); {
		case v.Null:
		case c.Type.Kind == value.Text:
			cells = append(cells, cell{c.Name, v.S})
		default:
			text := value.Append(free, c.Type, v, time.UTC)
			cells = append(cells, cell{c.Name, value.View(text)})
			free = text[len(text):]
		}
	}
	return cells
}

// usualTextBytes estimates the size of the texts that cellsOf formats for a row.
func usualTextBytes(t *script.Table) (n int) {
	for _, c := range t.Columns {
		switch c.Type.Kind {
		case value.Text:
		case value.Timestamp, value.TimestampTZ:
			n += len("2006-01-02 15:04:05.999999+00")
		default:
			n += 12
		}
	}
	return n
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

// parameter converts the text of a cell. Databases parse the types that drivers lack, such as decimals, without loss.
// A column without an offset is read in the given zone, so it must be written in that zone.
func parameter(t value.Type, text, driverName string, zone *time.Location) driver.Value {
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
		return time.UnixMicro(v.N).In(zone).Format("2006-01-02 15:04:05.999999")
	case strings.Contains(driverName, "sqlite"): // the stored text has the offset, and is compared as text
		return time.UnixMicro(v.N).UTC()
	default:
		return time.UnixMicro(v.N).In(zone)
	}
}
