package distributed

import (
	"errors"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/runner/fnapi"
)

// A recordingBundle lists the blocks and the timer families that it receives.
type recordingBundle struct{ received []string }

func (b *recordingBundle) processElement(_ int64, value []byte) error {
	b.received = append(b.received, string(value))
	return nil
}

func (b *recordingBundle) onTimer(_ *fnapi.Timer, family string) error {
	b.received = append(b.received, family)
	return nil
}

func (*recordingBundle) finish() error { return nil }

func TestSparkInputRestoresTheOrderAndIgnoresTheClock(t *testing.T) {
	var next recordingBundle
	b := sparkInputBundle{next: &next}
	err := errors.Join(
		b.processElement(2, []byte("retraction")), b.processElement(1, []byte("row")), b.finish(),
		b.onTimer(nil, processingTimeFamily), b.onTimer(nil, eventTimeFamily),
	)
	if want := []string{"row", "retraction", eventTimeFamily}; err != nil || !slices.Equal(next.received, want) {
		t.Errorf("got %q and the error %v, want %q", next.received, err, want)
	}
}

func TestSparkInputDetectsMixedAttempts(t *testing.T) {
	// receive returns the stamp of a key group of the transform.
	receive := func(transform string, stamps ...attemptStamp) (_ attemptStamp, err error) {
		b := (&sparkInput{transformID: transform}).begin(nil).(*sparkInputBundle)
		for _, s := range stamps {
			value := fnapi.AppendBytes(fnapi.AppendBytes(nil, unsaltedKey(0)), s.encode())
			err = errors.Join(err, b.processElement(stampTime, value))
		}
		return b.stamp, err
	}
	kept := newAttemptStamp("source0")
	lost := newAttemptStamp("source0")
	first, _ := receive("stage1", kept, lost)
	second, _ := receive("stage1", lost, kept)
	afterLoss, _ := receive("stage1", kept, newAttemptStamp("source0"))

	if _, err := receive("write2", first, kept, second); err != nil {
		t.Errorf("equal attempts: %v", err)
	}
	if _, err := receive("write2", first, afterLoss); !errors.Is(err, errMixedAttempts) {
		t.Errorf("mixed attempts: got the error %v", err)
	}
}
