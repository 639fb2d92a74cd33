package scheduler

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/model"
)

// This file polls growing sources for new splits. The watermark of a source.Partitioned source is held back until such
// a poll confirms that no split is missing.

// discoveryWatermarks holds two watermarks of a source task: the one that the task has reached, and the highest one
// that it may emit because a later listing found no new splits.
type discoveryWatermarks struct{ uncapped, confirmed model.Timestamp }

// A splitDiscoverer periodically asks one source for new splits.
type splitDiscoverer struct {
	scheduler *Scheduler
	stage     *stage
	ctx       context.Context
	// confirmationInterval is the interval between split listings while a watermark is held back until the next listing.
	// discoveryInterval is the interval at all other times.
	confirmationInterval, discoveryInterval time.Duration

	mu               sync.Mutex // held during a listing
	timer            env.Timer
	timeSinceListing time.Duration // time since the last listing
	logSuppressedFor time.Duration // time until another listing failure may be logged
}

// startSplitDiscovery asks all growing sources for new splits, until the returned function is called.
func (s *Scheduler) startSplitDiscovery() (stop func()) {
	ctx, cancel := context.WithCancel(s.cfg.Context)
	var all []*splitDiscoverer
	for _, st := range s.stages {
		if st.splits == nil || st.splits.GrowingSource() == nil {
			continue
		}
		x := &splitDiscoverer{scheduler: s, stage: st, ctx: ctx, discoveryInterval: st.splits.GrowingSource().RefreshEvery()}
		if x.confirmationInterval = engine.DiscoveryInterval(st.Head.Spec.(engine.SourceSpec)); x.confirmationInterval == 0 {
			x.confirmationInterval = x.discoveryInterval
		}
		x.mu.Lock()
		x.timer = s.cfg.Host.AfterFunc(x.confirmationInterval, x.discoverSplits)
		x.mu.Unlock()
		all = append(all, x)
	}
	return func() {
		cancel()
		for _, x := range all {
			x.mu.Lock()
			x.timer.Stop()
			x.mu.Unlock()
		}
	}
}

func (x *splitDiscoverer) discoverSplits() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.ctx.Err() != nil {
		return
	}
	s := x.scheduler
	defer func() { x.timer = s.cfg.Host.AfterFunc(x.confirmationInterval, x.discoverSplits) }()
	waiting := s.unconfirmedWatermarks(x.stage)
	if x.timeSinceListing, x.logSuppressedFor = x.timeSinceListing+x.confirmationInterval, x.logSuppressedFor-x.confirmationInterval; waiting == nil && x.timeSinceListing < x.discoveryInterval {
		return
	}
	x.timeSinceListing = 0
	added, err := x.stage.splits.AssignNewSplits(x.ctx)
	outage.FromContext(x.ctx).Observe(x.stage.Head.Name, err)
	switch {
	case x.ctx.Err() != nil:
	case err != nil && x.logSuppressedFor <= 0:
		x.logSuppressedFor = x.discoveryInterval
		s.cfg.Log.Warn("a source could not list its new splits, so they are not read yet", "error", err,
			"to do", "nothing if this is transient: the listing is retried", "in", x.confirmationInterval)
	case len(added) > 0:
		s.cfg.Log.Info("a source has new splits", "source", x.stage.Head.Name, "splits", added)
		s.wakeTasksWithNewSplits(x.stage)
	case err == nil:
		s.confirmWatermarks(x.stage, waiting)
	}
}

// unconfirmedWatermarks returns the watermarks of st's tasks if any of them is held back until the next split listing,
// and otherwise nil. It also returns nil while an assigned split is unopened, because downstream tasks may still
// consider that split's task idle.
func (s *Scheduler) unconfirmedWatermarks(st *stage) (watermarks []model.Timestamp) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if st.openedSplits < st.splits.AssignedCount() || !slices.ContainsFunc(st.tasks, func(t *taskState) bool { return t.discovery.uncapped > t.discovery.confirmed }) {
		return nil
	}
	for _, t := range st.tasks {
		watermarks = append(watermarks, t.discovery.uncapped)
	}
	return watermarks
}

// confirmWatermarks lets the tasks of st emit the given watermarks. The tasks must have reached them before the start
// of a split listing that found no new splits.
func (s *Scheduler) confirmWatermarks(st *stage, watermarks []model.Timestamp) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, w := range watermarks {
		if t := st.tasks[i]; w > t.discovery.confirmed {
			t.discovery.confirmed, t.readerHasInput = w, true
			s.unparkSourceTask(t)
		}
	}
}

// wakeTasksWithNewSplits wakes the tasks of st that have newly assigned splits.
func (s *Scheduler) wakeTasksWithNewSplits(st *stage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range st.tasks {
		if st.splits.HasNewSplits(t.index) {
			s.unparkSourceTask(t)
		}
	}
}
