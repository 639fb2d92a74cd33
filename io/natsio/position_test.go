package natsio

import "testing"

// Checkpoints contain this text, so it must not change.
func TestStoredPosition(t *testing.T) {
	const stored = "nats 1 1709208000000000000 42 1709208010000000000 30 2"
	want := position{streamCreatedNanos: 1709208000e9, lastReadSequence: 42, lastStoredAtNanos: 1709208010e9, initialLastSequence: 30, remainingAllowedGaps: 2}
	if got, err := parsePosition([]byte(stored)); err != nil || got != want || string(want.toSplit().Position) != stored {
		t.Errorf("got %+v, %v and %s", got, err, want.toSplit().Position)
	}
}
