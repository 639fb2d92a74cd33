// Package scripted is the contract between connectors and the tests of whole programs (streamtest.RunJob). A connector
// describes how a test's records become its elements, and how its elements become the rows of its destination.
//
// Values are untyped here, so that a program compiles no code per element type for its tests.
//
// Invariant: a description does no I/O, and does not change the graph that a checkpoint stores.
package scripted

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A Record is an entry of a [Partition]: a raw record, a typed element or a watermark.
type Record struct {
	// Time is the broker's timestamp, or the watermark.
	Time        model.Timestamp
	IsWatermark bool

	Topic      string
	Key, Value []byte
	Headers    map[string]string

	// Element points to a typed element. It is nil in a raw record.
	Element any
	// Deletes is set if Element is a row that leaves its table.
	Deletes bool
	// JoinsPrevious is set if the test has added Element in one call with the previous one.
	JoinsPrevious bool
}

// A Partition is a log that outlasts the processes of a job. It is one split.
type Partition struct {
	Input   string
	Index   int
	Records []*Record
	Ended   bool
}

// SplitID returns the ID of the partition's split.
func (p *Partition) SplitID() string { return fmt.Sprintf("partition %d of %s", p.Index, p.Input) }

// A Feed is the input of one source transform.
type Feed struct {
	Partitions []*Partition
	// LastRead is the record that a reader has taken most recently.
	LastRead *Record
}

// Splits returns a split at the start of each partition.
func (f *Feed) Splits() (splits []source.Split) {
	for _, p := range f.Partitions {
		splits = append(splits, source.Split{ID: p.SplitID(), Position: []byte("0")})
	}
	return splits
}

// A Decoder emits the elements of one record of a partition.
type Decoder[T any] func(ctx context.Context, p *Partition, offset int, emit func(*T, model.Timestamp)) error

// Open returns a reader of one of the feed's splits.
func Open[T any](f *Feed, split source.Split, decode Decoder[T]) (source.Reader[T], error) {
	offset, err := strconv.Atoi(string(split.Position))
	for _, p := range f.Partitions {
		if err != nil || p.SplitID() != split.ID {
			continue
		}
		r := &reader[T]{feed: f, partition: p, offset: offset, decode: decode, watermark: model.MinTimestamp}
		for _, earlier := range p.Records[:offset] {
			if earlier.IsWatermark {
				r.watermark = earlier.Time
			}
		}
		return r, nil
	}
	return nil, fmt.Errorf("%w: the source cannot continue %s at position %q", source.ErrChanged, split.ID, split.Position)
}

// PollInterval is the least time between two reads of a partition that has no new record.
const PollInterval = 100 * time.Millisecond

type reader[T any] struct {
	feed      *Feed
	partition *Partition
	offset    int
	decode    Decoder[T]
	watermark model.Timestamp
}

func (r *reader[T]) Read(ctx context.Context, limit int, emit func(*T, model.Timestamp)) (source.Status, error) {
	records := r.partition.Records
	if r.offset == len(records) {
		if r.partition.Ended {
			return source.Status{Done: true}, nil
		}
		return source.Status{ResumeAfter: PollInterval}, nil
	}

	for end := min(r.offset+limit, len(records)); r.offset < end; r.offset++ {
		record := records[r.offset]
		r.feed.LastRead = record
		if record.IsWatermark {
			r.watermark = record.Time
		} else if err := r.decode(ctx, r.partition, r.offset, emit); err != nil {
			return source.Status{}, err
		}
	}
	return source.Status{}, nil
}

func (r *reader[T]) Position() source.Split {
	return source.Split{ID: r.partition.SplitID(), Position: []byte(strconv.Itoa(r.offset))}
}

func (r *reader[T]) Progress() source.Progress {
	return source.Progress{Done: int64(r.offset), Total: int64(len(r.partition.Records))}
}

func (r *reader[T]) Watermark() model.Timestamp { return r.watermark }
func (r *reader[T]) Close() error               { return nil }

type feedKey struct{}

// WithFeed returns the context in which a [MessageSource] reads f. A context reaches the source through any wrapper, such as
// a decoder.
func WithFeed(ctx context.Context, f *Feed) context.Context {
	return context.WithValue(ctx, feedKey{}, f)
}

// FeedOf returns the feed that replaces a source's server, or nil.
func FeedOf(ctx context.Context) *Feed {
	f, _ := ctx.Value(feedKey{}).(*Feed)
	return f
}
