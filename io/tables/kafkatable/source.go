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

	// The remaining fields belong to the reader, and outlast a record.
	scratch []byte
	reader  *recordReader
}

// A recordSource converts the records of a topic. It fetches schemas itself, and does not leave that to the decoder,
// because on_error applies to every error of the decoder.
type recordSource struct {
	source.Source[kafkaio.Record]
	encoding
	table   string
	options kafkaio.ReadOptions
}

func (s *recordSource) Unwrap() any { return s.Source }

func (s *recordSource) Open(ctx context.Context, split source.Split) (source.Reader[record], error) {
	r, err := s.open(ctx, s.Source, split)
	if err != nil {
		return nil, err
	}
	r.skipped = r.Progress().Done
	r.lacksHolders = r.skipped > 0
	return r, nil
}

func (s *recordSource) open(ctx context.Context, from source.Source[kafkaio.Record], split source.Split) (*recordReader, error) {
	raw, err := from.Open(ctx, split)
	if err != nil {
		return nil, err
	}
	r := &recordReader{Reader: raw, source: s, start: -1, keys: schemas.Decoder{Registry: s.keys}, values: schemas.Decoder{Registry: s.values}}
	r.record.reader = r
	return r, nil
}

type recordReader struct {
	source.Reader[kafkaio.Record]
	source       *recordSource
	keys, values schemas.Decoder
	record       record
	err          error // ends all reading, because the wrapped reader has passed the record

	// The remaining fields serve Debezium tables whose declared key is not that of the records; see history.go.
	holders      keyHolders
	lacksHolders bool // earlier records were read by another reader, or were not tracked
	hasSeenMove  bool // an update has changed the declared key
	isReplay     bool // the reader only recovers the holders of another reader
	hasWarned    bool
	partitions   int  // the number of partitions that may have a key, or 0 before they are counted
	hasCounted   bool // the current Read has counted the partitions
	// skipped is the number of offsets that other readers have read, and start the first of them, or -1 before any record.
	skipped, start int64
}

func (r *recordReader) Unwrap() any { return r.Reader }

func (r *recordReader) Read(ctx context.Context, limit int, emit func(*record, model.Timestamp)) (source.Status, error) {
	r.hasCounted = false
	status, err := r.Reader.Read(ctx, limit, func(raw *kafkaio.Record, at model.Timestamp) {
		if r.err != nil {
			return
		}
		if r.start < 0 {
			r.start = max(0, raw.Offset-r.skipped)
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
