package engine

import (
	"testing"

	"github.com/millrace/millrace/model"
)

// The reader asks its server in the background, so each sighting of the split's end is two ticks old.
func TestAnIdleSplitConfirmsOnlyWatermarksThatPrecedeItsSighting(t *testing.T) {
	limit := newIdleLimit()
	for _, step := range []struct{ seenAt, now, target, want model.Timestamp }{
		{8, 10, 100, model.MinTimestamp},
		{9, 11, 200, model.MinTimestamp},
		{10, 12, 300, 100},
		{10, 20, 400, 100}, // the server does not answer
		{19, 21, 500, 300},
		{22, 22, 600, 600}, // a sighting that is current
	} {
		limit.recordEnd(step.seenAt, step.now, step.target)
		if limit.confirmed != step.want {
			t.Errorf("at %d, the limit is %d, want %d", step.now, limit.confirmed, step.want)
		}
	}
}
