package direct

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/cells"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// savable returns an error if t's cells cannot be saved. Otherwise it notes their schemas.
func (c *checkpoints) savable(t *task) error {
	if err := t.store.Err(); err != nil {
		return refusal{fmt.Errorf("%v: %s: %w; or run without a state directory, which keeps all state in memory", t.stage.Head.Site, t.stage.Head.Name, err)}
	}
	c.describe(t)
	return nil
}

// restore restores all tasks from the checkpoint, if there is one. Each worker loads one
// task at a time. A task loads the cells of its own key groups.
func (c *checkpoints) restore() error {
	if c.fit.From == nil {
		return nil
	}
	var tasks []*task
	for _, s := range c.run.stages {
		tasks = append(tasks, s.tasks...)
	}
	if c.run.host.Driver != nil { // which wants everything in one goroutine
		for _, t := range tasks {
			if err := c.load(t); err != nil {
				return err
			}
		}
		return nil
	}
	errs := make([]error, len(tasks))
	next := make(chan int, len(tasks))
	for i := range tasks {
		next <- i
	}
	close(next)
	var loaders sync.WaitGroup
	for range c.run.cfg.Parallelism {
		loaders.Go(func() {
			for i := range next {
				if errs[i] = c.load(tasks[i]); errs[i] != nil {
					return
				}
			}
		})
	}
	loaders.Wait()
	return errs[max(0, slices.IndexFunc(errs, func(err error) bool { return err != nil }))]
}

// load loads a task's cells, and sets its time and watermarks to those of the checkpoint.
func (c *checkpoints) load(t *task) (err error) {
	place := func(err error) error {
		return fmt.Errorf("%v: %s: reading checkpoint %d: %w", t.stage.Head.Site, t.stage.Head.Name, c.fit.From.ID, err)
	}
	defer func() {
		if r := recover(); r != nil { // in a user type's own decoder
			err = place(fmt.Errorf("panic: %v", r))
		}
	}()
	err = t.store.Load(func(start, end []byte) cells.Entries { return c.store.Entries(start, end) }, c.goOn)
	switch {
	case err == nil:
	case errors.Is(err, ErrStopped) || c.run.ctx.Err() != nil && errors.Is(err, context.Cause(c.run.ctx)):
		return err
	default:
		return place(err)
	}
	// The stages behind the task may have a higher watermark than the task. What was late for them at
	// the checkpoint must be late now, too.
	at := c.fit.Place(t.stage.Stage)
	least, _ := at.Marks(t.index, len(t.stage.tasks))
	t.Restore(least, at.Out, at.Now)
	t.TurnBack(at.Now, at.Back)
	for _, tail := range t.stage.Tails {
		t.Raise(c.fit.Place(tail.To).Highest())
	}
	return nil
}

// level raises tasks whose key groups were at different watermarks to the highest. What another task had dropped as late
// must not come back. Windows may fire, so the tasks must have begun.
func (c *checkpoints) level() error {
	if c == nil || c.fit.From == nil {
		return nil
	}
	for _, s := range c.run.stages {
		at := c.fit.Place(s.Stage)
		for _, t := range s.tasks {
			if least, most := at.Marks(t.index, len(s.tasks)); most > least {
				if err := t.Level(most, at.Mark); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// goOn returns an error if loading must stop. A run that is stopped now has nothing to
// save: its checkpoint is the one that it reads.
func (c *checkpoints) goOn() error {
	if c.run.ctx.Err() != nil {
		return context.Cause(c.run.ctx)
	}
	if closed(c.run.cfg.Stop) {
		return ErrStopped
	}
	return nil
}

// moved returns the splits that a checkpoint has of n, at the place where n looks for them.
func moved(n *model.Node, splits []source.Split) ([]source.Split, error) {
	m := engine.Movable(n)
	if m == nil {
		return splits, nil
	}
	splits = slices.Clone(splits)
	for i, s := range splits {
		err := engine.Guarded(func() (err error) {
			splits[i], err = m.Moved(s)
			return err
		})
		if err != nil {
			return nil, &model.SourceError{Transform: n.Name, Site: n.Site, Split: s.ID, Err: err}
		}
	}
	return splits, nil
}
