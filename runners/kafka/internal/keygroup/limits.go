package keygroup

import (
	"context"

	"github.com/millrace/millrace/internal/util/quota"
)

// This file divides the limits of Async and LimitRate among the workers. All key groups that are active in a stage get
// equal parts of the stage's limit, and a worker's share is the sum over its key groups. Key groups that are idle or
// have ended, according to their watermark statuses, get nothing. A source with a single split therefore gets the whole
// limit.

// NewRateLimitShares returns the value of [Host.Shares] for all key groups of a worker.
func NewRateLimitShares(stages, groups int) []*quota.Share {
	shares := make([]*quota.Share, stages)
	for i := range shares {
		shares[i] = quota.NewShare(groups)
	}
	return shares
}

// stageContext returns the context for the task of a stage.
func (g *Group) stageContext(s *stage) context.Context {
	return quota.WithShare(g.host.Context, g.host.Shares[s.ID])
}

// batchSizeForRateLimits returns how many elements a stage needs at once to reach its limits, or 0 if it has none.
func (g *Group) batchSizeForRateLimits(s *stage) int { return g.host.Shares[s.ID].DesiredBatchSize() }

func (m watermarkStatus) isActive() bool { return !m.Idle && !m.hasEnded() }

// updateRateLimitWeight recomputes the key group's share of a stage's limits after the stage's watermark statuses have changed.
func (g *Group) updateRateLimitWeight(s *stage) {
	active, weight := 0, 0.0
	for _, m := range s.watermarksByKeyGroup {
		if m.isActive() {
			active++
		}
	}
	if s.watermarksByKeyGroup[g.index].isActive() {
		weight = 1 / float64(active)
	}
	g.host.Shares[s.ID].SetWeight(g.index, weight)
}
