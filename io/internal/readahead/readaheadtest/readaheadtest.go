// Package readaheadtest checks that a source with an inbox receives a limited number of bytes ahead of that inbox.
package readaheadtest

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/state/msglog"
	"github.com/millrace/millrace/internal/state/msglog/locallog"
	"github.com/millrace/millrace/io/internal/readahead"
	"github.com/millrace/millrace/model/source"
)

const messageBytes, messageCount = 1 << 20, 64

// Bodies returns the messages that the source of [Check] must deliver.
func Bodies() []string {
	return slices.Repeat([]string{strings.Repeat("x", messageBytes)}, messageCount)
}

// A slowLog reports the size of each batch, and discards it. Its delay lets the source fill its queue.
type slowLog struct {
	msglog.Log
	batchBytes chan int
}

func (l slowLog) Append(_ context.Context, entries []msglog.Entry) error {
	time.Sleep(200 * time.Millisecond)
	bytes := 0
	for _, e := range entries {
		bytes += len(e.Data)
	}
	l.batchBytes <- bytes
	return nil
}

// Check fails unless src stores all [Bodies] in batches that fit a [readahead.Budget].
func Check[M any](t *testing.T, src source.Source[M]) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	local, err := locallog.Open(locallog.Options{FS: vfs.NewMem(), MaxBytes: 1 << 20, Logger: slog.New(slog.DiscardHandler)})
	must(err)
	defer local.Close()
	log := slowLog{Log: local, batchBytes: make(chan int, messageCount)}
	in, _ := source.As[msglog.Source](src)
	detach, err := in.Attach(t.Context(), log, true)
	must(err)
	defer detach()

	splits, err := src.Splits(t.Context(), 1)
	must(err)
	r, err := src.Open(t.Context(), splits[0])
	must(err)
	defer r.Close()

	for total := 0; total < messageCount*messageBytes; {
		select {
		case bytes := <-log.batchBytes:
			if bytes > readahead.MaxBytes+messageBytes {
				t.Errorf("a batch has %d MiB", bytes>>20)
			}
			total += bytes
		case <-time.After(5 * time.Minute):
			t.Fatalf("only %d of %d messages were stored", total/messageBytes, messageCount)
		}
	}
}
