package pgtable

import (
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/transforms/replica"
	"github.com/millrace/millrace/io/pgio"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/model"
)

// readTable stores each row once, in its converted form.
func (g slotGroups) readTable(p *model.Pipeline, t *script.Table, use script.StoredUse) (rows model.PCollection[plan.Pair], versions plan.Upserts, _ error) {
	o, err := optionsOf(t)
	if err != nil {
		return rows, versions, err
	}
	if use.IsWidened {
		o.Reread = replica.RereadRequest{Label: o.Reread, Width: len(t.Columns), KeepsVersions: use.NeedsVersions}.String()
	}

	format := rowFormat{t}
	edits := pgio.GroupedTextEdits(p, g.groupFor(p, o), sharingOf(t), o, columnsOf(t), format.convert, t.SourceName(use.Name))
	parseInSource(format, edits.Collection())
	describeForScripts(t, edits.Collection())
	if !use.NeedsVersions {
		return replica.Table(edits, format, use.Options...), versions, nil
	}
	rows, versions = replica.VersionedTable(edits, format, use.Options...)
	return rows, versions, nil
}

// A rowFormat implements [replica.Format].
type rowFormat struct{ *script.Table }

func (f rowFormat) convert(texts []sql.NullString, isDeletion bool) (key, row value.Row) {
	if !isDeletion {
		row = rowOf(f.Table, texts)
		return f.key(row.Get), row
	}
	return f.key(func(i int) value.Value {
		v, err := service.FromText(f.Table, i, texts[i])
		if err != nil {
			failOnKey(f.Table, texts, err)
		}
		return v
	}), ""
}

func (f rowFormat) key(column func(i int) value.Value) value.Row {
	var scratch [64]byte
	return value.Row(f.buildKey(scratch[:], column))
}

// buildKey overwrites scratch with a key. It normalizes the columns, so that 1.0 and 1.00 are one key.
func (f rowFormat) buildKey(scratch []byte, column func(i int) value.Value) []byte {
	b := value.StartRow(scratch[:0], len(f.Key))
	for position, i := range f.Key {
		t := f.Columns[i].Type
		b = value.Set(b, 0, position, t.Kind, value.Normalize(t, column(i)))
	}
	return b
}

func (f rowFormat) Complete(row, stored value.Row, omitted []int) value.Row {
	// If the stored row predates an omitted column, the result stays short until the reread.
	width := len(f.Columns)
	for _, i := range omitted {
		if i >= stored.Len() {
			width = min(width, i)
		}
	}

	b := value.StartRow(nil, width)
	for i, c := range f.Columns[:width] {
		v := row.Get(i)
		if slices.Contains(omitted, i) {
			v = stored.Get(i)
		}
		if v.IsInvalid() {
			value.SetInvalid(b, i)
		}
		b = value.Set(b, 0, i, c.Type.Kind, v)
	}
	return value.Row(b)
}

func (f rowFormat) Mismatch(key value.Row, isStored bool) error {
	var terms []string
	for position, i := range f.Key {
		terms = append(terms, f.Columns[i].Name+" = "+value.Literal(f.Columns[i].Type, key.Get(position)))
	}
	problem := "a change refers to an unknown row with"
	if isStored {
		problem = "two rows have"
	}
	return fmt.Errorf("table %s: %s %s; declare the primary key with its types in the database; if it has them, set the option reread to a new value, and restart the job to read the table again",
		f.Name, problem, strings.Join(terms, " and "))
}
