package streamsql_test

import (
	"os"
	"strings"
	"testing"
)

// listedJoin has rows of 200 bytes, so that each side of a shop is a list of several pages. It never retracts, so the ledger of
// its sink is a log.
const listedJoin = `INSERT INTO out SELECT ltrim(l.name) || '-' || ltrim(r.name)
	FROM (SELECT shop, cents, lpad(id::text, 200) AS name FROM a) l
	JOIN (SELECT shop, cents, lpad(id::text, 200) AS name FROM b) r ON l.shop = r.shop AND l.cents <= r.cents AND l.cents >= r.cents`

// addListedPairs adds the rows whose results are those of pairsOf(end) that pairsOf(first) lacks.
func (j *scriptJob) addListedPairs(first, end int) {
	for id := first; id < end; id++ {
		j.add("a", Order{id, "x", id, at(1)})
		j.add("b", Order{100 + id, "x", id, at(1)})
	}
}

// continueListedJoin edits a job that has emitted 20 pairs. A correction needs each row that the sink has received.
func (j *scriptJob) continueListedJoin() {
	j.Helper()
	j.addListedPairs(20, 25)
	j.want(pairsOf(25, true), listedJoin)

	edited := strings.Replace(listedJoin, "'-'", "'+'", 1)
	j.want(strings.ReplaceAll(pairsOf(25, true), "-", "+"), edited)
	j.addListedPairs(25, 30)
	j.want(strings.ReplaceAll(pairsOf(30, true), "-", "+"), edited)
	j.want(pairsOf(30, true), listedJoin)
}

func TestAnEditCorrectsTheSinkOfAJoinOfStreams(t *testing.T) {
	j := newScriptJob(t)
	j.addListedPairs(0, 10)
	j.want(pairsOf(10, true), listedJoin)
	j.addListedPairs(10, 20)
	j.want(pairsOf(20, true), listedJoin)
	j.continueListedJoin()
}

// testdata/joins/lists is a checkpoint of that job. Every later version must continue from it, so never write it again.
func TestStoredListsAndLogsOpen(t *testing.T) {
	j := newScriptJob(t)
	j.addListedPairs(0, 20)
	for line := range strings.SplitSeq(pairsOf(20, true), "; ") {
		j.rows[line] = 1
	}
	if err := os.CopyFS(j.checkpoints.Dir, os.DirFS("testdata/joins/lists")); err != nil {
		t.Fatal(err)
	}
	j.continueListedJoin()
}
