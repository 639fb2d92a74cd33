package outbox_test

import (
	"context"
	"errors"
	"testing"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/io/internal/logtest"
	"github.com/millrace/millrace/io/outbox"
	"github.com/millrace/millrace/transforms"
)

func TestSplittingARejectedBatchIsLogged(t *testing.T) {
	log := logtest.Capture(t)
	s := outbox.BatchSink("words", wordBatches{}, func(_ context.Context, _ string, batch []string) error {
		if len(batch) > 1 {
			return transforms.Permanent(errors.New("too large"))
		}
		return nil
	})
	ctx := rejection.WithQuarantine(t.Context(), rejection.Quarantine{Scope: rejection.AllRows})
	if err := s.Commit(ctx, prepareWords(t, s, "a b")); err != nil {
		t.Fatal(err)
	}
	log.Want("can be duplicated")
}
