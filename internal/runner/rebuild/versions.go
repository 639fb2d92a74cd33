package rebuild

import (
	"fmt"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// fillVersions fills each new temporal join from the table that stores its versions. Until the join's own checkpoint, the
// join counts as new, so an interrupted upgrade fills it again.
func (r *Records) fillVersions(to Saver) error {
	for _, in := range r.upgrade.Inputs {
		if !r.upgrade.Work(in).FillsVersions {
			continue
		}
		to.Advance()
		if err := r.fillJoin(to, in.Consumer); err != nil {
			return fmt.Errorf("filling %s: %w", in.Node.Name, err)
		}
		to.Advance()
	}
	return nil
}

func (r *Records) fillJoin(to Saver, join model.Consumer) error {
	// The table and the join read the same stream side by side, so the pipeline has no path between them.
	from := to.Source()
	rows, stored := plan.TableOfVersions(from.Plan.Pipeline, join.Node.Inputs[join.Port])
	detour, table := from.Plan.Detour(rows, stored.Convert, join)
	from.Plan = detour

	j := newJob(from)
	j.addTables([]*model.Node{table.Head})
	j.addEdges([]model.Consumer{table.Head.Outputs[0].Consumers[0], join})
	return r.fill(j, detourSaver{to, table}, "rebuilding", func(j *job) error {
		return to.Commit(func(n *model.Node) bool { return n == join.Node }, func(id uint64) ([]Snapshot, error) {
			snapshots, err := r.snapshot(j, id)
			for _, s := range snapshots {
				s.Tallies = nil // a replay is not input
			}
			return snapshots, err
		})
	})
}

// A detourSaver is a Saver for a plan with a stage that the pipeline lacks.
type detourSaver struct {
	Saver
	table *plan.Stage
}

func (s detourSaver) NewUpgradeTask(cfg engine.Config) (*engine.Task, error) {
	if cfg.Stage == s.table {
		return engine.NewTask(cfg)
	}
	return s.Saver.NewUpgradeTask(cfg)
}
