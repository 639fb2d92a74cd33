package rebuild

import (
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/checkpoint"
)

func TestALedgerHasTheSameRowsBeforeAndAfterItsLogIsMerged(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	store, err := checkpoint.Open(vfs.NewMem(), "state", checkpoint.Options{KeyGroups: 1, Logger: slog.New(slog.DiscardHandler)})
	must(err)
	defer store.Close()

	const l = ledger(checkpoint.FirstLedgerID)
	want := map[string]int64{}
	check := func() {
		t.Helper()
		got := map[string]int64{}
		must(store.ReadLedger(uint32(l), func(row checkpoint.LedgerRow) error {
			got[string(row.Record)] += row.Copies
			return nil
		}))
		if !maps.Equal(got, want) {
			t.Fatalf("the ledger has %d distinct rows, which differ from the %d added ones", len(got), len(want))
		}
	}

	// Each round fills several entries, and repeats rows of earlier rounds.
	for round := range 6 {
		var rows engine.RowCounts
		for i := range 1000 {
			record := fmt.Sprint("\x00\x00\x00\x00", 500*round+i, strings.Repeat(".", 100))
			rows.Add([]byte(record), engine.RowCount{N: 1})
			want[record]++
		}
		additions, err := l.addToLog(store, []engine.RowCounts{rows})
		must(err)
		must(store.Apply(additions))
		check()

		if round%3 < 2 {
			continue
		}
		must(l.mergeLog(store, 2*logEntryBytes))
		check()
		log := l.openLog(store)
		if log.Next() {
			t.Error("the log is not empty after the merge")
		}
		must(log.Close())
	}
}
