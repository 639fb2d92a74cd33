package streamsql_test

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// An inner join of inputs without retractions stores its rows, but not its results.
const appendOnlyJoin = "INSERT INTO out SELECT a.id || '-' || b.id FROM a JOIN b ON a.shop = b.shop AND a.cents <= b.cents"

// joinedRows is the result of appendOnlyJoin on the input of newJoiningJob. Shop y has rows on one side, and the rows of
// shop z do not match.
const joinedRows = "1-1; 2-1"

func newJoiningJob(t *testing.T) *scriptJob {
	j := newScriptJob(t)
	j.add("a", Order{1, "x", 1, at(1)}, Order{2, "x", 2, at(2)}, Order{3, "y", 1, at(3)}, Order{4, "z", 9, at(4)})
	j.add("b", Order{1, "x", 5, at(1)}, Order{2, "z", 5, at(2)})
	return j
}

// continueJoin adds rows to each key and side of a job that has emitted joinedRows.
func (j *scriptJob) continueJoin(sql string) {
	j.Helper()
	j.add("a", Order{5, "x", 1, at(5)})
	j.add("b", Order{3, "x", 1, at(3)}, Order{4, "y", 1, at(4)}, Order{5, "z", 9, at(5)})
	j.want("1-1; 1-3; 2-1; 3-4; 4-5; 5-1; 5-3", sql)
}

func TestAnAppendOnlyJoinContinuesAfterARestart(t *testing.T) {
	j := newJoiningJob(t)
	j.want(joinedRows, appendOnlyJoin)
	j.want(joinedRows, appendOnlyJoin)
	j.continueJoin(appendOnlyJoin)
}

// testdata/joins has checkpoints of appendOnlyJoin: "results" has the results of each key, as earlier releases stored
// them, and "rows" has one empty pane instead. Every later version must continue from both, so never write them again.
func storedJoin(t *testing.T, form string) *scriptJob {
	j := newJoiningJob(t)
	j.rows = map[Line]int{"1-1": 1, "2-1": 1}
	if err := os.CopyFS(j.checkpoints.Dir, os.DirFS("testdata/joins/"+form)); err != nil {
		t.Fatal(err)
	}
	return j
}

func TestStoredAppendOnlyJoinsOpen(t *testing.T) {
	for _, form := range []string{"results", "rows"} {
		t.Run(form, func(t *testing.T) {
			j := storedJoin(t, form)
			j.continueJoin(appendOnlyJoin)
			j.add("a", Order{6, "y", 1, at(6)})
			j.want("1-1; 1-3; 2-1; 3-4; 4-5; 5-1; 5-3; 6-4", appendOnlyJoin)
		})
	}
}

// jobsToEdit returns the functions that create a job which has emitted joinedRows, by the form of its state.
func jobsToEdit() map[string]func(*testing.T) *scriptJob {
	return map[string]func(*testing.T) *scriptJob{
		"results": func(t *testing.T) *scriptJob { return storedJoin(t, "results") },
		"rows":    func(t *testing.T) *scriptJob { return storedJoin(t, "rows") },
		"pages": func(t *testing.T) *scriptJob {
			j := newJoiningJob(t)
			j.want(joinedRows, appendOnlyJoin)
			return j
		},
		"large key": func(t *testing.T) *scriptJob {
			j := newJoiningJob(t)
			for range 3 {
				j.add("a", slices.Repeat([]Order{{100, "x", 100, at(4)}}, 5000)...)
				j.want(joinedRows, appendOnlyJoin)
			}
			return j
		},
	}
}

func TestAnEditThatGivesAnAppendOnlyJoinRetractions(t *testing.T) {
	const cheapest = "JOIN (SELECT * FROM b QUALIFY row_number() OVER (PARTITION BY id ORDER BY cents) = 1) b ON"
	edited := strings.Replace(appendOnlyJoin, "JOIN b ON", cheapest, 1)
	for form, create := range jobsToEdit() {
		t.Run(form, func(t *testing.T) {
			j := create(t)
			j.refuses(edited, "its input was not a table before", "undo the edit", `-allow-partial "out"`)
			j.want(joinedRows, appendOnlyJoin)

			// The earlier results are neither lost nor repeated, and the later ones are retracted.
			j.checkpoints.AllowPartial = "out"
			j.add("b", Order{3, "x", 2, at(3)}, Order{4, "y", 1, at(4)})
			j.want("1-1; 1-3; 2-1; 2-3; 3-4", edited)
			j.add("b", Order{3, "x", 1, at(5)}, Order{4, "y", 0, at(5)})
			j.want("1-1; 1-3; 2-1", edited)
			j.add("a", Order{5, "x", 1, at(5)})
			j.want("1-1; 1-3; 2-1; 5-1; 5-3", edited)
		})
	}
}
