package outage

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestACommitStopsRetryingOnlyAnUnprovenServer(t *testing.T) {
	for _, isUnproven := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var registry Registry
			ctx := WithCommit(WithRegistry(t.Context(), &registry), Commit{Sink: "hook", IsUnproven: func() bool { return isUnproven }})
			refused := MarkIf(true, errors.New("connection refused"))
			start := time.Now()
			if !MayRetry(ctx, refused, start) {
				t.Error("the first failure is not retried")
			}

			time.Sleep(unprovenRetryLimit)
			if got := MayRetry(ctx, refused, start); got == isUnproven {
				t.Errorf("unproven: %v; MayRetry = %v", isUnproven, got)
			}
			if list := registry.List(); len(list) != 1 || list[0].Subject != "hook" {
				t.Errorf("the outages are %v", list)
			}
		})
	}
}
