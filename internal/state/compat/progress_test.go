package compat

import (
	"testing"

	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/model"
)

// Two tasks had different watermarks at the checkpoint. Elements that were late then must still be late after a
// restart.
func TestTasksResumeFromTheirOwnWatermarks(t *testing.T) {
	two := checkpoint.Stage{Watermark: 11, Tasks: []model.Timestamp{25, 11}}
	for _, c := range []struct {
		at          checkpoint.Stage
		index, of   int
		least, most model.Timestamp
	}{
		{two, 0, 2, 25, 25},
		{two, 1, 2, 11, 11},
		{two, 0, 1, 11, 25}, // the single task immediately fires its windows that end by 25
		{two, 1, 4, 25, 25},
		{two, 2, 4, 11, 11},
		{checkpoint.Stage{Watermark: 11}, 1, 2, 11, 11},
	} {
		if least, most := (StageProgress{Stage: c.at}).WatermarkRange(c.index, c.of); least != c.least || most != c.most {
			t.Errorf("task %d of %d resumes with watermarks from %d to %d, want %d to %d", c.index, c.of, least, most, c.least, c.most)
		}
	}
}
