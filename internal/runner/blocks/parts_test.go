package blocks

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/internal/engine"
)

func TestAPartNeverDividesAnAtomicUpdate(t *testing.T) {
	b := DecodedBlock{batch: &engine.Records[int]{
		Rows:    []int{0, 1, 2, 3, 4, 5, 6, 7},
		Updates: engine.Updates{Runs: []engine.UpdateRange{{From: 1, To: 4, At: 10}, {From: 4, To: 6, At: 20}}},
	}}
	var got string
	for from := 0; from < 8; {
		var part any
		part, from = b.copyRecords(from, from+2, nil)
		records := part.(*engine.Records[int])
		got += fmt.Sprint(records.Rows)
		for _, r := range records.Updates.Runs {
			got += fmt.Sprintf("%d-%d@%d", r.From, r.To, int64(r.At))
		}
	}
	if want := "[0 1 2 3]1-4@10[4 5]0-2@20[6 7]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
