package kafkatable

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/model"
)

// A Debezium update of the declared key deletes the former key, unless another row has moved there. This file ensures that
// the reader has seen every such move: the table must have a single partition, and a restarted reader reads the preceding
// records again.

// prepareMove returns an error if the current record, which changes a key, cannot be applied. If the brokers fail, it sets
// r.err instead.
func (r *recordReader) prepareMove(ctx context.Context, d *decoder, transaction string) error {
	if r.isReplay {
		return nil
	}
	err := r.countPartitions(ctx)
	if r.partitions > 1 {
		return fmt.Errorf("the update changes the declared PRIMARY KEY, and the table has %d partitions, so its order with the changes of other rows is unknown, and a row could be lost; "+
			"declare the primary key of the source table instead, or read a topic with one partition", r.partitions)
	}
	if err == nil && r.lacksEarlierMoves {
		err = r.recoverMoves(ctx, d, transaction)
	}
	if err != nil {
		r.err = fmt.Errorf("table %s: %s: examining the topic for an update of the primary key: %w", r.source.table, locate(&r.record), err)
	}
	return nil
}

// countPartitions sets r.partitions. It asks the brokers in each Read, because partitions can be added at any time.
func (r *recordReader) countPartitions(ctx context.Context) error {
	if r.partitions > 0 {
		return nil
	}
	o := r.source.options
	splits, err := kafkaio.Source(kafkaio.ReadOptions{Cluster: o.Cluster, Topics: o.Topics}).Splits(ctx, 1)
	r.partitions = len(splits)
	return err
}

// recoverMoves sets r.moves from the records before the current one, which include the start of its transaction.
func (r *recordReader) recoverMoves(ctx context.Context, d *decoder, transaction string) error {
	for distance := int64(2 * maxKeyMoves); ; distance *= 2 {
		from := max(0, r.record.Offset-distance)
		moves, firstTransaction, err := r.replay(ctx, d, from)
		if err != nil {
			return err
		}
		if from == 0 || transaction == "" || firstTransaction != transaction {
			r.moves = moves
			r.lacksEarlierMoves = false
			return nil
		}
	}
}

// replay returns the moves of the records from an offset up to the current record, and the transaction of the first event.
func (r *recordReader) replay(ctx context.Context, d *decoder, from int64) (_ keyMoves, firstTransaction string, err error) {
	earlier, err := r.openReplay(ctx, from)
	if err != nil {
		return keyMoves{}, "", err
	}
	defer func() { err = errors.Join(err, earlier.Close()) }()

	isDone := false
	visit := func(rec *record, _ model.Timestamp) {
		isDone = isDone || rec.Offset >= r.record.Offset
		if isDone {
			return
		}
		if firstTransaction == "" {
			firstTransaction = transactionOfRecord(rec)
		}

		// The job has skipped any record that is invalid.
		_ = value.Try(func() { _ = d.decode(ctx, rec, new(service.Element)) })
	}
	for !isDone {
		status, err := earlier.Read(ctx, 1024, visit)
		if err != nil {
			return keyMoves{}, "", err
		}
		isDone = isDone || status.Done
		if isDone || status.ResumeAfter <= 0 {
			continue
		}
		select {
		case <-time.After(status.ResumeAfter):
		case <-ctx.Done():
			return keyMoves{}, "", context.Cause(ctx)
		}
	}
	return earlier.moves, firstTransaction, nil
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
	return earlier, nil
}

// transactionOfRecord is transactionOf for a record that need not be a valid event.
func transactionOfRecord(r *record) string {
	object, err := service.Object(r.Value)
	if err != nil || r.invalid != nil {
		return ""
	}
	event, _ := cutSchema(object)
	return strings.Clone(transactionOf(event))
}
