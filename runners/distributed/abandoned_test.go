package distributed

import (
	"context"
	"slices"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
)

// A transactionalLedger tracks its prepared output, and cannot commit any that was aborted.
type transactionalLedger struct {
	ledger
	open    []sink.Committable
	aborted []string
	shard   sink.Shard // of the last writer
}

type transactionalEntry struct {
	sink.Writer[string]
	ledger *transactionalLedger
	shard  sink.Shard
}

func (l *transactionalLedger) Open(ctx context.Context, shard sink.Shard) (sink.Writer[string], error) {
	w, err := l.ledger.Open(ctx, shard)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.shard = shard
	return transactionalEntry{w, l, shard}, err
}

func (w transactionalEntry) Prepare(ctx context.Context) ([]byte, error) {
	data, err := w.Writer.Prepare(ctx)
	w.ledger.mu.Lock()
	defer w.ledger.mu.Unlock()
	if data != nil {
		w.ledger.open = append(w.ledger.open, sink.Committable{Shard: w.shard, Data: data})
	}
	return data, err
}

// ListUncommitted also returns committed output, as if each commit had followed the listing.
func (l *transactionalLedger) ListUncommitted(_ context.Context, owner string) ([]sink.Committable, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.open), func(c sink.Committable) bool { return c.Shard.Owner != owner }), nil
}

func (l *transactionalLedger) AbortExcept(_ context.Context, listed, prepared []sink.Committable) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range listed {
		if !slices.ContainsFunc(prepared, func(p sink.Committable) bool { return string(p.Data) == string(c.Data) }) {
			l.aborted = append(l.aborted, string(c.Data))
		}
	}
	return nil
}

func (l *transactionalLedger) Commit(ctx context.Context, prepared []sink.Committable) error {
	for _, c := range prepared {
		if l.hasAborted(string(c.Data)) {
			return &sink.MissingOutputError{Lost: true, Things: []string{string(c.Data)}}
		}
	}
	return l.ledger.Commit(ctx, prepared)
}

func (l *transactionalLedger) hasAborted(data string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Contains(l.aborted, data)
}

func TestARestoredJobAbortsOnlyItsAbandonedOutput(t *testing.T) {
	for name, wantsAbort := range map[string]bool{"original": true, "clone": false} {
		t.Run(name, func(t *testing.T) {
			var p model.Pipeline
			var l transactionalLedger
			transforms.Write(transforms.Map(numbers(&p, rowFeed(0, 4, 0, true)), model.KV[string, int].String), &l)

			// The checkpoint has uncommitted output, and the job prepares more before it is killed.
			l.refusals = 1
			saved, err := story{steady: true, job: "original"}.byLuck(t, &p, restoreSeed, func() bool {
				l.mu.Lock()
				defer l.mu.Unlock()
				return len(l.refused) > 0
			})
			if err != nil {
				t.Fatal(err)
			}
			const abandoned = "0\nabandoned"
			l.open = append(l.open, sink.Committable{Shard: l.shard, Data: []byte(abandoned)})

			_, err = story{steady: true, restored: true, savepoint: saved, job: name}.byLuck(t, &p, restoreSeed, func() bool {
				return len(l.lines()) >= 4 && (l.hasAborted(abandoned) || !wantsAbort)
			})
			if err != nil || len(l.lines()) != 4 || l.hasAborted(abandoned) != wantsAbort {
				t.Errorf("committed %q and aborted %q; the error is %v", l.lines(), l.aborted, err)
			}
		})
	}
}

func TestTheOwnerRecordKeepsItsEncoding(t *testing.T) {
	const stored = `{"writer":"a","owner":"b"}`
	if got := string(ownerRecord{"a", "b"}.encode()); got != stored {
		t.Errorf("got %s, want %s", got, stored)
	}
}
