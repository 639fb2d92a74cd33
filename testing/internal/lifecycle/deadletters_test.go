//lint:file-ignore SA1019 This file shows that deprecated names still work.

package lifecycle_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// Each deprecated alias is identical to its replacement type.
var (
	_ func(*model.Pipeline, model.PCollection[int], model.KV[int, int], model.Timestamp, model.WindowingStrategy) = func(*millrace.Pipeline, millrace.PCollection[int], millrace.KV[int, int], millrace.Timestamp, millrace.WindowingStrategy) {
	}
	_ func(runners.Job, runners.Report, runners.GroupingReport, runners.PlanDiff, runners.PlanChange, direct.Restart) = func(millrace.Job, millrace.Report, millrace.GroupingReport, millrace.PlanDiff, millrace.PlanChange, millrace.Restart) {
	}
	_ func(model.Element[int], model.Combiner[int, int, int], model.Inverter[int, int]) = func(transforms.Element[int], transforms.Combiner[int, int, int], transforms.Inverter[int, int]) {}
)

func TestDeprecatedValuesEqualTheirReplacements(t *testing.T) {
	at := time.Unix(1, 0)
	old := []any{millrace.Discarding, millrace.Accumulating, millrace.Retracting, millrace.NoTimestamp, millrace.TimestampOf(at), millrace.KVOf(1, 2), millrace.ErrStopped}
	now := []any{model.Discarding, model.Accumulating, model.Retracting, model.NoTimestamp, model.TimestampOf(at), model.KVOf(1, 2), runners.ErrStopped}
	if !slices.Equal(old, now) {
		t.Errorf("got %v, want %v", old, now)
	}
}

type numberRow struct{ N int }

// A job is stopped while an asynchronous call is pending. The next version replaces the deprecated dead-letter
// transforms with options. No transform is named explicitly, so the default names must not change.
func TestAProgramKeepsItsStateWhenItTakesTheOptionsForDeadLetters(t *testing.T) {
	folder := t.TempDir()
	in := filepath.Join(folder, "in.csv")
	if err := os.WriteFile(in, []byte("N\n1\nx\n2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	calls, o := transforms.Calls{AtOnce: 8}, checkpointingOptions(folder)
	same := func(_ context.Context, r numberRow) (numberRow, error) { return r, nil }
	all := func(_ context.Context, rs []numberRow) ([]numberRow, error) { return rs, nil }
	asked, stop := context.WithCancel(t.Context())
	defer stop()

	var old model.Pipeline
	rows, badRows := csvio.ReadWithDeadLetters(&old, in, csvio.Options[numberRow]{})
	rows, tried := transforms.TryMapWithDeadLetters(rows, 2, same)
	rows, called := transforms.AsyncWithDeadLetters(rows, calls, func(ctx context.Context, r numberRow) (numberRow, error) {
		stop()
		<-ctx.Done()
		return r, ctx.Err()
	})
	rows, batched := transforms.AsyncBatchesWithDeadLetters(rows, calls, 2, all)
	putOutcomes(folder, rows, badRows, tried, called, batched)
	o.Stop = asked.Done()
	if _, err := millrace.Run(t.Context(), &old, o); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}

	var now model.Pipeline
	var bad csvio.BadRows
	var a, b, c transforms.DeadLetters[numberRow]
	rows = csvio.Read(&now, in, csvio.Options[numberRow]{}, bad.To())
	rows = transforms.TryMap(rows, same, a.AfterAttempts(2))
	rows = transforms.Async(rows, calls, same, b.To())
	rows = transforms.AsyncBatches(rows, calls, 2, all, c.To())
	putOutcomes(folder, rows, bad.Collection(), a.Collection(), b.Collection(), c.Collection())
	names := []string{"Read", "Do2", "TryMapWithDeadLetters", "AsyncWithDeadLetters", "AsyncBatchesWithDeadLetters"}
	for i, name := range names {
		if was, is := old.Nodes()[i], now.Nodes()[i]; was.Name != name || is.Name != name || is.Kind != name {
			t.Errorf("%s is now the %s %s; want %s for all", was.Name, is.Kind, is.Name, name)
		}
	}
	if _, err := millrace.Run(t.Context(), &now, checkpointingOptions(folder)); err != nil {
		t.Fatal(err)
	}
	want := []string{"+ global #0 row 1", "+ global #0 row 2", "+ global #0 unread x"}
	if got := committed(t, folder); !slices.Equal(got, want) {
		t.Errorf("committed %q, want %q", got, want)
	}
}

func putOutcomes(folder string, rows model.PCollection[numberRow], bad model.PCollection[csvio.BadRow], letters ...model.PCollection[transforms.DeadLetter[numberRow]]) {
	put(folder, transforms.Flatten(
		transforms.Map(rows, func(r numberRow) string { return fmt.Sprint("row ", r.N) }),
		transforms.Map(bad, func(r csvio.BadRow) string { return "unread " + r.Raw }),
		transforms.Map(transforms.Flatten(letters...), func(d transforms.DeadLetter[numberRow]) string { return d.Cause }),
	))
}
