package distributed_test

import (
	"cmp"
	"flag"

	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/distributed"
)

// A companyDriver adds the defaults of a company's cluster.
type companyDriver struct{}

func (companyDriver) AddFlags(*flag.FlagSet) {}

func (companyDriver) Wraps() string { return "distributed" }

func (companyDriver) Open(s runners.Settings) (runners.Runner, error) {
	r := s.Wrapped.(distributed.Runner)
	r.Workers = cmp.Or(r.Workers, "process:/opt/jobs/boot")
	r.KeyGroups = cmp.Or(r.KeyGroups, 64)
	return r, nil
}

func Example_wrapper() {
	runners.Register("company", func() runners.Driver { return companyDriver{} })
}
