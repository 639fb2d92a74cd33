package lifecycle_test

import (
	"context"
	"testing"

	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

type numberRow struct{ N int }

// Checkpoints store the kinds of unnamed transforms, and the names that are derived from them.
func TestTransformsWithDeadLettersKeepTheirStoredNames(t *testing.T) {
	calls := transforms.Calls{AtOnce: 8}
	same := func(_ context.Context, r numberRow) (numberRow, error) { return r, nil }
	all := func(_ context.Context, rs []numberRow) ([]numberRow, error) { return rs, nil }

	var p model.Pipeline
	var bad csvio.BadRows
	var a, b, c transforms.DeadLetters[numberRow]
	rows := csvio.Read(&p, "in.csv", csvio.Options[numberRow]{}, bad.To())
	rows = transforms.TryMap(rows, same, a.AfterAttempts(2))
	rows = transforms.Async(rows, calls, same, b.To())
	transforms.AsyncBatches(rows, calls, 2, all, c.To())
	for i, name := range []string{"Read", "Do2", "TryMapWithDeadLetters", "AsyncWithDeadLetters", "AsyncBatchesWithDeadLetters"} {
		if n := p.Nodes()[i]; n.Name != name || n.Kind != name {
			t.Errorf("got the %s %s; want %s for both", n.Kind, n.Name, name)
		}
	}
}
