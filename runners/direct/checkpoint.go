package direct

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/checkpoint"
	"github.com/millrace/millrace/internal/control"
	"github.com/millrace/millrace/internal/drive"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/cells"
	"github.com/millrace/millrace/internal/fit"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
)

// Checkpoints configures how a run survives the end of its process. With a Dir, the run
// saves all its state there from time to time, together with the positions of its sources.
// Sinks commit what they wrote only after the checkpoint that covers it is durable. A run
// that finds a checkpoint in Dir goes on from it.
type Checkpoints struct {
	// Dir is the state directory. It belongs to this pipeline alone. "" keeps everything in
	// memory only.
	Dir string
	// Every is the time from the start of one checkpoint to the start of the next; 0 means
	// 10 s.
	Every time.Duration
	// MinPause is the least time between the end of one checkpoint and the start of the next.
	MinPause time.Duration
	// Timeout is how long a checkpoint may take to come through all tasks. After that it is
	// given up, and has failed. 0 means 10 min.
	Timeout time.Duration
	// Tolerate is how many checkpoints in a row may fail without failing the run. The next
	// checkpoint covers what a failed one had; until then, sinks do not commit it.
	Tolerate int
	// Retain is how many checkpoints are kept; 0 means 2.
	Retain int
	// Memory is about how many bytes all tasks together may use for state by key and for the
	// cache of state on disk; 0 means [DefaultMemory].
	Memory int64

	// Restore names the checkpoint that the run begins from: its directory, a state directory,
	// or the URL that checkpoints were shipped to. The run copies it to Dir, which must not
	// have state yet, and leaves the original unchanged. A URL means the newest checkpoint,
	// unless it ends in #NAME or #NUMBER.
	Restore string
	// Ship is the URL of an object store, as package objectstore opens it. The run copies each
	// durable checkpoint there, in case the machine is lost. That delays no checkpoint, and
	// fails none. The URL must belong to this state directory alone; Retain applies there,
	// too. A run that ends waits up to a minute for its last checkpoint to be shipped.
	Ship string
	// CommitShipped makes sinks commit only after their checkpoint is shipped. Results are
	// then exactly once even if the machine is lost, but wait for the object store. A
	// checkpoint that is not shipped within Timeout has failed.
	CommitShipped bool
	// AllowDropped lets a run start that loses saved state, because no transform has its name
	// any more, or output that somebody removed before it was committed. Otherwise such a run
	// does not start.
	AllowDropped bool
	// AllowChangedIO lets a run start whose sources or sinks have another place or form than
	// in the checkpoint, for example because files were moved. A [source.Movable] is read on
	// at the new place, and a sink writes there from now on. Otherwise such a run does not
	// start.
	AllowChangedIO bool

	ships         *ships        // set by Run
	fs            vfs.FS        // for tests
	shippingPause time.Duration // for tests
}

func (c Checkpoints) fileSystem() vfs.FS {
	if c.fs == nil {
		return vfs.Default
	}
	return c.fs
}

// checkpoints takes a run's checkpoints, in a goroutine of its own. The scheduler does the
// tasks' part of the work (crossing.go).
//
// Exactly-once rests on this order: sinks prepare at the barrier; the checkpoint contains
// what they prepared; they commit after the checkpoint is durable, and again when a run
// goes on from it.
type checkpoints struct {
	run   *run
	cfg   Checkpoints
	store *checkpoint.Store
	fit   *fit.Fit          // how the run goes on from the checkpoint in the directory
	ids   map[string]uint32 // cell numbers, by cell name
	cells []checkpoint.Cell
	// What sinks prepared and have not committed (giveup.go).
	carried, owed map[*model.Node][]sink.Committable
	ended         map[*model.Node][]source.Split // that sources have not acknowledged yet
	tried         map[*model.Node]bool           // sinks that failed to commit what is owed
	// Requests from outside the run (asked.go).
	server    *control.Server
	asked     chan question
	over      chan struct{}        // closed when no more requests are answered
	draining  *question            // asked for the end of the input, and waits for it; or nil
	drains    bool                 // the input is being ended (drain.go)
	savepoint string               // the name of the next checkpoint
	lastID    uint64               // the last number given to a checkpoint
	newest    *checkpoint.Manifest // the last checkpoint taken
	shipping  bool                 // checkpoints are shipped
	crossing  *crossing            // under way, or late; nil once its parts are gathered
	taken     atomic.Int64
	last      atomic.Int64 // nanoseconds
	mu        sync.Mutex
	failed    failures // guarded by mu
	settling  settling
}

func openCheckpoints(r *run) (*checkpoints, error) {
	c := &checkpoints{
		run: r, cfg: r.cfg.Checkpoints, lastID: r.lastID, ids: map[string]uint32{}, fit: fit.Fresh(r.plan),
		carried: map[*model.Node][]sink.Committable{}, owed: map[*model.Node][]sink.Committable{},
		tried: map[*model.Node]bool{}, ended: map[*model.Node][]source.Split{},
		asked: make(chan question), over: make(chan struct{}),
	}
	driver := r.host.Driver
	if c.cfg.fs == nil && driver != nil {
		c.cfg.fs = driver.FS()
	}
	c.cfg.fs = c.cfg.fileSystem()
	if c.cfg.Every <= 0 {
		c.cfg.Every = 10 * time.Second
	}
	if c.cfg.Retain <= 0 {
		c.cfg.Retain = 2
	}
	if c.cfg.Timeout <= 0 {
		c.cfg.Timeout = commitLimit
	}
	if err := c.refuse(); err != nil {
		return nil, refusal{err}
	}
	store, err := checkpoint.Open(c.cfg.fs, c.cfg.Dir, checkpoint.Options{
		KeyGroups: cells.DefaultKeyGroups, Retain: c.cfg.Retain, Logger: r.cfg.Logger, Synchronous: driver != nil,
		CacheBytes: c.cfg.cacheBytes(), Wait: 3 * time.Second,
		Accept: c.accept,
	})
	if err != nil {
		return nil, err
	}
	c.store = store
	if err = c.takeCells(); err == nil {
		err = c.beginShipping()
	}
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return c, nil
}

// accept goes on from the checkpoint in the directory, or says why the pipeline cannot.
func (c *checkpoints) accept(in checkpoint.Inspection) error {
	diff, err := fit.Compare(c.run.plan, in, c.cfg.allowed())
	if err != nil {
		return err
	}
	if err := diff.Err(c.cfg.AllowDropped); err != nil {
		return refusal{err}
	}
	log := c.run.cfg.Logger
	for _, change := range diff.Changes {
		if change.Verdict == Migrated || change.Verdict == Dropped || change.Verdict == New {
			log.Info("going on from another version of the pipeline", "verdict", change.Verdict.String(),
				"what", change.What, "name", change.Name, "details", strings.Join(change.Details, "; "))
		}
	}
	c.fit = fit.New(c.run.plan, in.Manifest, diff, c.run.cfg.clock.Now())
	if back := c.fit.Back(); back >= drive.Adjusted {
		log.Warn("the clock is behind that of the run which took the checkpoint; processing time goes back to it",
			"by", back.Round(time.Millisecond), "checkpoint", c.fit.From.ID,
			"to do", "find out which of the two clocks is wrong; timers and panes that go by processing time come as much earlier")
	}
	return nil
}

// allowed returns what the user allows a checkpoint to be used for.
func (c Checkpoints) allowed() fit.Options { return fit.Options{AllowChangedIO: c.AllowChangedIO} }

// takeCells takes over the cells of the checkpoint that the pipeline goes on with, and removes the others:
// their numbers may be given anew.
func (c *checkpoints) takeCells() error {
	if c.fit.From == nil {
		return nil
	}
	c.cells = slices.Clone(c.fit.Cells)
	for _, cell := range c.cells {
		c.ids[cell.Name] = cell.ID
	}
	for _, cell := range c.fit.From.Cells {
		if _, taken := c.ids[cell.Name]; taken {
			continue
		}
		if err := c.store.Write(dropped(cell.ID)); err != nil {
			return err
		}
	}
	return nil
}

// dropped is the change that removes all cells with one ID.
type dropped uint32

func (d dropped) Drops() iter.Seq2[[]byte, []byte] {
	return func(yield func(start, end []byte) bool) {
		yield(binary.BigEndian.AppendUint32(nil, uint32(d)), binary.BigEndian.AppendUint32(nil, uint32(d)+1))
	}
}

func (dropped) Gone() iter.Seq[[]byte]          { return func(func([]byte) bool) {} }
func (dropped) Puts() iter.Seq2[[]byte, []byte] { return func(func(_, _ []byte) bool) {} }

// refuse returns an error for each scripted source: none can go on from a checkpoint.
func (c *checkpoints) refuse() error {
	var errs []error
	for _, n := range c.run.plan.Pipeline.Nodes() {
		if spec, ok := n.Spec.(engine.SourceSpec); ok && spec.Lockstep() {
			errs = append(errs, fmt.Errorf("%v: %s: a scripted source cannot go on from a checkpoint; run it without a state directory", n.Site, n.Name))
		}
	}
	return errors.Join(errs...)
}

// cellID returns the number of a cell. A new cell gets a new number.
func (c *checkpoints) cellID(name string) uint32 {
	id, ok := c.ids[name]
	if !ok {
		for _, cell := range c.cells {
			id = max(id, cell.ID)
		}
		id++
		c.ids[name] = id
		c.cells = append(c.cells, checkpoint.Cell{ID: id, Name: name})
	}
	return id
}

// resume commits what sinks prepared for the checkpoint that the run goes on from: the
// process may have died before they committed it. It reports whether the pipeline had ended
// already.
func (c *checkpoints) resume() (ended bool, err error) {
	from := c.fit.From
	if from == nil {
		return false, c.sweep(c.run.ctx)
	}
	if !c.store.SinksCommitted() {
		if err = c.beforeSinks(from); err == nil {
			err = c.recommit(c.run.ctx)
		}
		if err == nil {
			c.acknowledge(c.run.ctx, from)
		}
		if err == nil {
			err = c.store.NoteCommitted(from.ID)
		}
		if err == nil {
			c.offer(from, true)
		}
	}
	if err == nil {
		err = c.sweep(c.run.ctx)
	}
	if err == nil && from.Finished {
		c.run.cfg.Logger.Info("the pipeline had come to its end already; remove the state directory to run it again", "dir", c.cfg.Dir)
	}
	return from.Finished, err
}

// describe notes the schemas of t's cells.
func (c *checkpoints) describe(t *task) {
	t.store.Schemas(func(id uint32, schemas []string) {
		c.cells[slices.IndexFunc(c.cells, func(cell checkpoint.Cell) bool { return cell.ID == id })].Schemas = schemas
	})
}

// loop takes checkpoints until done is closed. When stop is closed, it takes a last one. first has
// begun already, or is nil.
func (c *checkpoints) loop(first *crossing, done, stop <-chan struct{}) error {
	due := time.NewTimer(c.cfg.Every)
	defer due.Stop()
	if err := c.tolerate(c.complete(first, time.Now(), done)); err != nil {
		c.run.sched.fail(err)
		return err
	}
	for !closed(stop) { // a stop does not wait for one more checkpoint that is due
		select {
		case <-done:
			return nil
		case <-stop:
		case q := <-c.asked:
			if err := c.do(q, done); err != nil {
				c.run.sched.fail(err)
				return err
			}
		case <-due.C:
			begun := time.Now()
			if err := c.tolerate(c.take(done)); err != nil {
				c.run.sched.fail(err)
				return err
			}
			due.Reset(max(c.cfg.Every-time.Since(begun), c.cfg.MinPause))
		}
	}
	return c.stopped(c.take(done))
}

// take takes one checkpoint, unless the run ends before all tasks are through.
func (c *checkpoints) take(done <-chan struct{}) error {
	begun := time.Now()
	if through, err := c.afterLate(done); !through || err != nil {
		return err
	}
	return c.complete(c.begin(), begun, done)
}

// complete finishes checkpoint x, which has begun. If x is nil, it does nothing.
func (c *checkpoints) complete(x *crossing, begun time.Time, done <-chan struct{}) error {
	if x == nil {
		return nil
	}
	if through, err := c.await(x, done); !through {
		return err
	}
	if err := c.finish(x); err != nil {
		return err
	}
	c.last.Store(int64(time.Since(begun)))
	return nil
}

// finish commits checkpoint x, after all tasks are through with it.
func (c *checkpoints) finish(x *crossing) error {
	err := c.gather(x)
	m := c.manifest(x)
	if err == nil {
		err = c.run.interleave()
	}
	if err == nil {
		err = c.commit(m)
	}
	if err != nil {
		return fmt.Errorf("checkpoint %d: %w", x.id, err)
	}
	return nil
}

// manifest describes checkpoint x. The contents of its cells are in the store.
func (c *checkpoints) manifest(x *crossing) *checkpoint.Manifest {
	m := &checkpoint.Manifest{ID: x.id, Created: c.run.host.Now(), Cells: c.cellsIn(x), Transforms: c.fit.Transforms, KeyGroups: cells.DefaultKeyGroups, Savepoint: c.savepoint, Draining: c.drains}
	for _, s := range c.run.stages {
		at := checkpoint.Stage{Name: s.Head.Name, Out: model.MaxTimestamp, Now: model.MinTimestamp}
		left := make([][]source.Split, len(s.tasks))
		marks := make([]model.Timestamp, len(s.tasks))
		for i, t := range s.tasks {
			p := x.parts[t]
			marks[i] = p.Watermark
			at.Out = min(at.Out, p.Out)
			at.Now = max(at.Now, p.Now)
			for cell, some := range p.Waiting {
				if some && !slices.Contains(at.Waiting, cell) {
					at.Waiting = append(at.Waiting, cell)
				}
			}
			left[i] = p.Splits
		}
		slices.Sort(at.Waiting)
		// Tasks differ if an idle channel came back and is behind: some heard of that before the others went on.
		if at.Watermark = slices.Min(marks); slices.Max(marks) > at.Watermark {
			at.Tasks = marks
		}
		m.Stages = append(m.Stages, at)
		if s.splits != nil {
			src := x.unread[s].with(s.Head.Name, left)
			src.Listed = s.splits.listed
			m.Sources = append(m.Sources, src)
		}
	}
	for _, n := range c.run.plan.Pipeline.Nodes() {
		if prepared := c.preparedFor(n); len(prepared) > 0 {
			m.Sinks = append(m.Sinks, checkpoint.Sink{Name: n.Name, Prepared: prepared})
		}
	}
	return m
}

// cellsIn returns the cells of checkpoint x. Those for elements that wait for calls are left out if none waits. So the
// next version of the pipeline need not have the transform.
func (c *checkpoints) cellsIn(x *crossing) []checkpoint.Cell {
	waiting := map[string]bool{}
	for _, p := range x.parts {
		for cell, some := range p.Waiting {
			waiting[cell] = waiting[cell] || some
		}
	}
	return slices.DeleteFunc(slices.Clone(c.cells), func(cell checkpoint.Cell) bool {
		some, calls := waiting[cell.Name]
		return calls && !some
	})
}

// commit makes m durable, and then has the sinks commit.
func (c *checkpoints) commit(m *checkpoint.Manifest) error {
	err := c.store.Commit(m)
	c.owe(err)
	if err != nil {
		return err
	}
	c.settled(m.ID)
	c.taken.Add(1)
	c.newest = m
	if err := c.run.interleave(); err != nil {
		return err
	}
	if err := c.beforeSinks(m); err != nil {
		return err
	}
	ctx, cancel := c.lasting()
	defer cancel()
	err = c.commitSinks(ctx, m)
	c.afterSinks(m, err)
	if err != nil {
		return err
	}
	c.acknowledge(ctx, m)
	return c.store.NoteCommitted(m.ID)
}

// end takes the last checkpoint, after the run has come to its end.
func (c *checkpoints) end() error {
	if c.crossing != nil { // it was late
		if err := c.gather(c.crossing); err != nil {
			return err
		}
	}
	x := &crossing{id: c.nextID(), parts: map[*task]*part{}}
	c.crossing = x
	for _, s := range c.run.stages {
		for _, t := range s.tasks {
			if err := t.captureFinished(x.id); err != nil {
				return err
			}
			x.parts[t], t.part = t.part, nil
		}
	}
	if c.draining != nil {
		c.savepoint = c.draining.Savepoint
	}
	err := c.gather(x)
	if err == nil {
		m := c.manifest(x)
		m.Finished, m.Draining = true, false
		err = c.commit(m)
	}
	if err != nil {
		return fmt.Errorf("checkpoint %d: %w", x.id, err)
	}
	c.drained()
	return nil
}
