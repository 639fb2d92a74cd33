package service

import (
	"fmt"
	"strings"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/tables/internal/keyholders"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// SharedKeyInput is [Input] for elements with an Event, whose rows may share a primary key for a time. The name is that
// which the source was given. See [keyholders.Resolve] for hasCompleteEvents.
func SharedKeyInput(t *script.Table, c model.PCollection[Element], name string, hasCompleteEvents bool) plan.Input {
	valid, rejected := splitRejected(t, c)
	changes := transforms.Map(valid, func(e Element) model.KV[value.Row, keyholders.Change] {
		return model.KVOf(normalizedKey(t, e.Row), keyholders.Change{Row: e.Row, Deleted: e.Deleted, Event: e.Event})
	}, model.Name(name+"/events"))

	// The holders have rows, so their name changes with the columns, like that of the source.
	locate := func(key value.Row) string { return locateKey(t, key) }
	upserts := keyholders.Resolve(changes, hasCompleteEvents, locate, t.SourceName(name+"/key holders"))

	input := plan.InputOf(upserts, columnsAt(t, unsafe.Offsetof(keyholders.Upsert{}.Row)))
	input.Rejected = rejected
	input.Deleted = func(p unsafe.Pointer) value.Value { return value.OfBool((*keyholders.Upsert)(p).Deleted) }
	input.Expected = func(p unsafe.Pointer) value.Row {
		if u := (*keyholders.Upsert)(p); u.IsConditional {
			return u.Row
		}
		return ""
	}
	return input
}

// normalizedKey returns the primary key of a row, in a form in which equal values have equal bytes.
func normalizedKey(t *script.Table, row value.Row) value.Row {
	var scratch [128]byte
	b := value.StartRow(scratch[:0], len(t.Key))
	for i, column := range t.Key {
		typ := t.Columns[column].Type
		if v := row.Get(column); !v.Null {
			b = value.Set(b, 0, i, typ.Kind, value.Normalize(typ, v))
		}
	}
	return value.Row(b)
}

func locateKey(t *script.Table, key value.Row) string {
	var terms []string
	for i, column := range t.Key {
		c := t.Columns[column]
		terms = append(terms, fmt.Sprintf("%s = %.80s", c.Name, value.Format(c.Type, key.Get(i), t.Zone)))
	}
	return "table " + t.Name + ": " + strings.Join(terms, " and ")
}
