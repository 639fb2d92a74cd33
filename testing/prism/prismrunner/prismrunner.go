// Package prismrunner registers the runner "prism", which starts Prism in this process and submits jobs to it.
//
// Invariant: it uses only Millrace's public packages, like a runner from any other module.
package prismrunner

import (
	"context"
	"errors"
	"flag"
	"sync"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/distributed"
	"github.com/millrace/millrace/testing/prism"
)

func init() {
	runners.Register("prism", func() runners.Driver { return new(driver) })
}

type driver struct{ keyGroups int }

func (d *driver) AddFlags(fs *flag.FlagSet) {
	fs.IntVar(&d.keyGroups, "key-groups", 3, "`number` of key groups")
}

func (d *driver) Open(s runners.Settings) (runners.Runner, error) {
	if s.Restore != "" || s.Parallelism != 0 {
		return nil, errors.New("-restore and -parallelism are not supported; omit them")
	}
	return runner{distributed.Runner{
		Declared:        distributed.PrismCapabilities(),
		KeyGroups:       d.keyGroups,
		CheckpointEvery: s.CheckpointEvery,
		AllowDropped:    s.AllowDroppedState,
		Logger:          s.Logger,
	}}, nil
}

// A runner has the methods Capabilities and Explain of the embedded runner.
type runner struct{ distributed.Runner }

func (r runner) Submit(ctx context.Context, p *model.Pipeline) (runners.Job, error) {
	endpoint, err := startPrism()
	if err != nil {
		return nil, err
	}
	r.Endpoint = endpoint
	return r.Runner.Submit(ctx, p)
}

// startPrism starts one job service for all jobs of the process.
var startPrism = sync.OnceValues(func() (string, error) { return prism.Start(context.Background()) })
