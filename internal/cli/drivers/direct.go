package drivers

import (
	"context"
	"flag"

	"github.com/millrace/millrace/internal/cli"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

func init() {
	runners.Register(cli.Direct, func() runners.Driver { return &directDriver{newOptions()} })
}

// A directDriver configures the direct runner. Package cli defines its flags, because package local has them too.
type directDriver struct{ Options }

func (*directDriver) AddFlags(*flag.FlagSet) {}

func (d *directDriver) Open(s runners.Settings) (runners.Runner, error) {
	o := d.with(s)
	return directRunner{o.Runner(), o.Options}, nil
}

func (d *directDriver) openForWrapper(s runners.Settings) (runners.Runner, error) {
	return d.with(s).Runner(), nil
}

func (d *directDriver) traits() traits {
	return traits{monitorsItself: true, storedSchemas: d.StoredSchemas, run: d.Run}
}

func (d *directDriver) configure(setFlags map[string]bool) error { return d.Configure(setFlags, nil) }

func (d *directDriver) explain(p *model.Pipeline) (string, error) { return d.Explain(p) }

// A directRunner refuses the flags that have no effect.
type directRunner struct {
	runners.Runner
	options cli.Options
}

func (r directRunner) Submit(ctx context.Context, p *model.Pipeline) (runners.Job, error) {
	if err := r.options.CheckStateOptions(); err != nil {
		return nil, err
	}
	return r.Runner.Submit(ctx, p)
}
