package kafkatable

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/tables/internal/schemas"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

func write(t *script.Table, out script.Output, e encoding) error {
	if e.debezium {
		t.Fail("format", "format '%s' can only be read; use 'json' or 'avro' to write upserts and tombstones", t.Text("format", ""))
	} else if len(service.List(t.Required("topic"))) != 1 {
		t.Fail("topic", "INSERT INTO needs a table with one topic")
	} else if t.Key == nil && out.Updating {
		return service.RejectUpdates(t, out, "declare its PRIMARY KEY to write upserts and tombstones")
	}
	w, err := newWriter(t)
	if err != nil {
		return err
	}

	topic := strings.TrimSpace(t.Required("topic"))
	records := transforms.Map(out.Rows, func(kv plan.Pair) kafkaio.Record { return w.record(kv) }, model.Name(out.Name+"/records"))
	if e.values != nil && !t.IsScripted { // a test has no schema registry
		records = transforms.TryMap(records, schemaEncoder(t, e, topic), model.WithRetractions(), model.Name(out.Name+"/encode"))
	}
	opts := kafkaio.WriteOptions{Cluster: clusterOf(t), Topic: topic, Upserts: t.Key != nil, AtLeastOnce: t.Bool("at_least_once")}
	if hasMetadata(t, "timestamp") {
		opts.Timestamp = timestampOf
		opts.AllowExpiredTimestamps = t.Bool("allow_expired_timestamps")
	}
	kafkaio.Write(records, opts, model.Name(out.Name))
	scripted.DescribeOutput(records.Pipeline(), scripted.Output{
		Name:       t.Name,
		Columns:    lists.Map(w.content, func(i int) string { return t.Columns[i].Name }),
		KeyColumns: service.KeyNames(t),
		JSON:       func(record any) string { return string(record.(*kafkaio.Record).Value) },
	})
	return nil
}

// A writer converts rows to records of JSON.
type writer struct {
	table    *script.Table
	metadata []script.MetadataColumn
	// content has the columns of a record's value.
	content                []int
	encodeKey, encodeValue func(value.Row) script.Record
}

func newWriter(t *script.Table) (*writer, error) {
	metadata, err := writtenMetadata(t)
	if err != nil {
		return nil, err
	}
	w := &writer{table: t, metadata: metadata}

	var keyColumns, valueColumns []value.Field
	for _, i := range t.Key {
		keyColumns = append(keyColumns, t.Columns[i])
	}
	for i, c := range t.Columns {
		if !t.IsMetadata(i) {
			w.content = append(w.content, i)
			valueColumns = append(valueColumns, c)
		}
	}
	w.encodeKey = script.Encoder(keyColumns, time.UTC)
	if hasPlainKeys(t) && len(keyColumns) == 1 && !keyColumns[0].Type.Kind.IsJSON() {
		w.encodeKey = plainKeyEncoder(keyColumns[0])
	}
	w.encodeValue = script.Encoder(valueColumns, t.Zone)
	return w, nil
}

func (w *writer) record(kv plan.Pair) (r kafkaio.Record) {
	if w.table.Key != nil {
		r.Key = []byte(w.encodeKey(kv.Key))
	}
	row := kv.Value
	if w.table.Metadata != nil {
		w.setProperties(&r, row)
		row = w.withoutMetadata(row)
	}
	r.Value = []byte(w.encodeValue(row))
	return r
}

func (w *writer) withoutMetadata(row value.Row) value.Row {
	var scratch [256]byte
	b := value.StartRow(scratch[:0], len(w.content))
	for i, column := range w.content {
		b = value.Set(b, 0, i, w.table.Columns[column].Type.Kind, row.Get(column))
	}
	return value.Row(b)
}

// schemaEncoder returns the function that converts a record from JSON to the registered schemas. The key of a METADATA
// column stays plain.
func schemaEncoder(t *script.Table, e encoding, topic string) func(context.Context, kafkaio.Record) (kafkaio.Record, error) {
	values := &schemas.Encoder{
		Registry: e.values, Subject: t.Text("subject", topic+"-value"),
		KeyColumns: service.KeyNames(t), HasOnlyKeyColumns: len(t.Key)+len(t.Metadata) == len(t.Columns),
	}
	keys := &schemas.Encoder{Registry: e.keys, Subject: t.Text("key_subject", topic+"-key"), Oldest: true}
	return func(ctx context.Context, r kafkaio.Record) (_ kafkaio.Record, err error) {
		r.Value, err = values.Encode(ctx, value.View(r.Value))
		if err != nil {
			return r, fmt.Errorf("table %s: %w", t.Name, err)
		}
		if t.Key == nil || e.keys == nil {
			return r, nil
		}
		r.Key, err = keys.Encode(ctx, value.View(r.Key))
		if err != nil {
			return r, fmt.Errorf("table %s: key: %w; for keys without a schema, set key_format = 'plain'", t.Name, err)
		}
		return r, nil
	}
}
