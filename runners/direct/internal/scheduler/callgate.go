package scheduler

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine"
)

// A callGate implements [engine.CallGate] for one task. It has its own lock, because workers and the goroutines of the
// calls use it without the scheduler's lock.
type callGate struct {
	after func(time.Duration, func()) (stop func() bool) // nil except in a simulation
	ready func()

	mu         sync.Mutex
	suspended  bool
	inProgress int      // attempts that are running or in backoff
	withheld   []func() // each starts one attempt, and must be called with mu held
}

// GateCalls returns cfg with a gate through which [Scheduler.BeginHalt] controls the task's asynchronous calls. It is
// called while the tasks are built.
func (s *Scheduler) GateCalls(cfg engine.Config) engine.Config {
	g, st := &callGate{after: cfg.After, ready: cfg.Ready}, s.stages[cfg.Stage.ID]
	st.callGates = append(st.callGates, g)
	if cfg.Context = engine.WithCallGate(cfg.Context, g); cfg.Random == nil {
		cfg.Random = rand.Int64N
	}
	return cfg
}

func (g *callGate) Start(delay time.Duration, attempt func(), repeatable bool) (stop func() bool) {
	if repeatable {
		return g.runAfter(delay, attempt)
	}
	cancel := func() bool { return true }
	start := func() {
		g.inProgress++
		cancel = g.runAfter(delay, func() {
			defer g.endAttempt()
			attempt()
		})
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.suspended && delay == 0 { // retries continue, because later results may be waiting for them
		g.withheld = append(g.withheld, start)
	} else {
		start()
	}
	return func() bool { return cancel != nil && cancel() }
}

func (g *callGate) runAfter(delay time.Duration, f func()) (stop func() bool) {
	switch {
	case g.after != nil:
		return g.after(delay, f)
	case delay > 0:
		return time.AfterFunc(delay, f).Stop
	}
	go f()
	return nil
}

func (g *callGate) endAttempt() {
	g.mu.Lock()
	g.inProgress--
	g.mu.Unlock()
	if g.Suspended() {
		g.ready() // the task's next step reports that the call has returned
	}
}

func (g *callGate) Suspended() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.suspended
}

// suspend withholds new calls, or starts the withheld ones.
func (g *callGate) suspend(suspend bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.suspended = suspend; !suspend {
		for _, start := range g.withheld {
			start()
		}
		g.withheld = nil
	}
}

func (g *callGate) hasCallsInProgress() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.inProgress > 0
}
