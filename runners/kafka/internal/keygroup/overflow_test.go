package keygroup

import (
	"iter"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
	"github.com/millrace/millrace/transforms"
)

// One right row has 100 MB of pairs, which the key group sends in one transaction.
func TestTheOutputOfALargeChangeWaitsInAFile(t *testing.T) {
	if testing.Short() {
		t.Skip("takes a minute under the race detector; enable by omitting -short")
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	const pairs, width = 200_000, 500
	var p model.Pipeline
	left := transforms.CreateList(&p, make([]model.KV[int, []byte], 1))
	orders := transforms.FlatMap(transforms.Table(left), func(model.KV[int, []byte]) iter.Seq[model.KV[int, int]] {
		return func(yield func(model.KV[int, int]) bool) {
			for order := 0; order < pairs && yield(model.KVOf(0, order)); order++ {
			}
		}
	})
	customer := transforms.Table(transforms.Reshuffle(transforms.CreateList(&p, []model.KV[int, []byte]{{Value: []byte(strings.Repeat("x", width))}})))
	joined := transforms.Join(orders, customer, func(_, order int, _ []byte) int { return order })
	wide := transforms.Map(joined, func(order int) model.KV[int, []byte] { return model.KVOf(order, make([]byte, width)) })
	next := 0
	transforms.Map(transforms.Reshuffle(wide), func(kv model.KV[int, []byte]) int {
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
