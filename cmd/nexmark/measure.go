package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"runtime/pprof"
	"time"

	"github.com/millrace/millrace/testing/nexmark"
)

// measure runs the query once in this process. CPU time and memory cover the whole process, including startup, and
// CPU time also covers any external engine that the runner starts. Wall time covers only the query and the engine's
// startup.
func measure(ctx context.Context, o options) (report, error) {
	if err := o.fillTopic(ctx); err != nil {
		return report{}, err
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(o.config.Parallelism))
	if o.memProfile == "" { // disable heap sampling, as in a program that is built without memory profiling
		runtime.MemProfileRate = 0
	}
	stopProfile, err := startCPUProfile(o.cpuProfile)
	if err != nil {
		return report{}, err
	}
	removeState, err := o.ensureStateDir()
	if err != nil {
		return report{}, err
	}
	defer removeState()
	var saved nexmark.Saved
	o.config.Saved = &saved
	if err := o.prepareRunner(ctx); err != nil {
		return report{}, err
	}
	before, err := childProcessUsage()
	if err != nil {
		return report{}, err
	}
	broker, err := o.startBrokerCPUMeter()
	if err != nil {
		return report{}, err
	}
	start := time.Now()
	result, latency, err := o.runQuery(ctx)
	wall := time.Since(start)
	used, usageErr := usageSince(before)
	brokerSeconds, brokerErr := broker.addJobCPUTime(&used, wall)
	usageErr, profileErr := errors.Join(usageErr, brokerErr), stopProfile()
	switch {
	case err != nil:
		return report{}, fmt.Errorf("%s on %s: %w", o.query, o.runner, err)
	case usageErr != nil:
		return report{}, fmt.Errorf("reading the process's resource usage: %w", usageErr)
	case profileErr != nil:
		return report{}, profileErr
	}
	if err := writeMemProfile(o.memProfile); err != nil {
		return report{}, err
	}
	return report{
		Query:              o.query,
		Runner:             o.runner,
		Events:             o.config.Events,
		WallSeconds:        wall.Seconds(),
		CPUSeconds:         used.cpu.Seconds(),
		EventsPerSecond:    eventsPerSecond(o.config.Events, wall),
		EventsPerCPUSecond: eventsPerSecond(o.config.Events, used.cpu),
		MaxRSSBytes:        used.maxRSS,
		ResultChecksum:     result.Checksum(),
		Oracle:             unchecked,

		Checkpoints:          saved.Checkpoints,
		CheckpointPauseMsMax: float64(saved.LongestPause.Microseconds()) / 1000,
		StateBytes:           saved.StateBytes,

		BrokerCPUSeconds: brokerSeconds,
		Latency:          latency,
	}, nil
}

// fillTopic populates the input topic. It does so in a subprocess, because the measurement includes all resources that
// this process has used since it started.
func (o options) fillTopic(ctx context.Context) error {
	if o.brokers == nil {
		return nil
	}
	if full, err := o.inputTopicLocation().Filled(ctx, o.config.Events); full || err != nil {
		return err
	}
	_, err := o.runInSubprocess(ctx, "-fill")
	return err
}

// usageSince returns this process's resource usage plus the usage of its child processes, such as external engines. The
// argument is an earlier reading of the child processes' usage, which is excluded.
func usageSince(before resourceUsage) (resourceUsage, error) {
	used, err := processUsage()
	engine, engineErr := childProcessUsage()
	if engine.cpu > before.cpu {
		used.cpu += engine.cpu - before.cpu
	}
	if engine.maxRSS > before.maxRSS { // otherwise the peak RSS is that of an earlier child process, the compiler
		used.maxRSS = max(used.maxRSS, engine.maxRSS)
	}
	return used, errors.Join(err, engineErr)
}

// prepareRunner downloads and builds what the runner needs. This is not measured.
func (o options) prepareRunner(ctx context.Context) error {
	if p := runnerSetups[o.runner]; p != nil {
		return p(ctx)
	}
	return nil
}

// ensureStateDir creates a temporary state directory, unless one was specified or state is kept in memory.
func (o *options) ensureStateDir() (remove func(), err error) {
	if o.stateBackend != "pebble" || o.config.StateDir != "" {
		return func() {}, nil
	}
	if o.config.StateDir, err = os.MkdirTemp("", "nexmark-state-"); err != nil {
		return nil, fmt.Errorf("-state: %w", err)
	}
	return func() { os.RemoveAll(o.config.StateDir) }, nil
}

// resourceUsage is a process's cumulative resource usage.
type resourceUsage struct {
	cpu    time.Duration // user and system time of all threads
	maxRSS int64         // bytes
}

// eventsPerSecond returns events per second, or 0 if the clock did not advance.
func eventsPerSecond(events int64, d time.Duration) float64 {
	if d <= 0 {
		return 0
	}
	return float64(events) / d.Seconds()
}

// startCPUProfile starts a CPU profile if name is not empty, and returns a function that stops it.
func startCPUProfile(name string) (stop func() error, err error) {
	if name == "" {
		return func() error { return nil }, nil
	}
	f, err := os.Create(name)
	if err != nil {
		return nil, fmt.Errorf("-cpuprofile: %w", err)
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		f.Close()
		return nil, fmt.Errorf("-cpuprofile: %w", err)
	}
	return func() error {
		pprof.StopCPUProfile()
		if err := f.Close(); err != nil {
			return fmt.Errorf("-cpuprofile: %w", err)
		}
		return nil
	}, nil
}

// writeMemProfile writes a profile of all allocations so far to the named file. It does nothing if name is empty.
func writeMemProfile(name string) error {
	if name == "" {
		return nil
	}
	f, err := os.Create(name)
	if err != nil {
		return fmt.Errorf("-memprofile: %w", err)
	}
	runtime.GC() // the profile reflects the last garbage collection
	if err := pprof.Lookup("allocs").WriteTo(f, 0); err != nil {
		f.Close()
		return fmt.Errorf("-memprofile: %w", err)
	}
	if err := f.Close(); err != nil {
		return fmt.Errorf("-memprofile: %w", err)
	}
	return nil
}
