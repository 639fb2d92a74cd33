package kafka

import (
	"context"
	"log/slog"
	"slices"
	"testing"

	"github.com/millrace/millrace/io/outbox"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
	"github.com/millrace/millrace/transforms"
)

// A key group writes to a sink only after it is notified that key group 0 has done so. Until then it has no runnable
// work, but a savepoint would still lose its buffered elements.
func TestAKeyGroupWhoseSinkWaitsIsNotReadyForASave(t *testing.T) {
	var p model.Pipeline
	var keyed []model.KV[int, int]
	for n := range 20 {
		keyed = append(keyed, model.KVOf(n, n))
	}
	delivered := 0
	transforms.Write(transforms.Reshuffle(transforms.Create(&p, keyed...)), outbox.Sink("out", func(context.Context, string, model.KV[int, int]) error {
		delivered++
		return nil
	}))
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	job, err := keygroup.NewJob(&p, 2, func(*model.Node) bool { return false })
	must(err)
	s := &session{script: emptyScriptedInput(), plan: &keygroup.Plan{Job: job, Versions: []*versions.Version{{}}, Log: slog.New(slog.DiscardHandler)}}
	var units [2]*groupWorker
	for g := range units {
		group, err := keygroup.Open(s.plan, keygroup.Host{Context: t.Context(), Owner: "test", Enter: func(int) {}, Taken: func(int, int64) {}, Wake: func() {}}, g, changelog.RecoveredState{})
		must(err)
		defer group.Close()
		units[g] = &groupWorker{s: s, index: g, group: group, ownerAnnounced: true}
	}
	send := func(to int, records [][]byte) {
		for _, r := range records {
			must(units[to].group.ProcessRecordAt(units[to].group.Next(), r, s.now()))
		}
	}
	var news [][]byte
	steps := func() { // commits five rounds of batches, and withholds their broadcasts
		for range 5 {
			for _, u := range units {
				must(u.group.Read(s.now()))
				part, err := u.group.TakeCommitBatch(keygroup.CommitBatchOptions{Now: s.now(), Last: true})
				if must(err); part == nil {
					continue
				}
				must(u.group.NotifyCommitted(true))
				for to, records := range part.Sent {
					send(to, records)
				}
				news = slices.Concat(news, s.plan.BroadcastRecords(nil, []*keygroup.CommitBatch{part}, false))
			}
		}
	}
	steps()
	if dirty, _ := units[1].group.HasUncommittedChanges(); dirty || delivered == len(keyed) || !units[0].isIdle() {
		t.Fatalf("key group 1 is not waiting for the broadcast: dirty=%v, %d elements are delivered, or key group 0 is still busy", dirty, delivered)
	}
	if units[1].isIdle() {
		t.Error("key group 1 is idle although elements are buffered for its sink")
	}
	send(1, news)
	if steps(); !units[1].isIdle() || delivered != len(keyed) {
		t.Errorf("after the broadcast, idle=%v, and %d elements are delivered", units[1].isIdle(), delivered)
	}
}
