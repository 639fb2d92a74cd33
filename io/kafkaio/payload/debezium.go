package payload

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/sourcecontract/rowcheck"
	"github.com/millrace/millrace/internal/util/datawarning"
	"github.com/millrace/millrace/internal/warncode"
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
// If the event's Before row does not supply the value, the placeholder stays in the row, which raises a data warning.
// Replace it yourself or use [DebeziumTable]: a downstream UpsertTable, MergeTable, Table or ExpiringTable fails the job
// instead of storing the placeholder. So does [kafkaio.Write] with Upserts. Other sinks write the placeholder.
//
// The Kafka sink detects placeholders only if T is the element or value type of a collection upstream. REPLICA IDENTITY
// FULL in PostgreSQL prevents placeholders only in later updates.
func DebeziumRow[T any](f Format[Envelope[T]]) func(context.Context, kafkaio.Record) (model.KV[string, *T], error) {
	rowcheck.Register(reflect.TypeFor[kafkaio.Record](), reflect.TypeFor[T](), placeholderCheckFor)
	return debeziumRow(f, false)
}

// DebeziumPartialRow is like [DebeziumRow], but neither warns about placeholders nor makes tables reject them. Replace
// them yourself, or with [DebeziumTable]:
//
//	rows := transforms.TryMap(records, payload.DebeziumPartialRow(payload.JSON[payload.Envelope[Article]]()))
//	articles := payload.DebeziumTable(rows, time.Hour)
func DebeziumPartialRow[T any](f Format[Envelope[T]]) func(context.Context, kafkaio.Record) (model.KV[string, *T], error) {
	rowcheck.Register(reflect.TypeFor[kafkaio.Record](), reflect.TypeFor[T](), nil)
	return debeziumRow(f, true)
}

// DebeziumTable is like [transforms.UpsertTable] for the rows from [DebeziumPartialRow]. If a column of an update
// contains Debezium's default placeholder, the table keeps the column's stored value. A job can switch from UpsertTable
// to DebeziumTable without losing the table's state.
//
// If the table has no row for the key, as without an initial snapshot or after a change of the primary key, the
// value is unknown. The row then keeps the placeholder, and a warning is logged once.
func DebeziumTable[T any](rows model.PCollection[model.KV[string, *T]], lateness time.Duration, opts ...model.Option) model.PCollection[model.KV[string, T]] {
	columns := placeholderColumnsOf(reflect.TypeFor[T]())
	ctx := datawarning.WithRegistry(context.Background(), datawarning.Of(rows.Pipeline())) // the function below has no context
	rowType := reflect.TypeFor[T]().String()
	return transforms.MergeTable(rows, lateness, func(stored, update *T) {
		if column := columns.fillFromStoredRow(reflect.ValueOf(update), reflect.ValueOf(stored)); column != "" {
			if log := warncode.ValueMissing.Report(ctx, rowType); log.Enabled(ctx, slog.LevelWarn) {
				log.Warn("Debezium omitted an unchanged column from an update, and the table has no earlier row to copy the value from, so the column holds the placeholder; set REPLICA IDENTITY FULL on the source table and take a new snapshot",
					"row_type", rowType, "column", column, "placeholder", unavailableValuePlaceholder)
			}
		}
	}, append(slices.Clip(opts), model.Requesting(rowcheck.Skip{}))...)
}

func debeziumRow[T any](f Format[Envelope[T]], partial bool) func(context.Context, kafkaio.Record) (model.KV[string, *T], error) {
	columns := placeholderColumnsOf(reflect.TypeFor[T]())
	var keys keySchemaMonitor
	return func(ctx context.Context, r kafkaio.Record) (model.KV[string, *T], error) {
		change, err := f.Row(ctx, r)
		keys.observe(ctx, r.Topic, change.Key)
		row := model.KV[string, *T]{Key: change.Key}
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
			if log := warncode.ValueMissing.Report(ctx, r.Topic); log.Enabled(ctx, slog.LevelWarn) {
				log.Warn("a row has Debezium's placeholder for an unchanged TOAST or LOB value, which must be replaced before the row is stored; use payload.DebeziumPartialRow, and replace the placeholder with payload.DebeziumTable or your own code",
					"topic", r.Topic, "partition", r.Partition, "offset", r.Offset, "column", column, "placeholder", unavailableValuePlaceholder)
			}
		}
		row.Value = change.Value.After
		return row, nil
	}
}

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
