package scheduler

import (
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// This file detects hot keys: keys with a large share of a stage's elements, whose task becomes the bottleneck.
// Detection costs nothing while the load is balanced.

// A HotKey is a newly detected hot key.
type HotKey struct {
	Transform *model.Node
	Key       string
	Part      float64 // share of the stage's elements
}

// A mostFrequentKey is the most frequent key in a sample.
type mostFrequentKey struct {
	key            string
	sampleFraction float64
}

const (
	// minElementsForSkew is the smallest number of recent elements from which skew is inferred.
	minElementsForSkew = 16
	// A task must have received hotKeyMinElements elements, or have worked for hotKeyBusyThreshold, before its keys can count as hot.
	hotKeyMinElements   = 100_000
	hotKeyBusyThreshold = 10 * time.Second
	// hotKeyMinFraction is the minimum share of a sample for a hot key.
	hotKeyMinFraction = 0.25
	// recentElementsDecay is the per-second decay factor of recent element counts.
	recentElementsDecay = 0.8
)

// DetectHotKeys updates the hot keys that Stats reports. It returns only those newly detected keys that are the first
// hot key of their stage. It also asks each overloaded task to sample its keys, for use by the next call. It should be
// called every second.
func (s *Scheduler) DetectHotKeys() (first []HotKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, st := range s.stages {
		if st.splits != nil || len(st.tasks) < 2 || engine.IsRedistributionOnly(st.Head) {
			continue
		}
		hot, part := st.busiestTask()
		if hot == nil {
			st.hotKey = nil
			continue
		}
		common := hot.stats.topKey
		hot.stats.topKey, hot.stats.sampleKeys = nil, true
		switch {
		case common == nil:
		case common.sampleFraction < hotKeyMinFraction:
			st.hotKey = nil
		default:
			st.hotKey = &runners.HotKeyReport{Key: common.key, Share: part}
			if !st.hotKeyLogged {
				st.hotKeyLogged, first = true, append(first, HotKey{st.Head, common.key, part})
			}
		}
	}
	return first
}

// busiestTask returns the task that has recently received the most elements, or nil if that is less than twice the
// average of the other tasks. The second result is the task's excess over that average, as a fraction of the stage's
// elements.
func (st *stage) busiestTask() (hot *taskState, part float64) {
	var all, highest float64
	for _, t := range st.tasks {
		b := &t.stats
		b.recentElements, b.elementsAtLastCheck = b.recentElements*recentElementsDecay+float64(b.elementCount-b.elementsAtLastCheck), b.elementCount
		if all += b.recentElements; b.recentElements > highest {
			hot, highest = t, b.recentElements
		}
	}
	othersMean := (all - highest) / float64(len(st.tasks)-1)
	if highest < minElementsForSkew || highest < 2*othersMean || hot.stats.elementCount < hotKeyMinElements && hot.stats.busyTime < hotKeyBusyThreshold {
		return nil, 0
	}
	return hot, (highest - othersMean) / all
}
