package keygroup

import (
	"context"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
)

// This file bounds the temporary memory for side inputs. All key groups of a worker receive, save or restore a side input at
// about the same time, and each of these steps needs a copy of its own.

const (
	// minLimitedBytes is the encoded size from which a step is limited.
	minLimitedBytes = 128 << 10
	// maxLimitWait limits the wait for other key groups, because they may be stuck in user code.
	maxLimitWait = 5 * time.Second
)

// A SideInputLimit is a semaphore for the key groups that decode or encode a large side input. If it is nil, it admits
// all of them.
type SideInputLimit chan struct{}

// acquire waits until the key group may decode or encode the given number of bytes.
func (l SideInputLimit) acquire(ctx context.Context, bytes int) (release func()) {
	if l == nil || bytes < minLimitedBytes {
		return func() {}
	}
	select {
	case l <- struct{}{}:
		return func() { <-l }
	case <-time.After(maxLimitWait):
	case <-ctx.Done():
	}
	return func() {}
}

func (p *Plan) hasSideInputs() bool {
	return slices.ContainsFunc(p.Plan.Stages, func(s *plan.Stage) bool { return engine.HasSideInputs(s.Head) })
}

// isSideInputBlock reports whether a block for stage s belongs to a side input. The first byte of a block is its port.
func isSideInputBlock(s *stage, data []byte) bool {
	return len(data) > 0 && data[0] > 0 && engine.HasSideInputs(s.Head)
}
