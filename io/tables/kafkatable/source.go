package kafkatable

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/tables/internal/schemas"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A record is a Kafka record whose value, and key if it has a schema, are converted to JSON. A reader has one record,
// which it reuses.
type record struct {
	kafkaio.Record
	timestamp model.Timestamp
	// keyHasSchema is set if Key was converted.
	keyHasSchema bool
	// resolvedKey and resolvedValue have the table's columns. They are nil if Key and Value need no change. A Debezium event
	// has only its rows in resolvedValue.
	resolvedKey, resolvedValue []byte
	// splitter is set if it has converted some fields to cells. Value then has only the other fields.
	splitter *schemas.Decoder
	cells    []service.Cell
	// invalid is the reason why the record could not be converted.
	invalid error

	// These fields belong to the reader, and outlast a record.
	inserts  recentInserts
	deletion lastDeletion
	scratch  []byte
	members  []string
}

// A recordSource converts the records of a topic. It fetches schemas itself, and does not leave that to the decoder,
// because on_error applies to every error of the decoder.
type recordSource struct {
	source.Source[kafkaio.Record]
	encoding
	table   string
	readers readers
	// hasKeyFormat is set if the table has the option key_format.
	hasIntegerKey, hasKeyFormat bool
	// splitsValues is set if no key must be compared with the JSON of a value; see [schemas.Decoder.Split].
	splitsValues bool
}

func (s *recordSource) Unwrap() any { return s.Source }

func (s *recordSource) Open(ctx context.Context, split source.Split) (source.Reader[record], error) {
	if scripted.FeedOf(ctx) != nil && (s.keys != nil || s.values != nil) {
		return nil, errors.New("raw records need the table's schema registry; supply rows with streamtest.ReplaceSource")
	}
	raw, err := s.Source.Open(ctx, split)
	if err != nil {
		return nil, err
	}
	return &recordReader{Reader: raw, source: s, keys: schemas.Decoder{Registry: s.keys}, values: schemas.Decoder{Registry: s.values}}, nil
}

type recordReader struct {
	source.Reader[kafkaio.Record]
	source       *recordSource
	keys, values schemas.Decoder
	record       record
	digits       [20]byte // of a binary key
	hasReadLong  bool
	err          error // ends all reading, because the wrapped reader has passed the record
}

func (r *recordReader) Unwrap() any { return r.Reader }

func (r *recordReader) Read(ctx context.Context, limit int, emit func(*record, model.Timestamp)) (source.Status, error) {
	status, err := r.Reader.Read(ctx, limit, func(raw *kafkaio.Record, at model.Timestamp) {
		if r.err != nil {
			return
		}
		r.record.Record = *raw
		r.record.timestamp = at
		r.record.invalid = r.convert(ctx)
		if r.record.invalid != nil && errors.As(r.record.invalid, new(schemas.Unavailable)) {
			r.err = fmt.Errorf("table %s: %s: %w", r.source.table, locate(&r.record), r.record.invalid)
			return
		}
		emit(&r.record, at)
	})
	if r.err != nil {
		return source.Status{}, r.err
	}
	return status, err
}

func (r *recordReader) convert(ctx context.Context) error {
	if err := r.convertValue(ctx); err != nil {
		return err
	}
	if err := r.convertKey(ctx); err != nil {
		return fmt.Errorf("key: %w", err)
	}
	return nil
}

func (r *recordReader) convertValue(ctx context.Context) error {
	rec := &r.record
	rec.resolvedValue = nil
	rec.splitter = nil
	rec.cells = nil
	if r.values.Registry == nil || rec.Value == nil {
		return nil
	}
	reader := r.source.readers.valueWithKey
	if rec.Key == nil {
		reader = r.source.readers.valueAlone
	}

	if r.source.splitsValues {
		if cells, rest, ok := r.values.Split(rec.Value, reader); ok {
			rec.splitter = &r.values
			rec.cells = cells
			rec.Value = rest
			return nil
		}
	}

	converted, err := r.values.JSON(ctx, rec.Value)
	if err != nil {
		return err
	}
	rec.Value = converted
	rec.resolvedValue, err = r.values.Resolve(ctx, reader)
	return err
}

func (r *recordReader) convertKey(ctx context.Context) error {
	rec := &r.record
	rec.resolvedKey = nil

	// Producers often combine values that have a schema with plain keys. A small long starts like the ID 0, which no schema has.
	isSmallLong := len(rec.Key) == longBytes && binary.BigEndian.Uint64(rec.Key) < 1<<24
	rec.keyHasSchema = r.keys.Registry != nil && schemas.HasID(rec.Key) && !(isSmallLong && !r.source.hasKeyFormat)
	if !rec.keyHasSchema {
		if !r.source.hasIntegerKey {
			return nil
		}
		if n, ok := binaryInteger(rec.Key); ok {
			rec.resolvedKey = strconv.AppendInt(r.digits[:0], n, 10)
			r.hasReadLong = r.hasReadLong || len(rec.Key) == longBytes
		}
		return nil
	}

	// A larger long can be valid data of an unrelated schema, or have an unknown ID, for which its record must not be skipped.
	mayBeLong := r.source.hasIntegerKey && !r.source.hasKeyFormat && len(rec.Key) == longBytes
	if mayBeLong && r.hasReadLong {
		return ambiguousKey(rec.Key)
	}
	converted, err := r.keys.JSON(ctx, rec.Key)
	if err != nil && mayBeLong && !errors.As(err, new(schemas.Unavailable)) {
		return ambiguousKey(rec.Key)
	} else if err != nil {
		return err
	}
	rec.Key = converted
	rec.resolvedKey, err = r.keys.Resolve(ctx, r.source.readers.key)
	return err
}

func ambiguousKey(key []byte) error {
	return schemas.Unusable(fmt.Errorf(`\x%x may be a binary integer or start with a schema ID; set key_format = 'plain' for Java's LongSerializer, or else to the format of the keys`, key))
}
