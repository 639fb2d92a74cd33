package kafka

import (
	"log/slog"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
	"github.com/millrace/millrace/transforms"
)

func TestSlowCodeGetsSmallerBatches(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var p model.Pipeline
	read := 0
	transforms.ForEach(transforms.Create(&p, make([]int, 10_000)...), func(int) { read++ })
	job, err := keygroup.NewJob(&p, 1, func(*model.Node) bool { return false })
	must(err)
	plan := &keygroup.Plan{Job: job, Versions: []*versions.Version{{}}, Log: slog.New(slog.DiscardHandler)}
	g, err := keygroup.Open(plan, keygroup.Host{Context: t.Context(), Owner: "test", Enter: func(int) {}, Taken: func(int, int64) {}, Wake: func() {}}, 0, changelog.RecoveredState{})
	must(err)
	defer g.Close()
	must(g.Read(0)) // the first read assigns the splits
	if g.RecordReadDuration(time.Millisecond); g.ShouldPrioritizeShuffleInput(0) {
		t.Error("blocks go first after a quick read")
	}
	if g.RecordReadDuration(time.Minute); !g.ShouldPrioritizeShuffleInput(model.Timestamp(0).Add(119*time.Second)) || g.ShouldPrioritizeShuffleInput(model.Timestamp(0).Add(2*time.Minute)) {
		t.Error("after a read of a minute, blocks do not go first for a minute")
	}
	part, err := g.TakeCommitBatch(keygroup.CommitBatchOptions{})
	must(err)
	must(g.NotifyCommitted(false))
	for _, r := range part.Sent[0] {
		must(g.ProcessRecordAt(g.Next(), r, 0))
	}
	for _, c := range []struct {
		want int
		each time.Duration
	}{{2048, time.Microsecond}, {2048, 5 * time.Millisecond}, {50, 5 * time.Millisecond}, {50, time.Second}, {16, time.Millisecond}, {250, 0}, {2048, 0}} {
		read = 0
		if must(g.Read(0)); read != c.want {
			t.Fatalf("it reads %d elements at once, want %d", read, c.want)
		}
		g.RecordReadDuration(time.Duration(read) * c.each)
	}
}
