package main

import (
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

const (
	// epoch makes timestamps as long as real ones when they are encoded.
	epoch model.Timestamp = 1_700_000_000_000_000
	// spacing is the event time between two elements.
	spacing = 100 * time.Microsecond
)

// A sequence is a source of the numbers below length, in one split. It is unbounded, because the end of a bounded input
// would expire all state. Its reader closes ended instead, which stops the job with a final checkpoint.
type sequence struct {
	length int64
	ended  chan struct{}
	end    func()
}

func newSequence() sequence {
	ended := make(chan struct{})
	return sequence{ended: ended, end: sync.OnceFunc(func() { close(ended) })}
}

func (b *benchmark) readNumbers(length int64) model.PCollection[int64] {
	b.input.length = length
	return transforms.Read(b.pipeline, b.input)
}

func (sequence) Bounded() bool  { return false }
func (sequence) String() string { return "sequence" }

func (sequence) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{splitAt(0)}, nil
}

func (s sequence) Open(_ context.Context, split source.Split) (source.Reader[int64], error) {
	next, err := strconv.ParseInt(string(split.Position), 10, 64)
	return &sequenceReader{sequence: s, next: next}, err
}

func splitAt(i int64) source.Split {
	return source.Split{ID: "all", Position: strconv.AppendInt(nil, i, 10)}
}

func timeOf(i int64) model.Timestamp { return epoch + model.Timestamp(i*spacing.Microseconds()) }

type sequenceReader struct {
	sequence
	next, emitted int64
}

func (r *sequenceReader) Read(_ context.Context, limit int, emit func(*int64, model.Timestamp)) (source.Status, error) {
	if r.next >= r.length {
		r.end()
		return source.Status{ResumeAfter: 50 * time.Millisecond}, nil
	}
	for stop := min(r.length, r.next+int64(limit)); r.next < stop; r.next++ {
		r.emitted = r.next
		emit(&r.emitted, timeOf(r.next))
	}
	return source.Status{}, nil
}

func (r *sequenceReader) Position() source.Split     { return splitAt(r.next) }
func (r *sequenceReader) Watermark() model.Timestamp { return timeOf(r.next) }
func (r *sequenceReader) Progress() source.Progress  { return source.Progress{Done: r.next} }
func (r *sequenceReader) Close() error               { return nil }
