package scheduler

import (
	"testing"

	"github.com/millrace/millrace/model"
)

func TestStateReleasedByAPeerAfterABarrierStaysInThatCheckpoint(t *testing.T) {
	b := newSideInputPeerProgress(2)
	saver, other := &taskPeers{stageProgress: b}, &taskPeers{stageProgress: b, taskIndex: 1}
	want := func(when string, interval int, end model.Timestamp) {
		t.Helper()
		if got := saver.Passed(7, interval, 100); got != end {
			t.Errorf("%s: %v, want %v", when, got, end)
		}
	}
	want("it has said nothing", 1, model.MinTimestamp)
	other.Passed(7, 1, 10)
	other.Passed(8, 1, 50)
	want("in the same interval", 1, 10)
	other.Passed(7, 2, 20)
	other.Passed(7, 2, 30)
	want("it has crossed first", 1, 10)
	want("both have crossed", 2, 30)
	want("the saver has crossed first", 3, 30)
}

func TestOneCheckpointServesAllOverdueTasks(t *testing.T) {
	s, first, second := &Scheduler{checkpointNeeded: make(chan struct{}, 1)}, new(taskState), new(taskState)
	asks := func(by *taskState, overdue bool) bool {
		s.updateMemoryUsage(by, &stepResult{needsCheckpoint: overdue, stats: new(stepStats)})
		return len(s.CheckpointNeeded()) > 0
	}
	if !asks(first, true) {
		t.Fatal("no checkpoint is asked for")
	}
	<-s.CheckpointNeeded()
	asks(second, true) // before the checkpoint has begun
	s.pendingCheckpoint = new(PendingCheckpoint)
	if asks(first, false) || asks(second, true) {
		t.Error("one more checkpoint is asked for")
	}
}
