package payload

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/sourcecontract/rowcheck"
	"github.com/millrace/millrace/io/internal/jsondecode"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// An Envelope is a Debezium change event for a database row; see [DebeziumRow]. In JSON, it may be wrapped in a
// schema and payload object.
type Envelope[T any] struct {
	// Op is "c" if the row was created, "u" if it was updated, "d" if it was deleted, and "r" if it was read
	// for a snapshot.
	Op string `json:"op" avro:"op"`
	// Before and After are the row before and after the change. Either may be nil.
	Before *T `json:"before" avro:"before"`
	After  *T `json:"after" avro:"after"`
}

// UnmarshalJSON implements [json.Unmarshaler].
func (e *Envelope[T]) UnmarshalJSON(b []byte) error {
	return e.decodeJSON(decoderFor(e.jsonType(), JSONOptions{}), b)
}

// A jsonEnvelope is an Envelope in JSON, with or without the wrapper that schemas.enable=true adds.
type jsonEnvelope[T any] struct {
	Op      string           `json:"op,omitempty"`
	Before  *T               `json:"before"`
	After   *T               `json:"after"`
	Payload *jsonEnvelope[T] `json:"payload"`
}

// An envelope is a pointer to an Envelope of any row type. Formats use it to apply their options to the rows.
type envelope interface {
	jsonType() reflect.Type
	decodeJSON(d *jsondecode.Decoder, b []byte) error
}

var packagePath = reflect.TypeFor[JSONOptions]().PkgPath()

// envelopeOf reports whether T is an Envelope, as opposed to a struct that embeds one.
func envelopeOf[T any]() (envelope, bool) {
	if reflect.TypeFor[T]().PkgPath() != packagePath {
		return nil, false
	}
	e, ok := any(new(T)).(envelope)
	return e, ok
}

func (*Envelope[T]) jsonType() reflect.Type { return reflect.TypeFor[jsonEnvelope[T]]() }

func (e *Envelope[T]) decodeJSON(d *jsondecode.Decoder, b []byte) error {
	v := new(jsonEnvelope[T])
	if err := d.Decode(b, v); err != nil {
		return err
	}
	if v.Payload != nil {
		v = v.Payload
	}
	*e = Envelope[T]{v.Op, v.Before, v.After}
	return nil
}

// DebeziumRow returns a function for [transforms.TryMap] that converts Debezium change events into rows for
// [transforms.UpsertTable]. T declares the columns that you need.
//
//	rows := transforms.TryMap(records, payload.DebeziumRow(payload.JSON[payload.Envelope[Customer]]()))
//	customers := transforms.UpsertTable(rows, time.Hour)
//
// The key is the record key, which holds the row's primary key. The value is nil if the row was deleted; the
// tombstone that follows a deletion is a harmless duplicate. Records without a key, and events such as truncations
// that do not refer to a single row, are errors.
//
// Debezium sends a placeholder for a large column that an update did not change (TOAST in PostgreSQL, LOB in Oracle).
// If the event's Before row does not supply the value, the job fails, even with dead letters; use [DebeziumPartialRow]
// for such tables. REPLICA IDENTITY FULL in PostgreSQL prevents placeholders only in later updates.
//
// The job also fails if the keys of a topic have different schemas; see [KeyOptions.AllowMixedSchemas].
func DebeziumRow[T any](f Format[Envelope[T]]) func(context.Context, kafkaio.Record) (model.KV[string, *T], error) {
	return debeziumRow(f, false)
}

// DebeziumPartialRow is like [DebeziumRow], but returns rows with placeholders. Replace them yourself, or with
// [DebeziumTable]:
//
//	rows := transforms.TryMap(records, payload.DebeziumPartialRow(payload.JSON[payload.Envelope[Article]]()))
//	articles := payload.DebeziumTable(rows, time.Hour)
func DebeziumPartialRow[T any](f Format[Envelope[T]]) func(context.Context, kafkaio.Record) (model.KV[string, *T], error) {
	return debeziumRow(f, true)
}

// DebeziumTable is like [transforms.UpsertTable] for the rows from [DebeziumPartialRow]. If a column of an update
// contains Debezium's default placeholder, the table keeps the column's stored value. A job can switch from UpsertTable
// to DebeziumTable without losing the table's state.
//
// If the table has no row for the key, as without an initial snapshot or after a change of the primary key, the
// value is unknown. The job then fails, unless the table has the option [AllowPlaceholders].
func DebeziumTable[T any](rows model.PCollection[model.KV[string, *T]], lateness time.Duration, opts ...model.Option) model.PCollection[model.KV[string, T]] {
	// MergeTable applies the check to the merged row.
	if allowed, _ := model.PartRequests[rowcheck.Skip](opts); len(allowed) == 0 {
		rowcheck.Register(reflect.TypeFor[model.KV[string, *T]](), reflect.TypeFor[T](), placeholderCheckFor)
	}
	columns := placeholderColumnsOf(reflect.TypeFor[T]())
	return transforms.MergeTable(rows, lateness, func(stored, update *T) {
		columns.fillFromStoredRow(reflect.ValueOf(update), reflect.ValueOf(stored))
	}, opts...)
}

// AllowPlaceholders is an option of [DebeziumTable]. A column whose value is unknown then has Debezium's placeholder,
// which sinks write like any other value.
func AllowPlaceholders() model.Option { return model.Requesting(rowcheck.Skip{}) }

func debeziumRow[T any](f Format[Envelope[T]], partial bool) func(context.Context, kafkaio.Record) (model.KV[string, *T], error) {
	columns := placeholderColumnsOf(reflect.TypeFor[T]())
	allowsMixedSchemas := f.keyCanonicalizer.allowsMixedSchemas()
	var keys keySchemas
	return func(ctx context.Context, r kafkaio.Record) (model.KV[string, *T], error) {
		change, err := f.Row(ctx, r)
		row := model.KV[string, *T]{Key: change.Key}
		if err == nil && !allowsMixedSchemas {
			if err := keys.check(r.Topic, change.Key); err != nil {
				return row, failJob(recordError(&r, "key", err))
			}
		}
		if r.Key == nil && r.Value != nil { // a truncate event has no key; decode its value, so that the error can name the operation
			if v, unread := f.Value(ctx, r); unread == nil {
				change.Value = &v
			}
		}
		if change.Value == nil {
			return row, err
		}
		if err := checkDebeziumOp(change.Value.Op, change.Value.After == nil); err != nil {
			return row, recordError(&r, "value", err)
		}
		if err != nil {
			return row, err
		}
		if change.Value.Op == "d" {
			return row, nil
		}
		before := change.Value.Before
		if column := columns.fillFromBeforeImage(reflect.ValueOf(change.Value.After), reflect.ValueOf(before)); column != "" && !partial {
			return row, failJob(recordError(&r, "value", unchangedColumnError(column)))
		}
		row.Value = change.Value.After
		return row, nil
	}
}

// failJob marks the error of a valid event that the program cannot apply. A dead letter would leave the table outdated.
func failJob(err error) error { return transforms.Permanent(transforms.NoDeadLetter(err)) }

// checkDebeziumOp returns an error unless an envelope with this op describes a change to a single row.
func checkDebeziumOp(op string, missing bool) error {
	switch op {
	case "d":
		return nil
	case "c", "u", "r":
		if missing {
			return fmt.Errorf("the event has op %q but no row after the change", op)
		}
		return nil
	case "":
		return errors.New("not a Debezium change event: it has no op")
	}
	return fmt.Errorf("op %q does not refer to a single row; remove such records with transforms.Filter", op)
}
