package engine

import (
	"errors"
	"testing"
)

func TestKeysOfASideInputLeaveMemoryOnceTheyAreSaved(t *testing.T) {
	const memory = 20_000
	s := newSideStage(t)
	s.mustStart(memory, memory)
	d, checkpoints := s.tasks[1].op.store(), 0
	for k := range 1000 {
		if s.take(k, k, false); d.Overdue() {
			s.checkpoint()
			checkpoints++
		}
		if n := s.paging[1].Resident; n > memory*5/4 {
			t.Fatalf("%d keys take %d bytes", k, n)
		}
	}
	if checkpoints < 10 || checkpoints > 40 {
		t.Errorf("it has asked for %d checkpoints", checkpoints)
	}
	s.checkpoint()
	s.mustStart(memory)
	byKey, _, _ := viewsOf(s.tasks[0])
	if n := s.paging[0].Loaded; n > 0 || byKey.Len() != 1000 || len(byKey.keyed.entries) > 0 {
		t.Errorf("after a restart it has read %d of %d keys", n, byKey.Len())
	}
	for range 3 {
		byKey.Get(7)
		byKey.Get(7)
		s.tasks[0].relieve()
	}
	if n := s.paging[0].Loaded; n != 1 {
		t.Errorf("a key was read %d times", n)
	}
}

func TestAKeyOfASideInputThatCannotBeReadFailsTheTaskAtOnce(t *testing.T) {
	for name, read := range map[string]func(*sided){
		"lookup": func(task *sided) { byKey, _, _ := viewsOf(task); byKey.Get(1) },
		"all":    func(task *sided) { shown(task, false) },
		"change": func(task *sided) { takePair(task, 1, 1, false) },
	} {
		s := filled(t, 5, 0)
		s.disk.Fails = errors.New("the disk is gone")
		read(s.tasks[0])
		if task := s.tasks[0].op.task; !errors.Is(task.err, s.disk.Fails) || task.Culprit() != nil {
			t.Errorf("%s: %v, because of %v", name, task.err, task.Culprit())
		}
	}
}

func TestATaskThatPagesFollowsTheSavedCopyIfARowWasTooLateForOnlyOne(t *testing.T) {
	for only := range 2 {
		s := filled(t, 5, plenty, 0)
		takePair(s.tasks[only], 9, 9, false)
		s.checkpoint()
		saved, _, _ := viewsOf(s.tasks[0])
		byKey, _, _ := viewsOf(s.tasks[1])
		n := 0
		for range byKey.All() {
			n++
		}
		if n != saved.Len() || byKey.Len() != n {
			t.Errorf("a row for task %d: the other has %d keys, and says %d; want %d", only, n, byKey.Len(), saved.Len())
		}
	}
}

func TestALookupOfAKeyThatIsNotThereAllocatesNothingWhileAllFits(t *testing.T) {
	byKey, multi, _ := viewsOf(filled(t, 5, plenty).tasks[0])
	if n := testing.AllocsPerRun(10, func() { byKey.Get(1000); multi.Get(1000) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
