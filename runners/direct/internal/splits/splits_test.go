package splits

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/model/source"
)

// A job that resumes with the same parallelism assigns each task its previous splits. Some splits had already been read
// to their end.
func TestTasksAreReassignedTheirSplits(t *testing.T) {
	saved := CheckpointedSplits{Splits: []source.Split{{ID: "a"}, {ID: "b"}, {ID: "c"}, {ID: "d"}}, Tasks: []int{1, 2, 2, 2}, Of: 3}
	again := func(tasks int) (*Assigner, bool) {
		d := &Assigner{assignedByTask: make([][]source.Split, tasks)}
		return d, d.restoreAssignments(saved)
	}
	d, ok := again(3)
	if diff := cmp.Diff([][]source.Split{nil, {{ID: "a"}}, {{ID: "b"}, {ID: "c"}, {ID: "d"}}}, d.assignedByTask); !ok || diff != "" {
		t.Errorf("%t, (- before, + after):\n%s", ok, diff)
	}
	if d, ok := again(2); ok || fmt.Sprint(d.assignedByTask) != "[[] []]" {
		t.Errorf("two tasks were assigned %v", d.assignedByTask)
	}
}
