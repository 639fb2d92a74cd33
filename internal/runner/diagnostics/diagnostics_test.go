package diagnostics

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/runners"
)

func TestLaggingJobReportsStateBeyondMemory(t *testing.T) {
	for paging, want := range map[runners.PagingReport]bool{
		{Budget: 100, Resident: 90}:                false,
		{Budget: 100, Resident: 90, Evicted: 1}:    true,
		{Budget: 100, Resident: 90, Compressed: 1}: true,
		{Budget: 100, Resident: 10, Evicted: 1}:    false, // the state fits in memory again
	} {
		var run analysisPass
		run.Observation = Observation{Report: runners.Report{
			Stages: []runners.StageReport{{Transforms: []string{"Join"}, Busiest: 1}}, Checkpoints: runners.CheckpointReport{Paging: paging},
		}}
		var f runners.Diagnostic
		if run.addBottleneck(&f, 0); strings.Contains(f.ToDo[0], "-state-memory") != want {
			t.Errorf("with %+v, the advice is %q", paging, f.ToDo)
		}
	}
}

func TestLaggingJobReportsElementsWaitingForSideInputs(t *testing.T) {
	var run analysisPass
	run.Observation = Observation{Report: runners.Report{
		Stages: []runners.StageReport{{Transforms: []string{"Read"}, Busiest: 1}}, Groupings: []runners.GroupingReport{{Waiting: 40_000}},
	}}
	var f runners.Diagnostic
	if run.addBottleneck(&f, 0); !strings.Contains(f.ToDo[0], "side inputs") {
		t.Errorf("the advice is %q", f.ToDo)
	}
}
