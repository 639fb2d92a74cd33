package command_test

import (
	"encoding/json"
	"regexp"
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

// The sample has one join key, with 20 rows on each side in many pages.
func TestStateShowsThePagesOfAJoinAsOneKey(t *testing.T) {
	const dir = "../../../streamsql/testdata/joins/pages/checkpoints/000000000001"
	state := func(args ...string) string {
		var out strings.Builder
		if code := command.Run(append([]string{"state", "-state-dir", dir}, args...), &out, t.Output()); code != 0 {
			t.Fatalf("%q: exit code %d", args, code)
		}
		return out.String()
	}
	summary := regexp.MustCompile(`(\S+/left join) .*join pages +1 `).FindStringSubmatch(state())
	if summary == nil {
		t.Fatalf("the summary lacks a join with one key:\n%s", state())
	}

	var records []struct {
		Key   string
		Value struct{ A, B []string }
	}
	text := state(summary[1], "x")
	err := json.Unmarshal([]byte(text), &records)
	if err != nil || len(records) != 1 || records[0].Key != "('x')" || len(records[0].Value.A) != 20 || len(records[0].Value.B) != 20 {
		t.Errorf("want one record with 20 rows on each side; got error %v and:\n%s", err, text)
	}
}
