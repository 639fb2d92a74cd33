package kafka

import (
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// This file plays the lockstep sources of tests. It reads one step of a script, and waits until all that follows from it is
// committed and taken. Only a member that has all key groups can tell that.

type script struct {
	stages []int
	now    atomic.Int64 // processing time
	rests  signal       // a unit has nothing to do
	// sent has the offset behind the last record for each key group. It is under the session's lock.
	sent map[int]int64
}

// stillScript lets no time pass, and no source be read.
func stillScript() *script {
	sc := &script{rests: newSignal(), sent: map[int]int64{}}
	sc.now.Store(int64(model.TimestampOf(time.Now())))
	return sc
}

// still reports whether the session only finishes what is on its way.
func (s *session) still() bool { return s.script != nil && s.script.stages == nil }

func scriptOf(pl *plan.Plan) *script {
	sc := &script{rests: newSignal(), sent: map[int]int64{}}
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

func (s *session) conduct() (err error) {
	if s.script == nil || s.still() {
		return nil
	}
	until, turn, over := model.MinTimestamp, 0, map[int]bool{}
	for {
		due, ok := s.quiet()
		switch {
		case !ok:
			return nil
		case s.now() < until: // from timer to timer, so that those which they set fire in their turn
			s.script.now.Store(int64(min(due, until)))
		case len(over) < len(s.script.stages):
			stage, done, reached := s.script.stages[turn%len(s.script.stages)], false, until
			if units := s.owned(); len(units) > 0 {
				u := units[0]
				u.visit(s.ctx, func() {
					reached, done, err = u.group.Play(stage, s.now())
					s.script.now.CompareAndSwap(int64(model.MinTimestamp), int64(reached)) // its first step says when the script begins
				})
			}
			if err != nil {
				return failure{error: err}
			}
			if turn, until = turn+1, max(until, reached); done {
				over[stage] = true
			}
		case due == model.MaxTimestamp:
			return nil
		default: // other sources wait for their time
			until = due
		}
	}
}

// quiet waits until no key group has anything to do, and returns when one has again. It is not ok if the session has ended.
func (s *session) quiet() (due model.Timestamp, ok bool) {
	for {
		s.transaction.Lock()
		steps := s.steps.Load()
		s.transaction.Unlock()
		units := s.owned()
		quiet := len(units) == s.KeyGroups
		due = model.MaxTimestamp
		for _, u := range units {
			if !quiet {
				break
			}
			visited := u.visit(s.ctx, func() {
				due = min(due, u.group.Due(!s.still()))
				quiet = u.quiet() && due > s.now()
			})
			quiet = quiet && visited
		}
		if quiet && steps == s.steps.Load() {
			return due, true
		}
		select {
		case <-s.script.rests:
		case <-s.ctx.Done():
			return due, false
		}
	}
}

// quiet reports whether the key group has taken and committed all that was sent to it. Only its own goroutine may ask.
func (u *unit) quiet() bool {
	s := u.s
	s.mu.Lock()
	defer s.mu.Unlock()
	dirty, _ := u.group.Dirty()
	return !dirty && !u.pending && u.group.Next() >= s.script.sent[u.index] && (!s.still() || u.told && u.group.Settled())
}
