// Package ctxtime has the cancellable wait of retry and polling loops.
package ctxtime

import (
	"context"
	"time"
)

// Sleep waits for d, or until ctx is done. It reports whether ctx is still live.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
