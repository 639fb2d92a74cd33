package rebuild

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/poison"
	"github.com/millrace/millrace/internal/runner/totals"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// A Source gives access to the tables of a checkpoint.
type Source struct {
	// Context is handed to user code.
	Context context.Context
	Plan    *plan.Plan
	// State holds the entries of Cells. It is only read.
	State backend.SpillStore
	Cells []checkpoint.Cell
	// Totals identifies the quarantined rows, which a replay must withhold again.
	Totals totals.ByTransform
	// Parallelism is the number of goroutines that may verify tables. Below 2, all work is in the caller's goroutine.
	Parallelism int
	// Progress is called regularly. An error ends the work.
	Progress func(runners.RebuildReport) error
}

// A job runs a subgraph of the pipeline. Its first stages are tables, which only emit; the others receive elements.
type job struct {
	Source
	graph engine.Subgraph
	taps  []*engine.Tap
	// tasks holds the task of each stage, or nil. The stages are in topological order.
	tasks  []*engine.Task
	tables []*model.Node
	// quarantined filters the input of each transform. If it is nil, the tasks use the job's own ledger.
	quarantined engine.QuarantineLedger
	// afterStep, if set, is called for each task once it has processed all elements that were sent to it.
	afterStep func(*engine.Task) error
	// failures, if set, lets the tasks withhold failing rows until the snapshot. A join that is filled from one table after
	// the other passes through states that never existed.
	failures *engine.RowFailures
	// keepsFailures is set if the rows that still fail at the snapshot are not an error.
	keepsFailures bool
}

func (j *job) remainingFailures() []engine.RowFailure {
	if j.failures == nil {
		return nil
	}
	return j.failures.Remaining()
}

// batchSize is the number of records that a task sends at a time, and outboxBatches the number of batches that it may hold.
const (
	batchSize     = 1024
	outboxBatches = 64
)

func newJob(from Source) *job {
	j := &job{
		Source: from, quarantined: poison.NewReplayLedger(from.Totals),
		graph: engine.Subgraph{
			Edges: map[model.Consumer]bool{}, Rebuilt: map[*model.Node]bool{}, Bypassed: map[*model.Node]bool{}, Wanted: map[*engine.Tap]bool{},
		},
	}
	if poison.HasWithheldRows(from.Context) {
		j.failures = new(engine.RowFailures)
		j.keepsFailures = true
	}
	return j
}

func (j *job) addEdges(edges []model.Consumer) {
	for _, edge := range edges {
		j.graph.Edges[edge] = true
	}
}

func (j *job) addTables(tables []*model.Node) {
	for _, n := range tables {
		if !slices.Contains(j.tables, n) {
			j.tables = append(j.tables, n)
		}
	}
}

// receives reports whether elements reach n.
func (j *job) receives(n *model.Node) bool {
	for port := range n.Inputs {
		if j.graph.Edges[model.Consumer{Node: n, Port: port}] {
			return true
		}
	}
	return false
}

// build creates the tasks. The newTask function receives a Config with a Store for the stages of tables, and must add a
// Store for the other stages if they have state.
func (j *job) build(newTask func(engine.Config) (*engine.Task, error)) (err error) {
	j.tasks = make([]*engine.Task, len(j.Plan.Stages))
	pools := map[model.Consumer]*batchPool{}
	for _, s := range j.Plan.Stages {
		cfg := engine.Config{
			Context: j.Context, Stage: s, Of: 1, KeyGroups: backend.DefaultKeyGroups, BatchSize: batchSize, Subgraph: &j.graph, Taps: j.taps,
			Ledger: j.quarantined, Outbox: outboxBatches,
			Drain: func() error { return j.drain(s.ID) },
			Pool: func(n *model.Node, port int) engine.Pool {
				edge := model.Consumer{Node: n, Port: port}
				if pools[edge] == nil {
					pools[edge] = new(batchPool)
				}
				return pools[edge]
			},
		}
		if j.failures != nil {
			cfg.OnRowFailure = j.failures.Add
		}
		if slices.Contains(j.tables, s.Head) {
			cfg.Store = j.savedStore()
			cfg.Store.EnableSpilling(&backend.SpillConfig{Store: j.State, Bytes: math.MaxInt64 / 4})
		} else if !j.receives(s.Head) {
			continue
		}
		if j.tasks[s.ID], err = newTask(cfg); err != nil {
			return err
		}
	}
	return nil
}

// savedStore returns a store that is only for reading the checkpoint's state.
func (j *job) savedStore() *backend.Store {
	cell := func(name string) (c checkpoint.Cell) {
		if i := slices.IndexFunc(j.Cells, func(c checkpoint.Cell) bool { return c.Name == name }); i >= 0 {
			c = j.Cells[i]
		}
		return c // no state has the ID 0, so a missing one is empty
	}
	store := backend.NewStore(func(name string) uint32 { return cell(name).ID }, backend.DefaultKeyGroups, 0, 1)
	store.EnableSchemaMigration(func(name string) []string { return cell(name).Schemas })
	return store
}

// each calls f for each task in topological order, until it returns an error.
func (j *job) each(f func(*engine.Task) error) error {
	for _, t := range j.tasks {
		if t == nil {
			continue
		}
		if err := f(t); err != nil {
			return err
		}
	}
	return nil
}

func (j *job) begin() error { return j.each((*engine.Task).Begin) }

func (j *job) close() (err error) {
	_ = j.each(func(t *engine.Task) error {
		err = errors.Join(err, t.Close())
		return nil
	})
	return err
}

// deliver passes all elements that are in flight through the subgraph. It discards watermarks and barriers.
func (j *job) deliver() error { return j.deliverFrom(0) }

// deliverFrom is like deliver, for the stages from first on.
func (j *job) deliverFrom(first int) error {
	for _, t := range j.tasks[first:] {
		if t == nil {
			continue
		}
		if j.afterStep != nil {
			if err := j.afterStep(t); err != nil {
				return err
			}
		}
		t.Flush()
		if err := j.sendOutbox(t); err != nil {
			return err
		}
	}
	return nil
}

// drain delivers the output of a stage that is in the middle of a batch.
func (j *job) drain(stage int) error {
	if err := j.sendOutbox(j.tasks[stage]); err != nil {
		return err
	}
	return j.deliverFrom(stage + 1)
}

func (j *job) sendOutbox(t *engine.Task) error {
	for _, e := range t.Outbox() {
		m := e.Message
		if m.Batch == nil {
			continue
		}
		if err := j.tasks[e.Stage].Receive(engine.Message{Channel: m.Channel, Port: m.Port, Batch: m.Batch, Rows: m.Rows, Watermark: model.MinTimestamp}); err != nil {
			return err
		}
	}
	return nil
}

// replay emits the rows of a table that are in the key groups [first, end). The report describes the work.
func (j *job) replay(table *model.Node, first, end int, report runners.RebuildReport) (engine.Replayed, error) {
	t := j.tasks[slices.IndexFunc(j.Plan.Stages, func(s *plan.Stage) bool { return s.Head == table })]
	report.Name = table.Name
	replayed, err := t.Replayer().Replay(first, end, func(rows int64) error {
		report.Rows = rows
		if err := j.Progress(report); err != nil {
			return err
		}
		return j.deliver()
	})
	switch {
	case IsUserError(err):
		err = fmt.Errorf("replaying the stored rows of %s: %w\n%s", table.Name, err, failedRowAdvice)
	case err != nil && !errors.Is(err, runners.ErrStopped):
		err = fmt.Errorf("replaying the stored rows of %s: %w", table.Name, err)
	}
	return replayed, err
}

const failedRowAdvice = "an upgrade does not quarantine stored rows; make the function handle the row, or filter the row out before it"

// IsUserError reports whether a replay has failed in user code.
func IsUserError(err error) bool { return errors.As(err, new(*model.UserError)) }

// A Snapshot is a task's part of a checkpoint.
type Snapshot struct {
	*engine.Snapshot
	Stage *plan.Stage
	// Changes is nil for the stage of a replayed table, whose state and watermarks stay as they are.
	Changes *backend.Changes
}

// snapshot makes all tasks flush their output, prepare their sinks and save their state.
func (j *job) snapshot(id uint64) (all []Snapshot, err error) {
	err = j.each(func(t *engine.Task) error {
		if err := j.deliver(); err != nil {
			return err
		}
		s, err := j.snapshotTask(t, id)
		if s.Snapshot != nil {
			all = append(all, s)
		}
		return err
	})
	if err != nil || j.keepsFailures {
		return all, err
	}
	if remaining := j.remainingFailures(); len(remaining) > 0 {
		return all, fmt.Errorf("replaying the stored rows: %w\n%s", remaining[0].Err, failedRowAdvice)
	}
	return all, nil
}

func (j *job) snapshotTask(t *engine.Task, id uint64) (Snapshot, error) {
	err := t.InjectBarrier(id)
	s := Snapshot{Snapshot: t.Snapshot(), Stage: t.Stage()}
	if t.Store() == nil || slices.Contains(j.tables, t.Stage().Head) {
		return s, err
	}
	for done := false; err == nil && !done; {
		done, err = t.Store().Save(math.MaxInt32)
	}
	changes := t.Store().Changes()
	s.Changes = &changes
	return s, err
}

// A batchPool holds the free batches of one input.
type batchPool struct{ free []any }

func (p *batchPool) Put(batch any) { p.free = append(p.free, batch) }

func (p *batchPool) Get() (batch any) {
	if n := len(p.free) - 1; n >= 0 {
		batch, p.free = p.free[n], p.free[:n]
	}
	return batch
}
