package command_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/command"
)

// The sample is a checkpoint of an SQL query over two orders of the shop a.
func TestStateShowsSQLRowsWithTheirColumns(t *testing.T) {
	const dir = "../../../streamsql/testdata/state/checkpoints/000000000001"
	var summary, record strings.Builder
	command.Run([]string{"state", "-state-dir", dir}, &summary, t.Output())
	_, rest, _ := strings.Cut(summary.String(), "q/interval join ")
	code := command.Run([]string{"state", "-state-dir", dir, "q/interval join " + rest[:min(len(rest), 10)], "a"}, &record, t.Output())
	for _, want := range []string{`"key": "('a')"`, `"shop::text"`, `"id::bigint"`, `"(2)"`} {
		if code != 0 || !strings.Contains(record.String(), want) {
			t.Errorf("exit code %d; the output lacks %s:\n%s%s", code, want, &summary, &record)
		}
	}
}
