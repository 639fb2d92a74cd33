package runners_test

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

func TestSpareWorkerReportsNoStalledWatermark(t *testing.T) {
	r := runners.Report{
		State: runners.Running, Elapsed: time.Second, Member: &runners.MemberReport{Of: 8},
		Sources: []runners.SourceReport{{Name: "Flights", Watermark: model.MinTimestamp}},
	}
	if got, want := r.String(), "0 of 8 key groups; Flights: 0 elements; 1s"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWatermarkIsReportedIfKnown(t *testing.T) {
	for watermark, want := range map[model.Timestamp]string{
		0:                  "Flights: 3 elements; 1s", // a portable runner reports no watermark
		model.MinTimestamp: "Flights: 3 elements, watermark has not moved; 1s",
		1_000_000:          "Flights: 3 elements, watermark 1970-01-01T00:00:01Z; 1s",
		model.MaxTimestamp: "Flights: 3 elements; 1s",
	} {
		r := runners.Report{Elapsed: time.Second, Sources: []runners.SourceReport{{Name: "Flights", Elements: 3, Watermark: watermark}}}
		if got := r.String(); got != want {
			t.Errorf("with the watermark %d, got %q, want %q", watermark, got, want)
		}
	}
}

func TestSingularForms(t *testing.T) {
	r := runners.Report{
		Elapsed: time.Second, Member: &runners.MemberReport{Of: 1},
		Sources:   []runners.SourceReport{{Name: "Flights", Elements: 1, Splits: []runners.SplitReport{{Idle: true}}}},
		Groupings: []runners.GroupingReport{{Waiting: 1}},
	}
	c := &r.Checkpoints
	c.Taken, c.InARow, c.LastFailure, c.Paging.Evicted, c.Paging.Over, r.Restart.Restarts = 1, 1, "full", 1, 1, 1
	c.Shipping.To, c.Shipping.InARow, c.Shipping.LastFailure = "bucket", 1, "gone"
	want := "0 of 1 key group; Flights: 1 element, 1 of 1 split idle; 1 waits for side inputs; 1 checkpoint; " +
		"0 kB of 0 for state in use, 1 entry written out and 0 read back, 1 wait for memory; the last checkpoint failed: full; " +
		"no checkpoint uploaded yet; upload failed 1 time: gone; restarted 1 time; 1s"
	if got := r.String(); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if c.Paging.Evicted = 2; !strings.Contains(r.String(), " 2 entries ") {
		t.Error(r)
	}
}

func TestCheckpointDurationIsNeverZero(t *testing.T) {
	for last, want := range map[time.Duration]string{
		0:                       "; 1 checkpoint; 1s",
		300 * time.Microsecond:  "; 1 checkpoint, the last in less than 1ms; 1s",
		2400 * time.Microsecond: "; 1 checkpoint, the last in 2ms; 1s",
	} {
		r := runners.Report{Elapsed: time.Second, Checkpoints: runners.CheckpointReport{Taken: 1, Last: last}}
		if got := r.String(); got != want {
			t.Errorf("after %v, got %q, want %q", last, got, want)
		}
	}
}
