package runners_test

import (
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

func TestASpareDoesNotSayThatAWatermarkHasNotMoved(t *testing.T) {
	r := runners.Report{
		State: runners.Running, Elapsed: time.Second, Member: &runners.MemberReport{Of: 8},
		Sources: []runners.SourceReport{{Name: "Flights", Watermark: model.MinTimestamp}},
	}
	if got, want := r.String(), "0 of 8 key groups; Flights: 0 elements; 1s"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAWatermarkIsToldIfItIsKnown(t *testing.T) {
	for watermark, want := range map[model.Timestamp]string{
		0:                  "Flights: 3 elements; 1s", // on an engine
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
