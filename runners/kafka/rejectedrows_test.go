package kafka_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

// A strictLedger rejects the lines that start with "bad", unless acceptsAll is set.
type strictLedger struct {
	*ledger
	acceptsAll atomic.Bool
	conflicts  bool
	// intercept, if set, wraps the first call of Quarantine.Add.
	intercept      func(ctx context.Context, add func() error) error
	hasIntercepted atomic.Bool
}

func (l *strictLedger) Commit(ctx context.Context, prepared []sink.Committable) error {
	for _, c := range prepared {
		var p page
		if err := json.Unmarshal(c.Data, &p); err != nil {
			return err
		}
		l.mu.Lock()
		lines := l.drafts[p]
		l.mu.Unlock()
		if lines == nil {
			continue
		}
		accepted, err := l.accept(ctx, lines)
		if err != nil {
			return err
		}
		l.mu.Lock()
		l.drafts[p] = accepted
		l.mu.Unlock()
	}
	return l.ledger.Commit(ctx, prepared)
}

func (l *strictLedger) accept(ctx context.Context, lines []string) (accepted []string, err error) {
	q := rejection.QuarantineOf(ctx)
	accepted = []string{}
	for _, line := range lines {
		add := func() error {
			return q.Add(rejection.Row{ID: line, Text: line, Reason: errors.New("refused"), Conflicts: l.conflicts, Effect: rejection.Missing})
		}
		switch {
		case q.Holds(line):
		case l.acceptsAll.Load() || !strings.HasPrefix(line, "bad"):
			accepted = append(accepted, line)
		case l.intercept != nil && !l.hasIntercepted.Swap(true):
			err = l.intercept(ctx, add)
		default:
			err = add()
		}
		if err != nil {
			return nil, err
		}
	}
	return accepted, nil
}

// someBadLines has a shuffle, so that key groups have uncommitted state while their sinks commit.
func someBadLines(p *model.Pipeline, f *feed) model.PCollection[string] {
	return transforms.Map(sums(p, f), func(line string) string {
		if strings.Contains(line, " 3 ") {
			return "bad " + line
		}
		return line
	})
}

func newStrictEnv(t *testing.T) (*kafkaTestEnv, *strictLedger) {
	w := newKafkaTestEnv(t)
	w.feed.each = 1000
	l := &strictLedger{ledger: w.ledger}
	w.build = func(p *model.Pipeline) { transforms.Write(someBadLines(p, w.feed), l, model.Name("ledger")) }
	return w, l
}

// finishWithRejected checks that each line is either in the ledger or in one record, and returns the number of records.
func (w *kafkaTestEnv) finishWithRejected(members ...*member) (records int) {
	w.t.Helper()
	w.feed.release(w.feed.each)
	for _, m := range members {
		if _, err := m.wait(); err != nil {
			w.t.Fatal(err)
		}
	}
	got := w.ledger.lines()
	w.each("app-set-aside", func(r *kgo.Record) {
		var record struct{ ID, Text, Effect string }
		if err := json.Unmarshal(r.Value, &record); err != nil || !strings.HasPrefix(record.ID, "bad") || record.Effect == "" {
			w.t.Errorf("got the record %s and the error %v", r.Value, err)
		}
		got = append(got, record.Text)
		records++
	})
	slices.Sort(got)
	if want := w.expected(someBadLines); !slices.Equal(got, want) {
		w.t.Errorf("the ledger and the quarantine have\n%q, want\n%q", got, want)
	}
	return records
}

func TestARejectedRowFailsUntilQuarantineIsEnabled(t *testing.T) {
	w, _ := newStrictEnv(t)
	w.feed.release(500)
	w.start(func(r *kafka.Runner) { r.Restart = restart.None{} }).fails("rejects the row with the ID", "-quarantine-after 1")

	m := w.start(quarantining)
	if n := w.finishWithRejected(m); n != 10 || m.Report().SetAside != 10 || !strings.Contains(m.said(), "rejects are quarantined") {
		t.Errorf("got %d records and a count of %d, want 10 and a warning", n, m.Report().SetAside)
	}
}

func TestARejectedRowStaysQuarantinedAfterAKill(t *testing.T) {
	for _, memory := range []int64{0, 1 << 20} {
		t.Run(fmt.Sprint("state memory ", memory), func(t *testing.T) {
			w, l := newStrictEnv(t)
			l.intercept = func(ctx context.Context, add func() error) error {
				err := add()
				<-ctx.Done()
				return errors.Join(err, ctx.Err())
			}
			dir := t.TempDir()
			withState := func(r *kafka.Runner) {
				if memory > 0 {
					r.LocalDir = dir
					r.StateMemory = memory
				}
			}
			m := w.start(func(r *kafka.Runner) { withState(r); quarantining(r); withShortSessionTimeout(r) })
			w.feed.release(150)
			w.until("a row is quarantined", func() bool { return m.Report().SetAside == 1 })
			m.kill()
			<-m.Done()

			l.acceptsAll.Store(true)
			if n := w.finishWithRejected(w.start(withState)); n != 1 {
				t.Errorf("got %d records, want 1", n)
			}
		})
	}
}

func TestARejectedRowSurvivesAKillDuringItsTransaction(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it waits for session timeouts")
	w, l := newStrictEnv(t)
	victim := make(chan *member, 1)
	l.intercept = func(_ context.Context, add func() error) error {
		(<-victim).hold(kmsg.EndTxn)
		return add()
	}
	m := w.start(func(r *kafka.Runner) { quarantining(r); withShortSessionTimeout(r) })
	victim <- m
	w.feed.release(150)
	m.waitsWith(kmsg.EndTxn)
	m.kill()
	if n := w.finishWithRejected(w.start(quarantining)); n != 10 {
		t.Errorf("got %d records, want 10", n)
	}
}

func TestRejectedRowsAreQuarantinedOnceAcrossRebalances(t *testing.T) {
	w, l := newStrictEnv(t)
	leaving := make(chan struct{})
	l.intercept = func(ctx context.Context, add func() error) error {
		select {
		case <-leaving:
		case <-ctx.Done():
		}
		return add()
	}
	first := w.start(quarantining)
	w.feed.release(350)
	w.until("a row is rejected", l.hasIntercepted.Load)
	second := w.start(quarantining)
	w.until("the rebalance begins", func() bool { return strings.Contains(first.said(), "releases key groups") })
	close(leaving)
	w.reads(650)
	first.stop()
	if n := w.finishWithRejected(second); n != 10 {
		t.Errorf("got %d records, want 10", n)
	}
}

func TestARejectedRowThatConflictsIsNeverQuarantined(t *testing.T) {
	for name, c := range map[string]struct {
		stored     changelog.Values
		isResolved bool
		want       string // the ledger and the number of new records, after 30, 50 and 90 seconds
	}{
		"resolved":   {isResolved: true, want: "[] 0, [bad good] 0, [bad good] 0"},
		"unresolved": {want: "[] 0, [] 0, failed, [] 0"},
		"stored sample": {
			stored: changelog.Values{"rejected ledger" + versions.SinkStageSuffix: {[]byte("\"other\"\n\"bad\"\n")}},
			want:   "[good] 0, [good] 0, [good] 0",
		},
	} {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(name, err)
			}
		}
		var p model.Pipeline
		l := &strictLedger{ledger: new(ledger), conflicts: true}
		transforms.Write(transforms.Create(&p, "bad", "good"), l, model.Name("ledger"))
		job, err := keygroup.NewJob(&p, 1, func(*model.Node) bool { return false })
		must(err)

		var second int64
		records := 0
		plan := &keygroup.Plan{Job: job, Versions: []*versions.Version{{}}, FailingRowGrace: time.Minute, CommitEvery: time.Second, Log: slog.New(slog.DiscardHandler)}
		g, err := keygroup.Open(plan, keygroup.Host{
			Context: t.Context(), Owner: "test", Enter: func(int) {}, Taken: func(int, int64) {}, Wake: func() {},
			Clock:          func() time.Time { return time.Unix(second, 0) },
			CommitRejected: func(b *keygroup.CommitBatch) error { records += len(b.Rejected.Rows); return nil },
		}, 0, changelog.RecoveredState{Values: c.stored})
		must(err)

		var got []string
		for _, end := range []int64{30, 50, 90} {
			for ; second < end; second++ {
				must(g.Read(0))
				batch, err := g.TakeCommitBatch(keygroup.CommitBatchOptions{})
				must(err)
				if batch == nil {
					continue
				}
				err = g.NotifyCommitted(false)
				if err != nil && strings.Contains(err.Error(), "drop the constraint") {
					got = append(got, "failed")
					break
				}
				must(err)
				for _, record := range append(batch.Sent[0], plan.BroadcastRecords(nil, []*keygroup.CommitBatch{batch}, false)...) {
					must(g.ProcessRecordAt(g.Next(), record, 0))
				}
			}
			got = append(got, fmt.Sprint(l.lines(), records))
			l.acceptsAll.Store(c.isResolved)
		}
		must(g.Close())
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: got %q, want %s", name, got, c.want)
		}
	}
}
