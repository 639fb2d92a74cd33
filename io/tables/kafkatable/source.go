package kafkatable

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/tables/internal/schemas"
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
	// invalid is the reason why the record could not be converted.
	invalid error

	// scratch belongs to the reader, and outlasts a record.
	scratch []byte
}

// A recordSource converts the records of a topic. It fetches schemas itself, and does not leave that to the decoder,
// because on_error applies to every error of the decoder.
type recordSource struct {
	source.Source[kafkaio.Record]
	encoding
	table string
}

func (s *recordSource) Unwrap() any { return s.Source }

func (s *recordSource) Open(ctx context.Context, split source.Split) (source.Reader[record], error) {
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
	rec := &r.record
	if r.values.Registry != nil && rec.Value != nil {
		converted, err := r.values.JSON(ctx, rec.Value)
		if err != nil {
			return err
		}
		rec.Value = converted
	}

	// Producers often combine values that have a schema with keys of plain text.
	rec.keyHasSchema = r.keys.Registry != nil && schemas.HasID(rec.Key)
	if rec.keyHasSchema {
		converted, err := r.keys.JSON(ctx, rec.Key)
		if err != nil {
			return fmt.Errorf("key: %w", err)
		}
		rec.Key = converted
	}
	return nil
}
