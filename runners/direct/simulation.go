package direct

import (
	"cmp"
	"time"

	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/runners"
)

// This file runs an attempt in a simulation: in one goroutine, one action at a time, as the driver directs. Tasks
// and checkpoints use the production code.

// runUnderSimulation replaces the worker goroutines and the checkpoint goroutine.
func (a *attempt) runUnderSimulation() error {
	saver := a.saver.Driven()
	var failed error // a checkpoint error, possibly after all tasks have finished
	for {
		ready, done := a.sched.SimulationStatus()
		if done {
			return cmp.Or(a.sched.StopTimersAndGetError(), failed, saver.Finish())
		}
		m := env.SchedulingChoices{Ready: ready, Phase: saver.Phase()}
		next := env.Action{Do: env.BeginCheckpoint} // if all tasks wait for a checkpoint, a real job would eventually start one
		if ready > 0 || m.Phase != env.BetweenCheckpoints || !a.sched.AnyTaskAwaitsCheckpoint() {
			var err error
			if next, err = a.job.jobState.Host.Driver.Next(m); err != nil {
				a.sched.Fail(err)
				continue
			}
		}
		if next.Do == env.Step {
			a.sched.Step(next.Task)
		} else if failed = saver.Do(next.Do); failed != nil {
			a.sched.Fail(failed)
		}
	}
}

// runTasksDuringCommit lets the simulation driver run tasks in the middle of a commit, because tasks and commits run
// concurrently in a real job.
func (a *attempt) runTasksDuringCommit() error {
	driver := a.job.jobState.Host.Driver
	for driver != nil {
		ready, done := a.sched.SimulationStatus()
		if done {
			break
		}
		next, err := driver.Next(env.SchedulingChoices{Ready: ready, Phase: env.Committing})
		if err != nil || next.Do != env.Step {
			return err
		}
		a.sched.Step(next.Task)
	}
	return nil
}

// waitForSimulatedTime waits until the driver has advanced time by d.
func waitForSimulatedTime(host env.Host, d time.Duration) error {
	done := false
	timer := host.AfterFunc(d, func() { done = true })
	defer timer.Stop()
	for !done {
		next, err := host.Driver.Next(env.SchedulingChoices{Phase: env.Failed})
		switch {
		case err != nil:
			return err
		case next.Do == env.Stop:
			return runners.ErrStopped
		}
	}
	return nil
}
