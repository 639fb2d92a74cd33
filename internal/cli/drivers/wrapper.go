package drivers

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/internal/cli"
	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// A wrappable is the driver of one of Millrace's runners.
type wrappable interface {
	driver
	// openForWrapper is like Open, but returns the runner's public type, and does not require the settings that a wrapper
	// may add, such as addresses.
	openForWrapper(runners.Settings) (runners.Runner, error)
}

// A wrapperDriver adapts a [runners.Wrapper]. The wrapped driver applies the program's options, so a new flag of that
// driver works for all its wrappers.
type wrapperDriver struct {
	*externalDriver
	wrappedName string
	wrapped     wrappable
}

func newWrapperDriver(name string, w runners.Wrapper) *wrapperDriver {
	registered, _ := runners.NewDriver(w.Wraps())
	wrapped, ok := registered.(wrappable)
	if !ok { // like an invalid registration, this fails every execution of the program
		panic(fmt.Sprintf(`millrace: the runner %q wraps %q; its method Wraps must return "direct", "kafka" or "distributed"`, name, w.Wraps()))
	}
	return &wrapperDriver{newExternalDriver(name, w), w.Wraps(), wrapped}
}

func (d *wrapperDriver) bind(o Options) {
	d.externalDriver.bind(o)
	d.wrapped.bind(o)
}

func (d *wrapperDriver) configure(setFlags map[string]bool) error {
	return d.wrapped.configure(setFlags)
}

func (d *wrapperDriver) Open(s runners.Settings) (runners.Runner, error) {
	wrapped, err := d.wrapped.openForWrapper(s)
	if err != nil {
		return nil, err
	}
	s.Wrapped = wrapped
	return d.openRegistered(s)
}

func (d *wrapperDriver) explain(p *model.Pipeline) (string, error) {
	return d.openAndExplain(d, p)
}

func (d *wrapperDriver) traits() traits {
	t := d.wrapped.traits()
	t.usage = d.externalDriver.traits().usage
	t.extends = d.wrappedName
	t.storedSchemas = d.storedSchemas

	// The wrapped driver's function would bypass the wrapper.
	t.run = nil
	if *d.Work {
		t.run = d.runWorker
	} else if portable, ok := d.wrapped.(*distributedDriver); ok && portable.jar.name != "" {
		t.run = portable.jarWriter(d)
	}
	return t
}

// storedSchemas prefers the wrapper's runner, because the wrapper may have named the Kafka application.
func (d *wrapperDriver) storedSchemas(ctx context.Context) (resolved.Record, error) {
	r, err := d.Open(d.settings())
	if err != nil {
		return resolved.Record{}, err
	}
	if store, ok := r.(interface {
		StoredSchemas(context.Context) (resolved.Record, error)
	}); ok {
		return store.StoredSchemas(ctx)
	}
	return d.wrapped.traits().storedSchemas(ctx)
}

func (d *wrapperDriver) runWorker(ctx context.Context, p *model.Pipeline) (runners.Report, error) {
	r, err := d.Open(d.settings())
	if err != nil {
		return cli.WaitForJob(nil, err)
	}
	w, ok := r.(worker)
	if !ok {
		return cli.WaitForJob(nil, fmt.Errorf("-runner=%s does not support -work, because its type %T does not embed a distributed.Runner; omit the flag", d.name, r))
	}
	return d.workUntilStopped(ctx, w, p)
}
