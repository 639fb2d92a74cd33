package streamsql_test

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"github.com/millrace/millrace/runners/direct"
)

// The status page finds a statement's counts and stages by these names.
func TestTheReportNamesTheOutputOfEachStatement(t *testing.T) {
	j := newScriptJob(t)
	j.bounded = true
	p := j.pipeline(`
		CREATE MATERIALIZED VIEW totals AS SELECT shop, sum(cents) FROM t GROUP BY shop;
		INSERT INTO out SELECT shop FROM totals;
		INSERT INTO other SELECT shop FROM t;`)
	report, err := direct.Runner{Parallelism: 1, Logger: slog.New(slog.DiscardHandler)}.Run(t.Context(), p)
	if err != nil {
		t.Fatal(err)
	}

	var got []string
	for _, s := range report.SQL.Statements {
		got = append(got, fmt.Sprint(s.Target, ": ", s.Output))
	}
	if want := []string{"totals: totals/publish", "out: out/write", "other: other/write"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
