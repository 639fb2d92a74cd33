package env

import (
	"context"
	"math"
	"math/rand/v2"
	"time"
)

// A Host provides a job's time and scheduling limits. It is the real machine or, in a simulation, the driver in the
// job's context.
type Host struct {
	Driver Driver // nil outside a simulation
	Limits Limits
}

// HostFromContext returns a Host for the simulation driver in ctx or, if there is none, for the real machine with the
// given limits.
func HostFromContext(ctx context.Context, machine Limits) Host {
	if d := DriverFromContext(ctx); d != nil {
		return Host{d, d.Limits()}
	}
	return Host{Limits: machine}
}

// Now returns the time.
func (h Host) Now() time.Time {
	if h.Driver != nil {
		return h.Driver.Now()
	}
	return time.Now()
}

// PollInterval returns the maximum interval between clock reads while a processing-time timer is pending. A simulation
// needs no polling, because the driver's timers and its wall clock always agree.
func (h Host) PollInterval() time.Duration {
	if h.Driver != nil {
		return math.MaxInt64
	}
	return 10 * time.Second
}

// AfterFunc calls f after d.
func (h Host) AfterFunc(d time.Duration, f func()) Timer {
	if h.Driver != nil {
		return h.Driver.AfterFunc(d, f)
	}
	return time.AfterFunc(d, f)
}

// SimulatedFuncs returns a simulated task's replacements for time.AfterFunc and rand.Int64N, or nil outside a simulation.
func (h Host) SimulatedFuncs(stage, task int) (after func(time.Duration, func()) (stop func() bool), random func(int64) int64) {
	if h.Driver == nil {
		return nil, nil
	}
	return func(d time.Duration, f func()) func() bool { return h.Driver.AfterFunc(d, f).Stop },
		rand.New(rand.NewPCG(uint64(stage), uint64(task))).Int64N
}

// Dead reports whether the process has crashed, in a simulation.
func (h Host) Dead() bool { return h.Driver != nil && h.Driver.Dead() }
