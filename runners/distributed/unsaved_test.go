package distributed

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/fnengine"
)

// Without checkpoints, a stage's state stays in worker memory. For each key group, the portable runner stores only a
// marker that the state is unsaved.
func TestJobsWithoutCheckpointsWriteNoLogs(t *testing.T) {
	for i, s := range stories {
		if s.endless {
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			s.unsaved = true
			job := s.check(t, uint64(i))
			logs := 0
			for id := range job.Pipeline.GetComponents().GetTransforms() {
				if !strings.HasPrefix(id, "stage") {
					continue
				}
				for g, key := range evenlySpreadKeys(3) {
					log := job.Engine.Bag(fnengine.Bag{Transform: id, Cell: logStateID, Key: string(key)})
					if len(log) == 0 { // the job has fewer than three key groups
						continue
					}
					logs++
					if said := fmt.Sprintf("%q", log); len(log) > 200 || strings.Count(said, "unsaved") != 1 {
						t.Errorf("%s has written a log of %d bytes for group %d: %s", id, len(log), g, said[:min(len(said), 500)])
					}
				}
			}
			if logs == 0 {
				t.Error("no key group is marked as unsaved")
			}
		})
	}
}

func TestWhichJobsHaveResumableState(t *testing.T) {
	for _, tt := range []struct {
		endless bool
		r       Runner
		want    bool
	}{
		{false, Runner{}, false},
		{true, Runner{}, true},
		{false, Runner{Flink: "localhost:8081"}, true},
		{false, Runner{}.WithOption("checkpointing_interval", 10_000), true},
		{false, Runner{}.WithOption("checkpointing_interval", -1), false},
	} {
		if got := newPlannedJob(t, tt.r, tt.endless).isRestorable(); got != tt.want {
			t.Errorf("%+v: got %v, want %v", tt, got, tt.want)
		}
	}
}
