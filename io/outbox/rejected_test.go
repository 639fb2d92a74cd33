package outbox_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/testutil/rowstore"
	"github.com/millrace/millrace/io/internal/logtest"
	"github.com/millrace/millrace/io/outbox"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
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

func secondLetter(word string) string { return word[1:2] }

func TestAKeyFunctionPanicsBeforeTheCheckpoint(t *testing.T) {
	run := func(dir string, key func(string) string) (delivered []string, err error) {
		var p model.Pipeline
		transforms.Write(transforms.Create(&p, "x"), outbox.SinkByKey("words", key, 1, func(_ context.Context, _, word string) error {
			delivered = append(delivered, word)
			return nil
		}))
		_, err = direct.Runner{Checkpoints: direct.Checkpoints{Dir: dir}}.Run(t.Context(), &p)
		return delivered, err
	}

	dir := t.TempDir()
	if _, err := run(dir, secondLetter); err == nil || !strings.Contains(err.Error(), "out of range") || strings.Contains(err.Error(), "in a checkpoint") {
		t.Fatalf("got the error %v, want a panic in Write", err)
	}
	if delivered, err := run(dir, strings.ToUpper); err != nil || len(delivered) != 1 {
		t.Errorf("the corrected job has delivered %q: %v", delivered, err)
	}
}

func TestAStoredElementWhoseKeyFunctionPanicsIsQuarantinedOnRequest(t *testing.T) {
	var delivered []string
	deliver := func(_ context.Context, _, word string) error {
		delivered = append(delivered, word)
		return nil
	}
	prepared := prepareWords(t, outbox.Sink("words", deliver), "ab x cd")
	store := new(rowstore.Store)
	commit := func(scope rejection.Scope) error {
		return outbox.SinkByKey("words", secondLetter, 1, deliver).Commit(store.Context(t, scope), prepared)
	}

	err := commit(rejection.NoRows)
	if err == nil || !strings.Contains(err.Error(), "the row with the ID words-") || !strings.Contains(err.Error(), "-quarantine-after 1") {
		t.Fatalf("got the error %v, want the row and the remedy", err)
	}
	if err := errors.Join(commit(rejection.InvalidRows), commit(rejection.NoRows)); err != nil {
		t.Fatal(err)
	}
	store.Want(t, `"x"`)
	if want := []string{"ab", "cd", "ab", "cd"}; !slices.Equal(delivered, want) {
		t.Errorf("two commits have delivered %q, want %q", delivered, want)
	}
}
