package distributed

import (
	"errors"
	"testing"
	"time"
)

func TestOnlyAnEarlyKeepAliveCountsAsADrain(t *testing.T) {
	now := timestampFromMillis(1_800_000_000_000)
	const stored = "second1800000000000"
	for _, withoutTime := range []string{"first", "second"} {
		if next, err := renewKeepAlive([]byte(withoutTime), now); err != nil || string(next) != stored {
			t.Errorf("after %q: got %q, %v", withoutTime, next, err)
		}
	}

	// In an old job, the first call of a drain passes, and the immediate second call fails.
	for after, want := range map[time.Duration]error{0: errDrainUnsupported, -time.Hour: errDrainUnsupported, keepAliveInterval - time.Hour: nil} {
		if _, err := renewKeepAlive([]byte(stored), now.Add(after)); !errors.Is(err, want) {
			t.Errorf("after %v: got the error %v, want %v", after, err, want)
		}
	}
}
