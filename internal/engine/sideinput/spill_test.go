package sideinput

import (
	"errors"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/operatortest"
	"github.com/millrace/millrace/model"
)

func TestSideInputKeysAreEvictedOnceSaved(t *testing.T) {
	const memory = 20_000
	s := newSideStage(t)
	s.mustStart(memory, memory)
	d, checkpoints := s.tasks[1].op.Store(), 0
	for k := range 1000 {
		if s.take(k, k, false); d.NeedsCheckpointToEvict() {
			s.checkpoint()
			checkpoints++
		}
		if n := s.paging[1].Resident; n > memory*5/4 {
			t.Fatalf("%d keys take %d bytes", k, n)
		}
	}
	if checkpoints < 10 || checkpoints > 40 {
		t.Errorf("the task requested %d checkpoints", checkpoints)
	}
	s.checkpoint()
	s.mustStart(memory)
	byKey, _, _ := viewsOf(s.tasks[0])
	if n := s.paging[0].Loaded; n > 0 || byKey.Len() != 1000 || len(byKey.keyed.entries) > 0 {
		t.Errorf("after a restart, the task has read %d of %d keys", n, byKey.Len())
	}
	for range 3 {
		byKey.Get(7)
		byKey.Get(7)
		s.tasks[0].EvictExcess()
	}
	if n := s.paging[0].Loaded; n != 1 {
		t.Errorf("a key was read %d times", n)
	}
}

// addValue adds a row to the multimap view only.
func addValue(task *Operator, key, value int) {
	task.replicas[1].applyElement(&model.Meta{Window: model.GlobalWindow}, &intPair{Key: key, Value: value})
	task.EvictExcess()
}

func TestRoundRobinKeysRequestFewCheckpoints(t *testing.T) {
	s, checkpoints := sideStageWithKeys(t, 0, 20_000), 0
	for n := range 40 * 200 {
		if addValue(s.tasks[0], n%40, n); s.tasks[0].op.Store().NeedsCheckpointToEvict() {
			s.checkpoint()
			checkpoints++
		}
	}
	if checkpoints == 0 || checkpoints > 100 {
		t.Errorf("the task requested %d checkpoints", checkpoints)
	}
}

func TestKeysWithVeryManyValuesAreNotReadForEachLookup(t *testing.T) {
	const large, values, memory = 3, 5000, 20_000
	s := sideStageWithKeys(t, 0, memory)
	look := func(when string, reads int64) {
		t.Helper()
		_, multi, _ := viewsOf(s.tasks[0])
		for n := range 4 * large {
			if got := len(multi.Get(n % large)); got != values {
				t.Fatalf("%s: %d values", when, got)
			}
			if n%(2*large) == 2*large-1 {
				s.tasks[0].EvictExcess()
			}
		}
		if n := s.paging[0].Loaded; n != reads {
			t.Errorf("%s: %d keys were read, want %d", when, n, reads)
		}
	}
	for n := range large * values {
		addValue(s.tasks[0], n%large, n)
	}
	s.checkpoint()
	look("once they are saved", 0)
	s.mustStart(memory)
	look("after a restart", 0)
	for k := range 10 {
		addValue(s.tasks[0], large+k, 0)
	}
	s.checkpoint()
	s.mustStart(memory)
	look("after a restart, among small keys", large)
}

func TestTaskReleasesExpiredSideInputWindows(t *testing.T) {
	s := sideStageWithKeys(t, 100, operatortest.AmpleMemoryBudget, operatortest.AmpleMemoryBudget)
	before := s.paging[1].Resident
	s.tasks[1].Advance(0, model.MaxTimestamp)
	if after := s.paging[1].Resident; before == 0 || after != 0 {
		t.Errorf("memory use was %d bytes, and is now %d", before, after)
	}
}

func TestUnreadableSideInputKeyFailsTheTask(t *testing.T) {
	lookUp := func(task *Operator) { byKey, _, _ := viewsOf(task); byKey.Get(1) }
	for name, read := range map[string]func(*Operator){
		"lookup":       func(task *Operator) { lookUp(task); task.EvictExcess() },
		"all":          func(task *Operator) { formatSideInputViews(task, false); task.EvictExcess() },
		"change":       func(task *Operator) { takePair(task, 1, 1, false) },
		"and an error": func(task *Operator) { lookUp(task); task.op.Fail(&model.Meta{}, 1, errors.New("no such key")) },
		"and a panic": func(task *Operator) {
			engine.StandaloneTaskOf(task.op).Step(func() {
				task.op.Enter(&model.Meta{}, new(int))
				lookUp(task)
				panic("no such key")
			})
		},
	} {
		s := sideStageWithKeys(t, 5, 0)
		s.disk.Fails = errors.New("the disk is gone")
		read(s.tasks[0])
		op := s.tasks[0].op
		if task := engine.StandaloneTaskOf(op); !errors.Is(op.Err(), s.disk.Fails) || task.FailedElement() != nil {
			t.Errorf("%s: %v, because of %v", name, op.Err(), task.FailedElement())
		}
	}
}

// Suppose that a filter passes the old row of an update, and the side input lookup for the new row fails. The update
// must not complete, or a keyed sink would delete the row.
func TestAnUpdateDoesNotEndAfterAKeyCouldNotBeRead(t *testing.T) {
	s := sideStageWithKeys(t, 5, 0)
	s.disk.Fails = errors.New("the disk is gone")
	op := s.tasks[0].op
	op.OnUpdateEnd(func() { t.Error("the update completed despite the failed lookup") })
	op.BeginUpdate(0)
	byKey, _, _ := viewsOf(s.tasks[0])
	byKey.Get(1)
	op.EndUpdate()
}

// The task's goroutine reads the task's error without a lock, and may emit while other goroutines look up keys.
func TestALookupInAnotherGoroutineLeavesTheErrorToTheTask(t *testing.T) {
	s := sideStageWithKeys(t, 5, 0)
	s.disk.Fails = errors.New("the disk is gone")
	op := s.tasks[0].op
	byKey, _, _ := viewsOf(s.tasks[0])
	var lookups sync.WaitGroup
	for key := range 3 {
		lookups.Go(func() { byKey.Get(key) })
	}
	during := op.Failed()
	if lookups.Wait(); during || op.Failed() {
		t.Error("another goroutine has written the task's error")
	}
	if !op.SideInputLookupFailed() || !errors.Is(op.Err(), s.disk.Fails) {
		t.Errorf("the task did not fail with the lookup error: %v", op.Err())
	}
}

func TestTaskSeesConcurrentLookupErrorWhileEmitting(t *testing.T) {
	s := sideStageWithKeys(t, 5, 0)
	s.disk.Fails = errors.New("the disk is gone")
	byKey, _, _ := viewsOf(s.tasks[0])
	var lookup sync.WaitGroup
	lookup.Go(func() { byKey.Get(1) })
	s.tasks[0].op.SideInputLookupFailed() // races with the lookup, so that the race detector checks this call
	if lookup.Wait(); !s.tasks[0].op.SideInputLookupFailed() {
		t.Error("the task did not fail")
	}
}

func TestSpillingTaskUsesTheSavedCopyIfARowWasLateForOneTask(t *testing.T) {
	for only := range 2 {
		s := sideStageWithKeys(t, 5, operatortest.AmpleMemoryBudget, 0)
		takePair(s.tasks[only], 9, 9, false)
		s.checkpoint()
		saved, _, _ := viewsOf(s.tasks[0])
		byKey, _, _ := viewsOf(s.tasks[1])
		n := 0
		for range byKey.All() {
			n++
		}
		if n != saved.Len() || byKey.Len() != n {
			t.Errorf("a row for task %d: the other task has %d keys and reports %d; want %d", only, n, byKey.Len(), saved.Len())
		}
	}
}

func TestMissingKeyLookupDoesNotAllocateInMemory(t *testing.T) {
	byKey, multi, _ := viewsOf(sideStageWithKeys(t, 5, operatortest.AmpleMemoryBudget).tasks[0])
	if n := testing.AllocsPerRun(10, func() { byKey.Get(1000); multi.Get(1000) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
