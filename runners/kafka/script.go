package kafka

import (
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// This file runs scripted test sources. The worker reads one step of the test script at a time, and waits until all
// effects of that step are committed and processed. The worker must therefore own all key groups.

type scriptedInput struct {
	stages []int
	now    atomic.Int64 // processing time
	idle   wakeSignal   // a groupWorker has become idle
	// sentEndOffsets holds the offset after the last record sent to each key group. It is guarded by the session's lock.
	sentEndOffsets map[int]int64
}

// emptyScriptedInput returns a script that neither advances time nor reads sources.
func emptyScriptedInput() *scriptedInput {
	sc := &scriptedInput{idle: newWakeSignal(), sentEndOffsets: map[int]int64{}}
	sc.now.Store(int64(model.TimestampOf(time.Now())))
	return sc
}

// isFinishingInFlightOnly reports whether the session only finishes in-flight work.
func (s *session) isFinishingInFlightOnly() bool { return s.script != nil && s.script.stages == nil }

func newScriptedInput(pl *plan.Plan) *scriptedInput {
	sc := &scriptedInput{idle: newWakeSignal(), sentEndOffsets: map[int]int64{}}
	sc.now.Store(int64(model.MinTimestamp))
	for _, s := range pl.Stages {
		if spec, ok := s.Head.Spec.(engine.SourceSpec); ok && spec.Lockstep() {
			sc.stages = append(sc.stages, s.ID)
		}
	}
	if sc.stages == nil {
		return nil
	}
	return sc
}

// now returns the processing time.
func (s *session) now() model.Timestamp {
	if s.script != nil {
		return model.Timestamp(s.script.now.Load())
	}
	return model.TimestampOf(time.Now())
}

func (s *session) runScriptedSources() (err error) {
	if s.script == nil || s.isFinishingInFlightOnly() {
		return nil
	}
	until, turn, finished := model.MinTimestamp, 0, map[int]bool{}
	for {
		due, ok := s.awaitIdle()
		switch {
		case !ok:
			return nil
		case s.now() < until: // advance the clock one timer at a time, so that newly set timers also fire in order
			s.script.now.Store(int64(min(due, until)))
		case len(finished) < len(s.script.stages):
			stage, done, reached := s.script.stages[turn%len(s.script.stages)], false, until
			if units := s.ownedGroupWorkers(); len(units) > 0 {
				u := units[0]
				u.runOnGroupGoroutine(s.ctx, func() {
					reached, done, err = u.group.ReadScriptedTestSource(stage, s.now())
					s.script.now.CompareAndSwap(int64(model.MinTimestamp), int64(reached)) // the script's first step sets its start time
				})
			}
			if err != nil {
				return pipelineError{error: err}
			}
			if turn, until = turn+1, max(until, reached); done {
				finished[stage] = true
			}
		case due == model.MaxTimestamp:
			return nil
		default: // other sources are waiting for processing time
			until = due
		}
	}
}

// awaitIdle waits until no key group has work, and returns when the next work is due. It reports false if the
// session has ended.
func (s *session) awaitIdle() (due model.Timestamp, ok bool) {
	for {
		s.transactionMu.Lock()
		steps := s.transactionCount.Load()
		s.transactionMu.Unlock()
		units := s.ownedGroupWorkers()
		idle := len(units) == s.KeyGroups
		due = model.MaxTimestamp
		for _, u := range units {
			if !idle {
				break
			}
			visited := u.runOnGroupGoroutine(s.ctx, func() {
				due = min(due, u.group.NextWorkTime(!s.isFinishingInFlightOnly()))
				idle = u.isIdle() && due > s.now()
			})
			idle = idle && visited
		}
		if idle && steps == s.transactionCount.Load() {
			return due, true
		}
		select {
		case <-s.script.idle:
		case <-s.ctx.Done():
			return due, false
		}
	}
}

// isIdle reports whether the key group has processed and committed all records sent to it. It must be called from
// the key group's goroutine.
func (u *groupWorker) isIdle() bool {
	s := u.s
	s.mu.Lock()
	defer s.mu.Unlock()
	dirty, _ := u.group.HasUncommittedChanges()
	return !dirty && !u.commitPending && u.group.Next() >= s.script.sentEndOffsets[u.index] && (!s.isFinishingInFlightOnly() || u.ownerAnnounced && u.group.AreSinksCommitted())
}
