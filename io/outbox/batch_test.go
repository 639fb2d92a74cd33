package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/io/outbox"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/sinktest"
	"github.com/millrace/millrace/transforms"
)

type wordBatches = outbox.BatchOptions[string]

func prepareWords(t *testing.T, s sink.Sink[string], words string) []sink.Committable {
	t.Helper()
	w, err := s.Open(t.Context(), sink.Shard{Of: 1})
	if err != nil {
		t.Fatal(err)
	}
	for word := range strings.FieldsSeq(words) {
		err = errors.Join(err, w.Write(t.Context(), &word, new(model.Meta)))
	}
	data, errPrepare := w.Prepare(t.Context())
	if err := errors.Join(err, errPrepare); err != nil {
		t.Fatal(err)
	}
	return []sink.Committable{{Data: data}}
}

// batchesOf commits with a new sink, and returns its calls, such as "0:[a b]". The keys lack their common prefix.
func batchesOf(t *testing.T, o wordBatches, prepared []sink.Committable) string {
	t.Helper()
	var calls []string
	err := outbox.BatchSink("s", o, func(_ context.Context, key string, batch []string) error {
		calls = append(calls, fmt.Sprint(key[strings.LastIndex(key, "-")+1:], ":", batch))
		return nil
	}).Commit(t.Context(), prepared)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(calls, " ")
}

func discard(context.Context, string, []string) error { return nil }

func TestBatchesKeepTheirBoundariesWhenTheLimitsChange(t *testing.T) {
	size, initial := func(s string) int { return len(s) }, func(s string) string { return s[:1] }
	for _, c := range []struct {
		options     wordBatches
		words, want string
	}{
		{wordBatches{}, "a b c", "0:[a b c]"},
		{wordBatches{MaxCount: 2}, "a b c d e", "0:[a b] 2:[c d] 4:[e]"},
		{wordBatches{MaxBytes: 4, Size: size}, "toolarge aa bb c toolarge d", "0:[toolarge] 1:[aa bb] 3:[c] 4:[toolarge] 5:[d]"},
		{wordBatches{MaxCount: 2, LastPerKey: initial}, "a1 b1 c1 a2 b2 a3", "0:[c1 b2] 2:[a3]"},
	} {
		prepared := prepareWords(t, outbox.BatchSink("s", c.options, discard), c.words)
		for _, restarted := range []wordBatches{c.options, {MaxCount: 1}, {LastPerKey: func(string) string { return "" }}} {
			if got := batchesOf(t, restarted, prepared); got != c.want {
				t.Errorf("%s: got %s, want %s", c.words, got, c.want)
			}
		}
	}
}

func TestStoredFormatsOpen(t *testing.T) {
	for data, want := range map[string]string{
		`{"v":1,"token":"T","schema":"millrace schema 1\nroot string\n","elements":["AWE=","AWI="]}`:            "0:[a] 1:[b]",
		`{"v":2,"token":"T","schema":"millrace schema 1\nroot string\n","elements":["AWE=","AWI="],"ends":[2]}`: "0:[a b]",

		`{"v":3,"token":"T","schema":"millrace schema 1\nroot string\n","elements":null,"ends":[2],"count":2}` + "\x00\x02\x01a\x02\x01b": "0:[a b]",
	} {
		if got := batchesOf(t, wordBatches{}, []sink.Committable{{Data: []byte(data)}}); got != want {
			t.Errorf("%s: got %s, want %s", data, got, want)
		}
	}
}

func TestStoredBatchesAreNotRedeliveredSingly(t *testing.T) {
	prepared := prepareWords(t, outbox.BatchSink("s", wordBatches{}, discard), "a b")
	err := outbox.Sink("s", func(context.Context, string, string) error { return errors.New("delivered") }).Commit(t.Context(), prepared)
	if err == nil || !strings.Contains(err.Error(), "MaxCount 1") {
		t.Errorf("got %v", err)
	}
}

func TestARetryStartsAtTheFailedBatch(t *testing.T) {
	var calls []string
	s := outbox.BatchSink("s", wordBatches{MaxCount: 2}, func(_ context.Context, _ string, batch []string) error {
		calls = append(calls, strings.Join(batch, ""))
		if clear(batch); len(calls) == 2 {
			return errors.New("outage")
		}
		return nil
	})
	prepared := prepareWords(t, s, "a b c d e")
	if first, second := s.Commit(t.Context(), prepared), s.Commit(t.Context(), prepared); first == nil || second != nil || fmt.Sprint(calls) != "[ab cd cd e]" {
		t.Errorf("got %v, %v, %v", first, second, calls)
	}
}

func TestIdempotentReceiverGetsEachBatchOnce(t *testing.T) {
	sinktest.Check(t, strings.Split("abcdefghijklmnopqrstuvwxyz0123456789", ""), func(testing.TB) sinktest.Place[string] {
		var mu sync.Mutex
		received, starts := map[string][]string{}, 0
		return sinktest.Place[string]{
			Sink: func() sink.Sink[string] {
				starts++
				return deduplicatedSink{outbox.BatchSink("s", wordBatches{MaxCount: 1 + starts%3}, func(_ context.Context, key string, batch []string) error {
					mu.Lock()
					defer mu.Unlock()
					if received[key] == nil {
						received[key] = batch
					}
					return nil
				})}
			},
			Read: func() ([]string, error) { return slices.Concat(slices.Collect(maps.Values(received))...), nil },
		}
	}, sinktest.Zombies())
}

func TestTheReportShowsTheProgressOfACommit(t *testing.T) {
	var p model.Pipeline
	step := make(chan struct{})
	transforms.Write(transforms.Create(&p, "a", "b"), outbox.BatchSink("s", wordBatches{MaxCount: 1}, func(context.Context, string, []string) error {
		step <- struct{}{}
		<-step
		return nil
	}))
	job := direct.Runner{Parallelism: 1, Checkpoints: direct.Checkpoints{Dir: t.TempDir()}}.Start(t.Context(), &p)
	for delivered := range 2 {
		<-step
		if c := job.Report().Commits[0]; c.Progressed.IsZero() != (delivered == 0) {
			t.Errorf("after %d batches: got %+v", delivered, c)
		}
		step <- struct{}{}
	}
	if _, err := job.Wait(); err != nil {
		t.Error(err)
	}
}
