package distributed

import (
	"strings"
	"testing"
)

func TestBlocksAreProcessedOnceInTheOrderOfSending(t *testing.T) {
	var transit blocksInTransit
	side, main := blockChannel{"side", 0}, blockChannel{"main", 0}
	transit.add(side, 1, []byte("row"))
	transit.add(main, 2, []byte("event"))
	transit.add(side, 3, []byte("watermark"))
	transit.add(side, 4, []byte("retraction"))

	for _, step := range []struct {
		at   int64
		want string
	}{{3, "row watermark"}, {1, ""}, {99, "tick"}, {4, "retraction"}, {2, "event"}} {
		var got []string
		for _, block := range transit.arrive(timedBlock{step.at, []byte("tick")}) {
			got = append(got, string(block.value))
		}
		if strings.Join(got, " ") != step.want {
			t.Errorf("the arrival of element %d gives %q, want %q", step.at, got, step.want)
		}
	}
	if len(transit.channelByTime) != 0 {
		t.Errorf("%d blocks remain in transit", len(transit.channelByTime))
	}
}
