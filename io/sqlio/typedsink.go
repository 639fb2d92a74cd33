package sqlio

import (
	"context"

	"github.com/millrace/millrace/internal/sinkcontract/linked"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/io/internal/commitbuffer"
	"github.com/millrace/millrace/model/sink"
)

// typedSink implements the sink. It forwards to a field, because Go would compile all unexported methods of an embedded
// database again for each element type.
type typedSink[T any] struct{ database *database }

// Open implements [sink.Sink]. It connects to the database and creates the table of commit tokens if necessary.
func (s *typedSink[T]) Open(ctx context.Context, shard sink.Shard) (sink.Writer[T], error) {
	if err := s.database.open(ctx, shard); err != nil {
		return nil, err
	}
	return commitbuffer.Typed[T](newWriter(s.database, shard)), nil
}

func (s *typedSink[T]) untyped() *database { return s.database }

func (s *typedSink[T]) WritesNetChanges() bool   { return s.database.WritesNetChanges() }
func (s *typedSink[T]) AssumeUniqueKeys()        { s.database.AssumeUniqueKeys() }
func (s *typedSink[T]) AssumesUniqueKeys() bool  { return s.database.AssumesUniqueKeys() }
func (s *typedSink[T]) WrittenTable() string     { return s.database.WrittenTable() }
func (s *typedSink[T]) Validate() error          { return s.database.Validate() }
func (s *typedSink[T]) String() string           { return s.database.String() }
func (s *typedSink[T]) Describe() string         { return s.database.Describe() }
func (s *typedSink[T]) SinkName() string         { return s.database.SinkName() }
func (s *typedSink[T]) Shards() int              { return s.database.Shards() }
func (s *typedSink[T]) RowKeys() *mirror.RowKeys { return s.database.RowKeys() }
func (s *typedSink[T]) FormatRow(row any) string { return s.database.FormatRow(row) }
func (s *typedSink[T]) Mirrors()                 { s.database.Mirrors() }

func (s *typedSink[T]) Commit(ctx context.Context, prepared []sink.Committable) error {
	return s.database.Commit(ctx, prepared)
}

func (s *typedSink[T]) CommitTogether(ctx context.Context, parts []linked.Part, tempDir string) error {
	return s.database.CommitTogether(ctx, parts, tempDir)
}

func (s *typedSink[T]) MirrorDestination() *mirror.Destination {
	return s.database.MirrorDestination()
}

func (s *typedSink[T]) Links(ctx context.Context, sinks []linked.Sink) ([]linked.Link, error) {
	return s.database.Links(ctx, sinks)
}

func (s *typedSink[T]) MirrorKey() func(dst []byte, row any) ([]byte, error) {
	return s.database.MirrorKey()
}

func (s *typedSink[T]) Abort(ctx context.Context, prepared []sink.Committable) error {
	return s.database.Abort(ctx, prepared)
}
