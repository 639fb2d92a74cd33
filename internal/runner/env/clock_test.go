package env

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
)

func TestPreemptionBetweenTheClocksIsNotAnAdjustment(t *testing.T) {
	epoch := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, readsWallFirst := range []bool{true, false} {
		var now, preemption time.Duration
		read := func() (time.Time, time.Duration) {
			before := now
			now += preemption
			preemption = 0
			if readsWallFirst {
				return epoch.Add(before), now
			}
			return epoch.Add(now), before
		}

		var log strings.Builder
		clock := NewClock(Host{}, read, slog.New(slog.NewTextHandler(&log, nil)))
		for _, preemption = range []time.Duration{0, time.Second, 0, 200 * time.Millisecond, time.Minute, 0} {
			now += time.Second
			if got := clock.Now(); got != model.TimestampOf(epoch.Add(now)) || log.Len() > 0 {
				t.Fatalf("after %v, processing time is %v, and the log has %q", now, got, &log)
			}
		}
	}
}
