package kafkatable

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/model"
)

// When a row leaves a declared key, that key is deleted unless another row holds it. This file ensures that the reader has
// seen every such row: the table must have a single partition, and a restarted reader reads the preceding records again.
//
// Where the holders cannot be known, an update of the key is an error. A deletion only causes a warning, because most tables
// that delete rows never share a key.

// prepareDeparture returns an error if the current record, in which a row leaves its key, cannot be applied. If the brokers
// fail, it sets r.err instead.
func (r *recordReader) prepareDeparture(ctx context.Context, d *decoder, isMove, isTombstone bool) error {
	if r.isReplay {
		return nil
	}
	var err error
	if r.partitions == 0 || isMove && !r.hasCounted {
		err = r.countPartitions(ctx, d)
	}
	if err == nil && r.partitions <= 1 && r.lacksHolders {
		err = r.recoverHolders(ctx, d, isTombstone)
	}

	switch h := &r.holders; {
	case err != nil:
		r.err = fmt.Errorf("table %s: %s: examining the topic for other rows with the primary key: %w", r.source.table, locate(&r.record), err)
	case r.partitions > 1 && isMove:
		return fmt.Errorf("the update changes the declared PRIMARY KEY, and the table has %d partitions, so its order with the changes of other rows is unknown, and a row could be lost; "+
			"if rows only exchange their keys, set former_keys = 'keep', which keeps the job's state; "+
			"otherwise declare the primary key of the source table, which discards the table's stored rows and reads the topic again", r.partitions)
	case r.partitions > 1:
		r.warn(ctx, "the table has several partitions", "declare the primary key of the source table")
	case h.isPartial && isMove:
		return errors.New("the update changes the declared PRIMARY KEY, and the start of its transaction has been deleted from the topic or is too far back, so a row could be lost; " +
			"if no two rows of the source ever share the key, set former_keys = 'delete', which keeps the job's state; " +
			"otherwise take a new snapshot with Debezium, and read it with a new state")
	case h.isPartial:
		r.warn(ctx, "the start of the transaction is not available", "if rows have shared a key, take a new snapshot with Debezium")
	case h.hasForgotten && h.latest.transaction == "":
		r.warn(ctx, "the events have no transaction ID", "set provide.transaction.metadata=true in Debezium")
	}
	return nil
}

func (r *recordReader) warn(ctx context.Context, reason, remedy string) {
	if r.hasWarned {
		return
	}
	r.hasWarned = true
	ctxlog.FromContext(ctx).Warn("a declared key is deleted, and another row that has taken it would be lost", "table", r.source.table, "record", locate(&r.record),
		"reason", reason, "to do", remedy+"; if no two rows ever have the same key, set former_keys = 'delete'")
}

// countPartitions sets r.partitions. It asks the brokers, because partitions can be added at any time.
func (r *recordReader) countPartitions(ctx context.Context, d *decoder) error {
	o := r.source.options
	if d.keyHasMetadata("topic") {
		o.Topics = []string{r.record.Topic}
	}
	splits, err := kafkaio.Source(kafkaio.ReadOptions{Cluster: o.Cluster, Topics: o.Topics}).Splits(ctx, 1)
	r.partitions = len(splits)
	r.hasCounted = true
	return err
}

func (d *decoder) keyHasMetadata(name string) bool {
	t := d.table
	return slices.ContainsFunc(t.Metadata, func(m script.MetadataColumn) bool { return m.Name == name && slices.Contains(t.Key, m.Column) })
}

// recoverHolders sets r.holders from the records before the current one, which should include the start of its transaction.
func (r *recordReader) recoverHolders(ctx context.Context, d *decoder, isTombstone bool) error {
	for distance := int64(2 * minHolders); ; distance *= 2 {
		from := max(0, r.record.Offset-distance)
		found, err := r.replay(ctx, d, from)
		if err != nil {
			return err
		}
		h := found.holders
		if !isTombstone {
			h.advance(r.holders.latest)
		}

		// The job has not read the records before its start, so they have no rows to lose.
		isComplete := found.firstOffset <= r.start
		hasOrigin := h.latest != origin{}
		switch {
		case isComplete:
		case !hasOrigin:
			h.isPartial = r.record.Offset-found.firstOffset < minHolders
		case found.firstOrigin != h.latest && found.firstOrigin != origin{}:
		case from > 0 && found.firstOffset-from < distance/2:
			continue
		default:
			h.isPartial = true
		}
		h.hasForgotten = h.hasForgotten || !isComplete
		r.holders = h
		r.lacksHolders = false
		return nil
	}
}

// A history describes the records that precede the current one.
type history struct {
	holders     keyHolders
	firstOffset int64
	firstOrigin origin
}

// replay reads the records from an offset up to the current record.
func (r *recordReader) replay(ctx context.Context, d *decoder, from int64) (found history, err error) {
	earlier, err := r.openReplay(ctx, from)
	if err != nil {
		return history{}, err
	}
	defer func() { err = errors.Join(err, earlier.Close()) }()

	found.firstOffset = r.record.Offset
	isDone := false
	visit := func(rec *record, _ model.Timestamp) {
		isDone = isDone || rec.Offset >= r.record.Offset
		if isDone {
			return
		}
		found.firstOffset = min(found.firstOffset, rec.Offset)
		if found.firstOrigin == (origin{}) {
			found.firstOrigin = originOfRecord(rec)
		}

		// The job has skipped any record that is invalid.
		_ = value.Try(func() { _ = d.decode(ctx, rec, new(service.Element)) })
	}
	for !isDone {
		status, err := earlier.Read(ctx, 1024, visit)
		if err != nil {
			return history{}, err
		}
		isDone = isDone || status.Done
		if isDone || status.ResumeAfter <= 0 {
			continue
		}
		select {
		case <-time.After(status.ResumeAfter):
		case <-ctx.Done():
			return history{}, context.Cause(ctx)
		}
	}
	found.holders = earlier.holders
	return found, nil
}

// openReplay opens the partition of r at an offset, or at its first record if that offset has been deleted.
func (r *recordReader) openReplay(ctx context.Context, from int64) (*recordReader, error) {
	topic := r.record.Topic
	partition := r.record.Partition
	src := kafkaio.Source(kafkaio.ReadOptions{
		Cluster: r.source.options.Cluster, Partitions: map[string][]int32{topic: {partition}},
		Start: kafkaio.Offsets(map[string]map[int32]int64{topic: {partition: from}}), ToEnd: true,
		OnGap: kafkaio.GapToEarliest, Logger: slog.New(slog.DiscardHandler),
	})
	splits, err := src.Splits(ctx, 1)
	if err != nil {
		return nil, err
	}
	earlier, err := r.source.open(ctx, src, splits[0])
	if err != nil {
		return nil, err
	}
	earlier.isReplay = true
	earlier.hasSeenMove = r.hasSeenMove
	return earlier, nil
}

// originOfRecord is originOf for a record that need not be a valid event.
func originOfRecord(r *record) origin {
	object, err := service.Object(r.Value)
	if err != nil || r.invalid != nil {
		return origin{}
	}
	event, _ := cutSchema(strings.Clone(object))
	return originOf(event)
}
