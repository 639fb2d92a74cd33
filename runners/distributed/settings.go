package distributed

import (
	"fmt"
	"hash/fnv"
	"os"
	"path/filepath"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// jobSettings holds the parts of a pipeline that usually come from a program's arguments, and that planFingerprint omits.
// A separately started worker compares them, because it would otherwise run a job with its own arguments.
type jobSettings struct {
	// Locations maps the name of each source and sink to its description, and Dir is the working directory.
	Locations map[string]string `json:"locations"`
	Dir       string            `json:"dir"`
	// Logic is a digest of the SQL and the windowing strategies.
	Logic uint64 `json:"logic,string"`
}

func settingsOf(p *model.Pipeline) *jobSettings {
	s := &jobSettings{Locations: map[string]string{}}
	s.Dir, _ = os.Getwd() // without it, only absolute paths match
	logic := fnv.New64a()
	for _, n := range p.Nodes() {
		if location := engine.Describe(n); location != "" {
			s.Locations[n.Name] = location
		}
		fmt.Fprintf(logic, "%q", plan.LogicOf(n))
		if n.Class == model.Exchange && len(n.Inputs) > 0 {
			fmt.Fprintf(logic, "%q", n.Inputs[0].Windowing.Strategy.String())
		}
	}
	s.Logic = logic.Sum64()
	return s
}

// checkWorker returns an error if the pipeline of a worker differs from the submitted one. s may be nil.
func (s *jobSettings) checkWorker(p *model.Pipeline) error {
	if s == nil {
		return nil
	}
	const remedy = "restart the worker (-work) with the arguments of the job"
	own := settingsOf(p)
	for _, n := range p.Nodes() {
		submitted, local := s.Locations[n.Name], own.Locations[n.Name]
		if submitted != local && s.relativeLocation(n) != own.relativeLocation(n) {
			return fmt.Errorf("%v: %s: the job uses %q, but this worker was started with %q; %s", n.Site, n.Name, submitted, local, remedy)
		}
	}
	if s.Logic != own.Logic {
		return fmt.Errorf("distributed: the job and this worker differ in their SQL, windows or triggers; %s", remedy)
	}
	return nil
}

// relativeLocation returns a location relative to the working directory, which may differ between machines.
func (s *jobSettings) relativeLocation(n *model.Node) string {
	if relative, err := filepath.Rel(s.Dir, s.Locations[n.Name]); err == nil {
		return relative
	}
	return s.Locations[n.Name]
}
