// Package kafkatable is the SQL connector 'kafka', which reads and writes topics through package kafkaio. Records
// in other formats are converted to and from JSON. See docs/connectors/kafka.md.
//
// Invariant: in a table with a primary key, a record's key and the key columns of its value agree, so that a tombstone
// deletes the row that its key has written.
//
// # Schema evolution
//
// If a record's schema lacks a column, the reader schema is the nearest earlier version of its subject that has all
// columns, or else the nearest later one. If no version has all columns, each column uses the nearest version that has
// it. A soft-deleted version counts only after the others. The fields of a struct follow the same rules, while jsonb
// has the fields as they were written. A value written by INSERT INTO may lack the columns of the primary key; any
// other column needs a field.
//
// These are errors to which on_error = 'skip' does not apply: a value that the column cannot hold after a schema change, a
// decimal that it would then round, and no value for a NOT NULL column that another version has. A nullable column that no
// query uses is NULL instead.
//
// So are these, unless lenient_columns lists the column: a removed field, a column that no version has, a renamed Protobuf
// enum value, and a field name that has moved to another number. A lenient column has the field's default or NULL, and the
// names of each record's own schema. A field of a struct may be missing from a branch of a union.
//
// # Keys, tombstones and headers
//
// With key_format = 'plain', INSERT INTO writes a key of one scalar column as text. It writes a JSON object for several
// columns, and for text that is empty or starts with a brace or a double quote.
//
// In a table that FOR SYSTEM_TIME AS OF reads, a tombstone has the timestamp of its record, and a deletion of Debezium has
// its source.ts_ms. If an update changes the key and advances the event time, the former key is deleted at that event time.
// A deletion does not advance the watermark. If its time is before that watermark or a preceding row of its key, it has the
// latest event time of its partition instead. It is never earlier than the rows that its partition had before a restart.
//
// In other tables, a deletion has the latest event time of its partition, which matters only for keep_deletions. Without
// keep_deletions, a record that follows a deletion is valid from its own event time, even if that is earlier.
//
// The last of several headers with one name counts. A binary header, or a binary key in a text column, is read in the
// form \x01ff, and is converted back when it is written.
//
// # Debezium
//
// In Debezium's events, a boolean column also reads integers, as MySQL sends them. Without a schema, a bytea is read
// from Base64. A jsonb column parses the string in which Debezium sends a document. The document null is an error, because
// it would be read as NULL.
//
// A Debezium row that was stored with unique_record_keys = true has no holder until its next event. An update of its
// key deletes the stored row only if that equals the event's former row. FOR SYSTEM_TIME AS OF still finds the row
// under the key that it has left.
package kafkatable

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/streamsql"
)

// Connector returns the option that registers the connector, for records of JSON.
func Connector() streamsql.Option { return ConnectorWith() }

// ConnectorWith is [Connector] with further formats:
//
//	kafkatable.ConnectorWith(avroformat.Format(), protoformat.Format())
func ConnectorWith(formats ...Format) streamsql.Option {
	c := connector{formats}
	options := service.Options("brokers", "topic", "format", "start", "to_end", "group_id", "keep_deletions", "at_least_once",
		"tls_ca", "tls_cert", "sasl_file", "time_unit", "decimal_handling", "unique_record_keys", "registry_url", "ownership", "lenient_columns",
		"allow_expired_timestamps")
	return func(s *script.Session) {
		s.Connectors["kafka"] = &script.Connector{
			Name: "kafka", Read: c.read, Write: c.write, StoresByKey: true,
			Options: slices.Concat(options, registryOptions, assumptionOptions), Secrets: registrySecrets, Metadata: metadataKinds,
		}
	}
}

type connector struct{ formats []Format }

func (c connector) write(t *script.Table, out script.Output) error {
	return write(t, out, c.encodingOf(t))
}

func clusterOf(t *script.Table) kafkaio.Cluster {
	t.Required("brokers")
	return applyFlags(t, "", "brokers", "tls_ca", "tls_cert", "sasl_file")
}

func startOf(t *script.Table) kafkaio.Start {
	text := t.Text("start", "earliest")
	switch strings.ToLower(text) {
	case "earliest":
		return kafkaio.Earliest()
	case "latest":
		return kafkaio.Latest()
	case "committed":
		t.Required("group_id")
		return kafkaio.Committed()
	}
	at, err := value.Parse(value.TimestampTZ.Type(), text, t.Zone)
	if err != nil {
		t.Fail("start", "option start must be 'earliest', 'latest', 'committed', or a time such as '2026-01-31 12:00:00'")
	}
	return kafkaio.At(time.UnixMicro(at.N))
}

const forever = 200 * 365 * 24 * time.Hour

func (c connector) read(p *model.Pipeline, t *script.Table, name string, _ []bool) (plan.Input, error) {
	e := c.encodingOf(t)
	if t.Key == nil && !hasMetadata(t, "key") {
		e.keys = nil // no column needs the key
	}
	d := newDecoder(t, e)
	if d.debezium && t.Key == nil {
		t.Fail("format", "format '%s' updates and deletes rows; declare the PRIMARY KEY of %s", t.Text("format", ""), t.Name)
	} else if t.Key == nil {
		service.RejectOptions(t, "without a PRIMARY KEY", "keep_deletions", "unique_record_keys")
	}
	options := kafkaio.ReadOptions{
		Cluster: clusterOf(t), Topics: service.List(t.Required("topic")), Start: startOf(t), ToEnd: t.Bool("to_end"), Group: t.Text("group_id", ""),
	}
	narrow := newDecoder(t, e)
	narrow.OmitsUnused = true
	format := service.Format[record]{Decode: d.decode, DecodeUsed: narrow.decode, Skipped: d.describeSkipped, Locate: locate, Input: inputOf}
	records := &recordSource{
		Source: kafkaio.Source(options), encoding: e, table: t.Name, readers: readersOf(t, e.debezium),
		hasIntegerKey: d.hasIntegerKey(), hasKeyFormat: t.Has("key_format"), splitsValues: t.Key == nil,
	}
	rows := service.Read(p, t, records, format, t.SourceName(name))
	var input plan.Input
	if d.keepsHolders {
		input = service.SharedKeyInput(t, rows, name, d.assumes.completeEvents)
	} else {
		input = service.Input(t, rows, t.Key != nil)
	}

	// The last record of a key decides whether it has a row, unless the script asks for tombstones to override older rows.
	// Without event times, an older row of Debezium is one from a partition that is read later.
	input.KeysInOrder = !t.Has("keep_deletions") || d.debezium && t.EventTime == nil
	if t.EventTime != nil || t.Has("idle_timeout") || t.Has("follow_clock") {
		input.Lateness = cmp.Or(t.Duration("keep_deletions"), forever)
	}
	return input, nil
}
