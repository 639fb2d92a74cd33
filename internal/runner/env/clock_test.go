package env

import (
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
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

func TestConcurrentReadingsAreNotAnAdjustment(t *testing.T) {
	epoch := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	var readings atomic.Int64
	read := func() (time.Time, time.Duration) {
		now := time.Duration(readings.Add(1)) * time.Millisecond
		runtime.Gosched() // so that another goroutine can apply a later reading first
		return epoch.Add(now), now
	}
	clock := NewClock(Host{}, read, slog.New(slog.DiscardHandler))

	var readers sync.WaitGroup
	for range 8 {
		readers.Go(func() {
			for range 1000 {
				clock.Now()
			}
		})
	}
	readers.Wait()
	if offset := clock.WallClockOffset(); offset != 0 {
		t.Errorf("processing time is %v ahead of a clock that was never set back", offset)
	}
}
