package kafka

import (
	"context"
	"time"
)

// This file delays a takeover that raises the application's format level. The workers of an earlier release cannot return
// after it, so a waiting worker must not take over while they only restart, or rejoin after an error.

// takeoverDelay is how long the consumer group must stay empty. By default it exceeds the longest delay before a worker
// rejoins after an error of the cluster.
func (r Runner) takeoverDelay() time.Duration { return 2 * r.SessionTimeout }

// awaitEarlierRelease returns when the consumer group has been empty for takeoverDelay, a worker of version v has taken
// over, or the job ends.
func (j *job) awaitEarlierRelease(ctx context.Context, a *application, v pipelineVersion) {
	tick := time.NewTicker(j.heartbeatInterval())
	defer tick.Stop()
	for occupiedAt := time.Now(); time.Since(occupiedAt) < j.takeoverDelay(); {
		select {
		case <-tick.C:
		case <-j.stopping:
			return
		case <-ctx.Done():
			return
		}

		sentAt := time.Now()
		group, err := a.describeGroup(ctx)
		if group.Protocol == v.protocol() {
			return
		}

		// The other workers cannot rejoin during an outage, which the client may hide by retrying.
		isOutage := err != nil || time.Since(sentAt) > j.SessionTimeout/2
		if isOutage || len(group.Members) > 0 {
			occupiedAt = time.Now()
		}
	}
}
