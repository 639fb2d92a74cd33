package keygroup

import (
	"encoding/json"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
	"github.com/millrace/millrace/transforms"
)

func TestAStepIsBoundedByTimeAndResumesInTheMiddleOfARecord(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		name    string
		each    time.Duration
		padding int // makes the frames span records
		reopens bool
	}{{"fast", time.Microsecond, 0, false}, {"slow", 400 * time.Millisecond, 0, false}, {"reopened", 30 * time.Millisecond, 0, true}, {"large frames", 30 * time.Millisecond, 40_000, true}} {
		t.Run(c.name, func(t *testing.T) {
			var p model.Pipeline
			var now time.Time
			var want, got []int
			var input []model.KV[int, []byte]
			for i := range 100 {
				want, input = append(want, i), append(input, model.KVOf(i, make([]byte, c.padding)))
			}
			transforms.ForEach(transforms.Reshuffle(transforms.CreateList(&p, input)), func(kv model.KV[int, []byte]) { got, now = append(got, kv.Key), now.Add(c.each) })
			job, err := NewJob(&p, 1, func(*model.Node) bool { return false })
			must(err)
			job.BatchSize = 30
			plan := &Plan{Job: job, Versions: []*versions.Version{{}}, Log: slog.New(slog.DiscardHandler)}
			var log []changelog.Record
			open := func() *Group {
				var r changelog.Reader
				for i, record := range log {
					must(r.ReplayRecord(int64(i), record))
				}
				saved, err := r.TakeRecoveredState(nil)
				must(err)
				g, err := Open(plan, Host{Context: t.Context(), Enter: func(int) {}, Taken: func(int, int64) {}, Clock: func() time.Time { return now }}, 0, saved)
				must(err)
				return g
			}
			g := open()
			defer func() { g.Close() }()
			var partition [][]byte
			commit := func() {
				b, err := g.TakeCommitBatch(CommitBatchOptions{})
				if must(err); b != nil {
					log, partition = append(log, b.Log...), append(partition, b.Sent[0]...)
					must(g.NotifyCommitted(false))
				}
			}
			must(g.Read(0))
			for commit(); g.Next() < int64(len(partition)); {
				start, offset := now, g.Next()
				must(g.ProcessRecordAt(offset, partition[offset], 0))
				if d := now.Sub(start); d > 2*targetStepTime || d < targetStepTime && g.Next() == offset {
					t.Fatalf("a step took %v and ended at %+v", d, g.next)
				}
				must(g.Read(0))
				if commit(); c.reopens {
					must(g.Close())
					g = open()
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("processed %v", got)
			}
		})
	}
}

func TestStoredInputPositionsDoNotChange(t *testing.T) {
	for stored, want := range map[string]inputPosition{"7": {Offset: 7}, "[7,2,0]": {7, 2, 0}, "[7,0,30]": {7, 0, 30}} {
		var got inputPosition
		if err := json.Unmarshal([]byte(stored), &got); err != nil || got != want || string(mustEncodeJSON(want)) != stored {
			t.Errorf("%s is decoded as %+v (%v), and %+v is encoded as %s", stored, got, err, want, mustEncodeJSON(want))
		}
	}
}
