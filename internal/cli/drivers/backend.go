package drivers

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/cli"
	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// A Backend runs pipelines on the runner that its options select. It implements [cli.Backend] and [cli.Upgrader].
type Backend struct {
	options Options
	names   []string // the sorted keys of drivers
	drivers map[string]driver
}

// NewBackend returns a backend with a driver of each registered runner.
func NewBackend(o Options) Backend {
	b := Backend{options: o, drivers: map[string]driver{}}
	for _, name := range runners.Registered() {
		registered, _ := runners.NewDriver(name)
		b.drivers[name] = adapt(name, registered)
	}

	// The drivers that extend this one need the values of its flags.
	portable := b.drivers[cli.Distributed].(*distributedDriver)
	for _, d := range b.drivers {
		if w, ok := d.(*wrapperDriver); ok && w.wrappedName == cli.Distributed {
			w.wrapped = portable
		}
	}

	// These names are not in the registry, because a program may register them itself.
	for _, name := range []string{"flink", "spark"} {
		if b.drivers[name] == nil {
			b.drivers[name] = &engineDriver{portable, name}
		}
	}
	b.names = slices.Sorted(maps.Keys(b.drivers))
	for _, d := range b.drivers {
		d.bind(o)
	}
	return b
}

func adapt(name string, registered runners.Driver) driver {
	switch d := registered.(type) {
	case driver:
		return d
	case runners.Wrapper:
		return newWrapperDriver(name, d)
	}
	return newExternalDriver(name, registered)
}

func (b Backend) name() string { return cmp.Or(*b.options.Name, cli.Direct) }

func (b Backend) lookup(name string) (driver, error) {
	d, ok := b.drivers[cmp.Or(name, cli.Direct)]
	if !ok {
		return nil, fmt.Errorf("unknown runner %q, allowed: %s; for another runner, the program must import its package", name, strings.Join(b.names, ", "))
	}
	return d, nil
}

// traits returns those of the selected runner, or none if it is unknown.
func (b Backend) traits() traits {
	if d, ok := b.drivers[b.name()]; ok {
		return d.traits()
	}
	return traits{}
}

// Role implements [cli.Backend].
func (b Backend) Role() cli.Role {
	t := b.traits()
	isWorker := *b.options.Work
	return cli.Role{Runner: cmp.Or(t.extends, b.name()), Worker: isWorker, NoResults: isWorker || t.noResults, InApplication: t.inApplication}
}

// AddFlags implements [cli.Backend]. It defines -runner, and the flags of all runners.
func (b Backend) AddFlags(fs *flag.FlagSet) {
	b.addRunnerFlag(fs)
	for _, name := range b.names {
		b.drivers[name].AddFlags(fs)
	}
}

// AddOptionFlags is like AddFlags, but omits the flags of jars and of registered runners. Their values are not in the program's
// options, so they would be lost with this backend.
func (b Backend) AddOptionFlags(fs *flag.FlagSet) {
	b.addRunnerFlag(fs)
	b.drivers[cli.Kafka].AddFlags(fs)
	b.drivers[cli.Distributed].(*distributedDriver).addEngineFlags(fs)
}

func (b Backend) addRunnerFlag(fs *flag.FlagSet) {
	*b.options.Name = b.name()
	usage := "the `runner`, one of " + strings.Join(b.names, ", ") + ": direct is this process, kafka all processes with the same -app, and distributed any portable runner, such as flink or spark (default direct)"
	fs.Func("runner", usage, b.selectRunner)
}

func (b Backend) selectRunner(name string) error {
	if b.options.isLaunched() { // the flag names the runner that has submitted the job
		return nil
	}
	if _, err := b.lookup(name); err != nil {
		return err
	}
	*b.options.Name = name
	return nil
}

// UsageSections returns the sections of -h for the flags of the runners.
func (b Backend) UsageSections() (sections []cli.UsageSection) {
	for _, name := range b.names {
		sections = append(sections, b.drivers[name].traits().usage)
	}
	return b.withExtendingRunners(append(sections, clusterUsage))
}

// withExtendingRunners adds to each section the runners that extend one of its runners, because they have its flags too.
func (b Backend) withExtendingRunners(sections []cli.UsageSection) []cli.UsageSection {
	for i, section := range sections {
		for _, name := range b.names {
			if slices.Contains(section.Runners, b.drivers[name].traits().extends) {
				sections[i].Runners = append(slices.Clip(sections[i].Runners), name)
			}
		}
	}
	return sections
}

// Configure clears the options that the program set as defaults but that the selected runner does not support. It
// returns an error if such an option was set on the command line.
func (b Backend) Configure(setFlags map[string]bool, args []string) error {
	b.options.Engine.Arguments = args
	selected, err := b.lookup(b.name())
	if err != nil {
		return err
	}
	if err := selected.configure(setFlags); err != nil {
		return err
	}
	if _, err := selected.Open(b.options.settings()); err != nil {
		return err
	}
	return b.checkRunnerFlags()
}

// driverFor returns the selected driver if p and the flags are valid. A program that parses its own flags does not call Configure.
func (b Backend) driverFor(p *model.Pipeline) (driver, error) {
	d, err := b.lookup(b.name())
	if err != nil {
		return nil, err
	}
	return d, cmp.Or(cli.Validate(p), b.checkRunnerFlags())
}

// open returns the selected runner if p and the options are valid.
func (b Backend) open(p *model.Pipeline) (runners.Runner, error) {
	d, err := b.driverFor(p)
	if err != nil {
		return nil, err
	}
	return d.Open(b.options.settings())
}

// Explain implements [cli.Backend].
func (b Backend) Explain(p *model.Pipeline) (string, error) {
	d, err := b.driverFor(p)
	if err != nil {
		return "", err
	}
	return d.explain(p)
}

// A differ is a runner that can compare a pipeline with the state that it stores.
type differ interface {
	Diff(context.Context, *model.Pipeline) (*runners.PlanDiff, error)
}

// Diff implements [cli.Backend]. Unless the runner is a [differ], it reads the state directory or the savepoint.
func (b Backend) Diff(ctx context.Context, p *model.Pipeline) (*runners.PlanDiff, error) {
	r, err := b.open(p)
	if err != nil {
		return nil, err
	}
	if d, ok := r.(differ); ok {
		return d.Diff(ctx, p)
	}
	return b.options.Diff(ctx, p)
}

// StoredSchemas implements [cli.Backend].
func (b Backend) StoredSchemas(ctx context.Context) (resolved.Record, error) {
	if read := b.traits().storedSchemas; read != nil {
		return read(ctx)
	}
	return resolved.Record{}, nil
}
