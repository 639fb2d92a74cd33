package drivers

import (
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/cli"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/needs"
)

// An externalDriver adapts the driver of a runner that is not part of Millrace.
type externalDriver struct {
	Options
	name   string
	driver runners.Driver
	flags  *flag.FlagSet // without the prefix
}

func newExternalDriver(name string, d runners.Driver) *externalDriver {
	// Defining the flags also sets their defaults, which a job without a command line needs too.
	flags := flag.NewFlagSet(name, flag.ContinueOnError)
	d.AddFlags(flags)
	return &externalDriver{name: name, driver: d, flags: flags}
}

func (d *externalDriver) prefixed(f *flag.Flag) string { return d.name + "-" + f.Name }

func (d *externalDriver) AddFlags(fs *flag.FlagSet) {
	d.flags.VisitAll(func(f *flag.Flag) { fs.Var(f.Value, d.prefixed(f), f.Usage) })
}

func (d *externalDriver) flagNames() (names []string) {
	d.flags.VisitAll(func(f *flag.Flag) { names = append(names, d.prefixed(f)) })
	return names
}

func (d *externalDriver) unsupported() []cli.Setting {
	return slices.Concat(d.unsharedSettings(), d.DebugSettings())
}

func (d *externalDriver) unsupportedError(flags string) error {
	return fmt.Errorf("-runner=%s does not support %s; omit it, and see -runner=%[1]s -h for the runner's own flags. If the runner delegates to one that has the flag, its driver can implement runners.Wrapper", d.name, flags)
}

func (d *externalDriver) Open(s runners.Settings) (runners.Runner, error) {
	if set := describeSetFlags(d.unsupported()); set != "" {
		return nil, d.unsupportedError(set)
	}
	return d.openRegistered(s)
}

func (d *externalDriver) openRegistered(s runners.Settings) (runners.Runner, error) {
	r, err := d.driver.Open(s)
	if err != nil {
		return nil, fmt.Errorf("-runner=%s: %w", d.name, err)
	}
	return r, nil
}

func (d *externalDriver) traits() traits {
	return traits{usage: cli.UsageSection{Title: "Runner " + d.name, Runners: []string{d.name}, Flags: strings.Join(d.flagNames(), " ")}}
}

func (d *externalDriver) configure(setFlags map[string]bool) error {
	cli.ClearDefaults(d.unsupported(), setFlags)

	// The driver does not receive these flags, and must not appear to apply one such as -tls-ca.
	for _, section := range []cli.UsageSection{kafkaUsage, distributedUsage, clusterUsage} {
		for name := range strings.FieldsSeq(section.Flags) {
			if setFlags[name] {
				return d.unsupportedError("-" + name)
			}
		}
	}
	return nil
}

func (d *externalDriver) explain(p *model.Pipeline) (string, error) {
	return d.openAndExplain(d, p)
}

func (o Options) openAndExplain(d runners.Driver, p *model.Pipeline) (string, error) {
	r, err := d.Open(o.settings())
	if err != nil {
		return "", err
	}
	if err := needs.Unmet(p, r.Capabilities()).Err(); err != nil {
		return "", err
	}
	return r.Explain(p)
}
