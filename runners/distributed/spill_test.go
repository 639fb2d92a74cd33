package distributed

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/internal/runner/localdb"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
)

// tinyBudget makes nearly every key spill.
const tinyBudget = 1 << 10

func TestSpillingChangesNoResults(t *testing.T) {
	for seed, s := range stories[:thorough.Size(3, len(stories))] {
		s.stateMemory = tinyBudget
		t.Run(s.name, func(t *testing.T) { s.check(t, uint64(seed)) })
	}
}

func TestFailingRowsSurviveWithABudget(t *testing.T) {
	for seed := range uint64(4) {
		_, err := story{stateMemory: tinyBudget, unsaved: seed == 0}.byLuck(t, divideByRows(&ledger{}, "key 7", false), seed, nil)
		wantError(t, err, "key 7: division by zero; the input has ended")
	}
}

func TestEditsAreCheckedAgainstSpilledTables(t *testing.T) {
	d := newDeployedJob(t)
	d.want(story{version: "1"}, revenue(1), 0, 0)
	d.want(story{version: "2", stateMemory: tinyBudget}, revenue(1), 0, 0)
	wantError(t, d.deploy(story{version: "3", stateMemory: tinyBudget}, revenue(100)), "now give other rows")
	d.want(story{version: "4"}, revenue(1), 0, 0)
	d.wantRow("all: 8")
}

// A rewriter replaces 4 kB of state for each element, and emits whether it has found the state of the previous round.
type rewriter struct{ value state.Value[string] }

func (r rewriter) Cells() []state.Cell { return []state.Cell{r.value} }

func (r rewriter) Process(_ context.Context, e *transforms.Keyed[string, int], out transforms.Output[string]) error {
	valueOf := func(round int) string { return fmt.Sprintf("%s %4000d", e.Key, round) }
	out.Emit(fmt.Sprint(e.Value == 0 || r.value.Get(e) == valueOf(e.Value-1)))
	r.value.Set(e, valueOf(e.Value))
	return nil
}

// The logs are large enough to be compacted.
func TestSavepointsOpenWithAndWithoutABudget(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it simulates many bundles")
	const keys = 60
	var p model.Pipeline
	var l ledger
	input := &feed{endless: true, splits: make([][]event, 1)}
	transforms.Write(transforms.ParDoKeyed(numbers(&p, input), rewriter{state.NewValue[string]("value")}), &l)

	s := story{steady: true, alone: true}

	var readsDisk atomic.Bool
	s.onWorker = func(w *worker) {
		if w.spill == nil {
			return
		}
		mustOpen(t, w.spill).Pool.OnRead = func() { readsDisk.Store(true) }
	}
	for round, budget := range []int64{tinyBudget, tinyBudget, 0, 0, tinyBudget, tinyBudget} {
		for key := range keys {
			input.splits[0] = append(input.splits[0], event{model.Timestamp(round) * 60 * second, model.KVOf(fmt.Sprint(key), round)})
		}
		s.stateMemory = budget
		saved, err := s.byLuck(t, &p, restoreSeed, untilLines(&l, keys*(round+1)))
		if err != nil || slices.Contains(l.lines(), "false") {
			t.Fatalf("round %d: got %q, %v", round, l.lines(), err)
		}
		if !readsDisk.Swap(false) && budget > 0 && round > 0 {
			t.Errorf("round %d: the state was restored to memory", round)
		}
		s.savepoint = saved
	}
}

func TestABudgetNeedsAUsableDirectory(t *testing.T) {
	p := divideByRows(&ledger{}, "", false)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r := Runner{StateMemory: tinyBudget}
	wantError(t, r.Work(ctx, p), "set one (-local-dir")

	r.LocalDir = filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(r.LocalDir, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	wantError(t, r.Work(ctx, p), "a writable directory")

	r.LocalDir = t.TempDir()
	if err := r.Work(ctx, p); err != nil {
		t.Fatal(err)
	}
	if left, _ := filepath.Glob(r.LocalDir + "/*/*/*/*"); len(left) > 0 {
		t.Errorf("the worker has left %q", left)
	}
}

func mustOpen(t *testing.T, s *spillStore) *localdb.Scratch {
	t.Helper()
	scratch, err := openScratch(s)
	if err != nil {
		t.Fatal(err)
	}
	return scratch
}

func TestAFailedDatabaseIsReportedAndReplaced(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("open files cannot be removed")
	}
	r := Runner{StateMemory: tinyBudget, LocalDir: t.TempDir()}
	store := r.newSpillStore()
	defer store.close()
	table := mustOpen(t, store).NewTable()
	if err := os.RemoveAll(store.dir); err != nil {
		t.Fatal(err)
	}

	// The entry has three times, and sets the key k. Writes succeed until a flush fails.
	entry := fnapi.AppendBytes(nil, fnapi.AppendBytes([]byte("\x00\x00\x00\x02\x01k"), make([]byte, 100_000)))
	var err error
	for err == nil {
		err = table.Apply(entry)
	}
	wantError(t, store.addCause(err), "a writable directory")
	table.Drop()
	if err := mustOpen(t, store).NewTable().Apply(entry); err != nil {
		t.Error(err)
	}
}
