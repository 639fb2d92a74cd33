package runners

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/model"
)

// A Runner executes pipelines. The Runner types of the packages direct, kafka and distributed implement it. Millrace's
// engine is internal, so any other implementation delegates to one of them; see docs/runners/custom.md.
//
// Explain and Submit compare the needs of the pipeline with the runner's capabilities, as package needs does. Package
// testing/runnertest checks an implementation.
type Runner interface {
	// Capabilities returns what the runner supports with its current settings. It does no I/O.
	Capabilities() Capabilities
	// Explain describes the stages of p, its guarantees and its unmet needs. It does no I/O. It returns an error if an
	// unmet need prevents the job from starting.
	Explain(p *model.Pipeline) (string, error)
	// Submit starts p, and returns without waiting for its end. It returns an error if an unmet need prevents the job from
	// starting. Other unmet needs are logged, and listed in the job's reports. The job is aborted when ctx is done.
	Submit(ctx context.Context, p *model.Pipeline) (Job, error)
}

// A Driver configures a runner from a command line. Each execution of a program has its own Driver.
type Driver interface {
	// AddFlags defines the runner's own flags. On a program's command line, the flags of a runner that is not part of
	// Millrace have its name as a prefix: the flag "region" of the runner "cloud" is -cloud-region.
	AddFlags(fs *flag.FlagSet)
	// Open checks the flags and the settings, and returns the runner. It must reject a setting that it cannot apply. It
	// does no I/O, and may be called several times. In a program without a command line, the flags keep their defaults.
	Open(Settings) (Runner, error)
}

// A Wrapper is a [Driver] that extends one of Millrace's runners. A program accepts all flags and options of that runner,
// which its errors may advise, and passes the configured runner to Open in [Settings.Wrapped].
type Wrapper interface {
	Driver
	// Wraps returns "direct", "kafka" or "distributed".
	Wraps() string
}

// Settings are the options of a program that apply to any runner. The fields of millrace.Options with the same names
// document them. A zero value selects the runner's default.
type Settings struct {
	Parallelism       int
	CheckpointEvery   time.Duration
	Restore           string
	AllowDroppedState bool
	Logger            *slog.Logger
	// Arguments are the program's command line, from which workers in other processes build the same pipeline.
	Arguments []string
	// Wrapped is set for a [Wrapper]. It is a direct.Runner, kafka.Runner or distributed.Runner that has all options of the
	// program, including those above. Open must return it, a modified copy, or a type that embeds one.
	Wrapped Runner
}

var (
	registryMu sync.Mutex
	registry   = map[string]func() Driver{}
)

// namePattern excludes hyphens, so that the prefixed flags of two runners cannot collide.
var namePattern = regexp.MustCompile(`^[a-z][a-z0-9]*$`)

// Register makes a runner available as a value of -runner and of millrace.Options.Runner. Call it from an init function.
// It panics if the name is taken, or is not a lowercase letter followed by lowercase letters and digits.
//
// Package millrace registers "direct", "kafka" and "distributed". It also accepts "flink" and "spark" for the last, unless
// a runner is registered with that name.
func Register(name string, newDriver func() Driver) {
	registryMu.Lock()
	defer registryMu.Unlock()
	switch {
	case !namePattern.MatchString(name):
		panic(fmt.Sprintf("runners.Register: invalid name %q; use a lowercase letter, followed by lowercase letters and digits", name))
	case newDriver == nil:
		panic(fmt.Sprintf("runners.Register: the function of the runner %q is nil", name))
	case registry[name] != nil:
		panic(fmt.Sprintf("runners.Register: the runner %q is already registered; choose another name", name))
	}
	registry[name] = newDriver
}

// Registered returns the sorted names of the registered runners.
func Registered() []string {
	registryMu.Lock()
	defer registryMu.Unlock()
	return slices.Sorted(maps.Keys(registry))
}

// NewDriver returns a new driver of the runner with that name, or false if none is registered.
func NewDriver(name string) (Driver, bool) {
	registryMu.Lock()
	newDriver := registry[name]
	registryMu.Unlock()
	if newDriver == nil {
		return nil, false
	}
	return newDriver(), true
}
