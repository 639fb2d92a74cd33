package checkpointer

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct/internal/scheduler"
	"github.com/millrace/millrace/runners/direct/internal/splits"
)

// The first task has finished its split, and the last task has not yet picked up its most recently assigned split.
func TestCheckpointRecordsSplitAssignment(t *testing.T) {
	reads := func(list ...source.Split) *scheduler.TaskSnapshot {
		return &scheduler.TaskSnapshot{Snapshot: &engine.Snapshot{Splits: list}}
	}
	a, b, c, d := source.Split{ID: "a"}, source.Split{ID: "b"}, source.Split{ID: "c"}, source.Split{ID: "d"}
	got := checkpointedSource("Read", scheduler.StageSnapshot{
		Tasks:  []*scheduler.TaskSnapshot{reads(), reads(a), reads(b, c)},
		Unread: splits.UnreadSplits{Assigned: [][]source.Split{nil, nil, {d}}, Known: []string{"a", "b", "c", "d", "gone"}},
	})
	want := checkpoint.Source{Name: "Read", Splits: []source.Split{a, b, c, d}, Tasks: []int{1, 2, 2, 2}, Of: 3, Ended: []string{"gone"}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(- want, + got):\n%s", diff)
	}
}
