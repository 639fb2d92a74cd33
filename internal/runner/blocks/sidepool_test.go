package blocks

import (
	"crypto/sha256"
	"fmt"
	"runtime"
	"testing"

	"github.com/millrace/millrace/internal/state/backend"
)

func TestThePoolKeepsOnlyRowsInUse(t *testing.T) {
	pool := newSidePool()
	intern := func(row int) *backend.Pooled {
		return pool.Intern(sha256.Sum256(fmt.Append(nil, row)), &backend.Pooled{Value: row})
	}
	inUse := intern(-1)
	for row := range 10 * minPoolSizeToPrune {
		intern(row)
		if row%256 == 0 {
			runtime.GC()
		}
	}
	if intern(-1) != inUse {
		t.Error("a row that is in use has left the pool")
	}
	if n := len(pool.values); n > 2*minPoolSizeToPrune {
		t.Errorf("the pool has %d rows", n)
	}
}
