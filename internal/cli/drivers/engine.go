package drivers

import (
	"flag"
	"fmt"

	"github.com/millrace/millrace/internal/cli"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// An engineDriver makes -runner=NAME mean -runner=distributed -engine=NAME. It has no flags of its own.
type engineDriver struct {
	*distributedDriver
	name string // a key of engines
}

func (*engineDriver) AddFlags(*flag.FlagSet) {}

func (d *engineDriver) traits() traits {
	t := d.distributedDriver.traits()
	t.usage = cli.UsageSection{}
	t.extends = cli.Distributed
	return t
}

func (d *engineDriver) configure(setFlags map[string]bool) error {
	if setFlags["engine"] && d.Engine.Declared.Runner != engines[d.name]().Runner {
		return fmt.Errorf("-runner=%s and -engine name different engines; omit -engine", d.name)
	}
	return d.distributedDriver.configure(setFlags)
}

// declare changes the program's options, so it must be called only if this runner is selected.
func (d *engineDriver) declare() { d.Engine.Declared = engines[d.name]() }

func (d *engineDriver) Open(s runners.Settings) (runners.Runner, error) {
	d.declare()
	return d.distributedDriver.Open(s)
}

func (d *engineDriver) explain(p *model.Pipeline) (string, error) {
	d.declare()
	return d.distributedDriver.explain(p)
}
