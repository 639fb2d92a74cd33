package keygroup

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
	"github.com/millrace/millrace/transforms"
)

const pairs, width = 200_000, 500

// widePairs is a join in which one right row has 100 MB of pairs, keyed by their number.
func widePairs(p *model.Pipeline) model.PCollection[model.KV[int, []byte]] {
	left := transforms.CreateList(p, make([]model.KV[int, []byte], 1))
	orders := transforms.FlatMap(transforms.Table(left), func(model.KV[int, []byte]) iter.Seq[model.KV[int, int]] {
		return func(yield func(model.KV[int, int]) bool) {
			for order := 0; order < pairs && yield(model.KVOf(0, order)); order++ {
			}
		}
	})
	customer := transforms.Table(transforms.Reshuffle(transforms.CreateList(p, []model.KV[int, []byte]{{Value: []byte(strings.Repeat("x", width))}})))
	joined := transforms.Join(orders, customer, func(_, order int, _ []byte) int { return order })
	return transforms.Map(joined, func(order int) model.KV[int, []byte] { return model.KVOf(order, make([]byte, width)) })
}

func TestTheOutputOfALargeChangeWaitsInAFile(t *testing.T) {
	thorough.SkipUnlessFull(t, "writes 100 MB")
	if testing.Short() {
		t.Skip("takes a minute under the race detector; enable by omitting -short")
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var p model.Pipeline
	next := 0
	transforms.Map(transforms.Reshuffle(widePairs(&p)), func(kv model.KV[int, []byte]) int {
		if kv.Key == next {
			next++
		}
		return 0
	})

	job, err := NewJob(&p, 1, func(*model.Node) bool { return false })
	must(err)
	plan := &Plan{Job: job, Versions: []*versions.Version{{}}, Log: slog.New(slog.DiscardHandler)}
	saved, err := new(changelog.Reader).TakeRecoveredState(nil)
	must(err)
	g, err := Open(plan, Host{Context: t.Context(), Enter: func(int) {}, Taken: func(int, int64) {}, Clock: func() time.Time { return time.Time{} }}, 0, saved)
	must(err)
	defer g.Close()

	var partition [][]byte
	mostResident := 0
	send := func(records [][][]byte, _ []int64) {
		bytes := 0
		for _, r := range records[0] {
			bytes += len(r)
		}
		mostResident = max(mostResident, bytes)
		partition = append(partition, records[0]...)
	}
	commit := func() {
		must(g.Read(0))
		b, err := g.TakeCommitBatch(CommitBatchOptions{})
		must(err)
		if b != nil {
			must(b.Overflow.Consume(send))
			send(b.Sent, b.SentElements)
			must(g.NotifyCommitted(false))
		}
	}
	for commit(); g.Next() < int64(len(partition)); commit() {
		must(g.ProcessRecordAt(g.Next(), partition[g.Next()], 0))
	}
	if next != pairs || mostResident > pairs*width/2 {
		t.Errorf("%d pairs have arrived in order, and %d bytes were in memory", next, mostResident)
	}
}

// orderCounter is a sink that counts the orders that it commits, as long as they are in order.
type orderCounter struct{ written, committed int }

func (c *orderCounter) Open(context.Context, sink.Shard) (sink.Writer[model.KV[int, []byte]], error) {
	return c, nil
}

func (c *orderCounter) Write(_ context.Context, kv *model.KV[int, []byte], _ *model.Meta) error {
	if kv.Key != c.written {
		return fmt.Errorf("order %d follows %d others", kv.Key, c.written)
	}
	c.written++
	return nil
}

func (c *orderCounter) Prepare(context.Context) ([]byte, error) { return []byte{1}, nil }
func (c *orderCounter) Close() error                            { return nil }

func (c *orderCounter) Commit(context.Context, []sink.Committable) error {
	c.committed = c.written
	return nil
}

func (c *orderCounter) Abort(context.Context, []sink.Committable) error { return nil }

func TestTheOutputOfALargeChangeForASinkWaitsInAFile(t *testing.T) {
	thorough.SkipUnlessFull(t, "writes 100 MB")
	if testing.Short() {
		t.Skip("takes a minute under the race detector; enable by omitting -short")
	}
	for name, changesOwner := range map[string]bool{"one owner": false, "a new owner, which cannot write yet": true} {
		t.Run(name, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			var p model.Pipeline
			var g *Group
			mostResident := 0
			observed := transforms.Map(widePairs(&p), func(kv model.KV[int, []byte]) model.KV[int, []byte] {
				mostResident = max(mostResident, g.stages[len(g.stages)-1].sinkBuf.blocks.size)
				return kv
			})
			orders := new(orderCounter)
			transforms.Write(observed, orders, model.WithRetractions())

			job, err := NewJob(&p, 1, func(*model.Node) bool { return false })
			must(err)
			plan := &Plan{Job: job, Versions: []*versions.Version{{}}, Log: slog.New(slog.DiscardHandler)}
			var log []changelog.Record
			open := func() {
				var r changelog.Reader
				for i, record := range log {
					must(r.ReplayRecord(int64(i), record))
				}
				saved, err := r.TakeRecoveredState(nil)
				must(err)
				g, err = Open(plan, Host{Context: t.Context(), Enter: func(int) {}, Taken: func(int, int64) {}, Clock: func() time.Time { return time.Time{} }}, 0, saved)
				must(err)
			}
			open()
			defer func() { g.Close() }()

			var partition [][]byte
			commit := func() {
				must(g.Read(0))
				b, err := g.TakeCommitBatch(CommitBatchOptions{})
				must(err)
				if b != nil {
					must(b.Overflow.Consume(func(records [][][]byte, _ []int64) { partition = append(partition, records[0]...) }))
					partition = append(partition, b.Sent[0]...)
					log = append(log, b.Log...)
					must(g.NotifyCommitted(false))
				}
			}
			reopen := func() {
				must(g.Close())
				open()
			}
			for commit(); g.Next() < int64(len(partition)); commit() {
				if changesOwner {
					reopen()
				}
				for g.Next() < int64(len(partition)) {
					must(g.ProcessRecordAt(g.Next(), partition[g.Next()], 0))
				}
			}
			if changesOwner {
				if orders.written > 0 {
					t.Fatalf("a new owner has written %d pairs in its first transaction", orders.written)
				}
				reopen() // only the changelog has the pairs now
				commit()
			}
			commit()
			if orders.committed != pairs || mostResident > pairs*width/2 {
				t.Errorf("%d pairs were committed in order, and %d bytes were in memory", orders.committed, mostResident)
			}
		})
	}
}

// A buffer that cannot be written may move to its file in many transactions. Each must log only its new blocks.
func TestBlocksThatReturnFromTheFileAreNotLoggedAgain(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs a large input")
	var sp sinkBuffer
	var logged []byte
	for transaction, size := range []int{10, maxSinkBufferBytes, 10} {
		sp.blocks.add(1, frame{body: bytes.Repeat([]byte{byte(transaction)}, size)})
		if err := sp.limitResidentBlocks(); err != nil {
			t.Fatal(err)
		}
		sp.blocks.add(1, frame{body: []byte("after the move")})

		if hasMoved := sp.overflow != nil; hasMoved != (transaction > 0) {
			t.Fatalf("transaction %d: the buffer has a file: %v", transaction, hasMoved)
		}
		if sp.overflow != nil {
			if err := sp.reloadOverflow(); err != nil {
				t.Fatal(err)
			}
		}
		logged = append(logged, slices.Concat(sp.blocks.takeUnloggedBytes()...)...)
		if !bytes.Equal(logged, slices.Concat(sp.blocks.chunks...)) {
			t.Fatalf("transaction %d: the changelog has %d bytes, which differ from the %d in the buffer", transaction, len(logged), sp.blocks.size)
		}
	}
}
