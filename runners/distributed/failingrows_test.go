package distributed

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/util/usercode"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// divideByRows returns a pipeline that divides 100 by each row of a table, as SQL would. Each of 20 keys first has a divisor of
// 0, and then one of 4, except for the uncorrected key.
func divideByRows(results *ledger, uncorrected string, endless bool) *model.Pipeline {
	var changes []event
	for i := range 40 {
		row := model.KVOf(fmt.Sprint("key ", i%20), i/20*4)
		if row.Key != uncorrected || row.Value == 0 {
			changes = append(changes, event{model.Timestamp(i) * second, row})
		}
	}

	p := new(model.Pipeline)
	rows := transforms.Table(numbers(p, &feed{splits: [][]event{changes}, endless: endless}))
	quotients := transforms.FilterMap(rows, func(row *model.KV[string, int], out *string) bool {
		if row.Value == 0 {
			panic(usercode.Failure{Err: fmt.Errorf("%s: division by zero", row.Key)})
		}
		*out = fmt.Sprint(row.Key, ": ", 100/row.Value)
		return true
	})
	plan.Annotate(quotients.Collection().Producer, plan.WithholdsFailures{})
	transforms.Write(quotients, results, model.WithRetractions())
	return p
}

// The seeds vary the failures of bundles and workers, after which the tasks read their failing rows from the log.
func TestFailingRowsThatAreRetractedDoNotFailTheJob(t *testing.T) {
	for seed := range uint64(8) {
		var results ledger
		s := story{unsaved: seed == 0}
		if _, err := s.byLuck(t, divideByRows(&results, "", false), seed, nil); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		if lines := results.lines(); len(lines) != 20 || !slices.Contains(lines, "key 7: 25") {
			t.Errorf("seed %d: the results are %q", seed, lines)
		}
	}
}

func TestAFailingRowAtTheEndOfTheInputFailsTheJob(t *testing.T) {
	for seed := range uint64(8) {
		var results ledger
		s := story{unsaved: seed == 0}
		_, err := s.byLuck(t, divideByRows(&results, "key 7", false), seed, nil)
		if err == nil || !strings.Contains(err.Error(), "key 7: division by zero; the input has ended") {
			t.Errorf("seed %d: the job ended with %v", seed, err)
		}
		if lines := results.lines(); len(lines) > 0 {
			t.Errorf("seed %d: the job committed %q", seed, lines)
		}
	}
}

func TestAnUnboundedJobCommitsNothingWithoutAFailingRow(t *testing.T) {
	for seed := range uint64(3) {
		var results ledger
		s := story{calm: true, alone: true}
		_, err := s.byLuck(t, divideByRows(&results, "key 7", true), seed, func() bool { return false })
		if err == nil || !strings.Contains(err.Error(), "division by zero; this runner cannot wait for its correction") {
			t.Errorf("seed %d: the job ended with %v", seed, err)
		}
		if lines := results.lines(); len(lines) > 0 {
			t.Errorf("seed %d: the job committed %q", seed, lines)
		}
	}
}
