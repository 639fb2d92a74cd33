package keygroup

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAKeyGroupWaitsOnlyBrieflyToDecodeALargeSideInput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := make(SideInputLimit, 1)
		wantWait := func(bytes int, want time.Duration) {
			t.Helper()
			start := time.Now()
			limit.acquire(t.Context(), bytes)()
			if got := time.Since(start); got != want {
				t.Errorf("%d bytes have waited for %v, want %v", bytes, got, want)
			}
		}

		release := limit.acquire(t.Context(), minLimitedBytes)
		wantWait(minLimitedBytes-1, 0)
		wantWait(minLimitedBytes, maxLimitWait)
		time.AfterFunc(time.Second, release)
		wantWait(minLimitedBytes, time.Second)
		wantWait(minLimitedBytes, 0)
	})
}
