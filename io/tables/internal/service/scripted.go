package service

import (
	"context"
	"database/sql"
	"time"
	"unsafe"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
)

// This file converts the rows that a test supplies, which are pointers to JSON objects.

// ScriptedInput returns the description of a table, without a conversion.
func ScriptedInput(t *script.Table) scripted.Input {
	return scripted.Input{Name: t.Name, Columns: Names(t), Fields: func() []scripted.Field { return scriptedFields(t) }}
}

func scriptedRow(t *script.Table, object any) (row value.Row, err error) {
	defer value.Catch(&err)
	plain := *t
	plain.Metadata = nil // the object has these columns too
	return NewDecoder(&plain).Decode([]byte(*object.(*string)))
}

// ScriptedTexts returns a row as a database would send it.
func ScriptedTexts(t *script.Table, object any) ([]sql.NullString, error) {
	row, err := scriptedRow(t, object)
	if err != nil {
		return nil, err
	}
	texts := make([]sql.NullString, len(t.Columns))
	for i, c := range t.Columns {
		if v := row.Get(i); !v.Null {
			texts[i] = sql.NullString{String: value.Format(c.Type, v, time.UTC), Valid: true}
		}
	}
	return texts, nil
}

// scriptedElements describes the source of [Read].
func scriptedElements(t *script.Table, eventTime expr.Eval) scripted.Input {
	in := ScriptedInput(t)
	in.IsTable = t.Key != nil
	in.Convert = func(_ context.Context, object any, deletes bool) (_ any, err error) {
		defer value.Catch(&err)
		e := &Element{Deleted: deletes, EventTime: model.NoTimestamp}
		e.Event.IsUnique = true // in a topic of Debezium too, a row replaces the one with its key
		if e.Row, err = scriptedRow(t, object); err == nil && eventTime != nil {
			e.EventTime = model.Timestamp(eventTime(unsafe.Pointer(e)).N)
		}
		return e, err
	}
	return in
}
