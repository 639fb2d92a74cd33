package columnar

import (
	"testing"

	"github.com/millrace/millrace/internal/sql/spill"
	"github.com/millrace/millrace/internal/util/flat"
)

func TestASemiJoinStoresEachKeyOnce(t *testing.T) {
	j := NewJoin(spill.NewMemory(0), JoinSpec{Probe: JoinSide{Alone: MatchedRows}})
	hash := flat.Hash("key")
	w := j.build.NewWriter()
	for range 1000 {
		w.Add(hash, "key", "")
	}
	table := j.newTable(j.build.Take(spill.PartitionOf(hash)))
	key := table.entries.Find("key", hash)
	if key == 0 || table.next(key) != 0 {
		t.Error("the table lacks the key, or has rows for it")
	}
}
