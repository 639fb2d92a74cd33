package sinktest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// A simulatedAttempt simulates one job attempt that writes to a destination until it finishes or crashes.
type simulatedAttempt struct {
	*checker
	sink    untypedOpener
	shards  []sink.Shard
	writers []writer
}

// runAttempt acts as a runner: it resumes from the last checkpoint, writes elements and takes checkpoints. The ended
// result is false if the process crashed.
func (c *checker) runAttempt(ctx context.Context, mayDie bool) (ended bool, err error) {
	p, err := c.startAttempt(ctx)
	if err != nil {
		return false, err
	}
	dies := func(when string) bool {
		if !mayDie || c.rng.IntN(6) > 0 {
			return false
		}
		c.logf("process crashes %s", when)
		c.crashedAttempts = append(c.crashedAttempts, p)
		return true
	}
	next, uncommitted, unconfirmed := c.lastCheckpoint.elementsWritten, []sink.Committable(nil), []sink.Committable(nil)
	for id := c.lastCheckpoint.id + 1; ; id++ {
		c.runZombieWriter(ctx)
		part := c.elements[next:][:c.rng.IntN(len(c.elements)-next+1)]
		if err := p.write(ctx, part); err != nil || dies("before Prepare") {
			return false, err
		}
		next += len(part)
		prepared, err := p.prepare(ctx)
		if err != nil || dies("before the checkpoint is durable") {
			return false, err
		}
		uncommitted = append(uncommitted, prepared...)
		switch {
		case mayDie && c.rng.IntN(8) == 0:
			c.logf("checkpoint %d fails and the job fails; prepared output is aborted", id)
			return false, errors.Join(p.close(), p.abort(ctx, uncommitted))
		case c.rng.IntN(8) == 0:
			c.logf("checkpoint %d fails; the job continues", id)
			continue
		}
		c.logf("checkpoint %d is durable, with %s", id, plural.Format(next, "element"))
		c.lastCheckpoint, uncommitted, unconfirmed = checkpoint{id, next, slices.Concat(unconfirmed, uncommitted)}, nil, nil
		if dies("before the commit") {
			return false, nil
		}
		if err := p.commit(ctx, c.lastCheckpoint.prepared); err != nil || dies("before the commit is recorded") {
			return false, err
		}
		if err := c.checkVisible(next, fmt.Sprintf("after checkpoint %d", id)); err != nil {
			return false, err
		}
		if next < len(c.elements) && c.rng.IntN(6) == 0 {
			c.logf("commit response is lost; the commit is retried with the next checkpoint")
			unconfirmed = c.lastCheckpoint.prepared
			continue
		}
		c.lastCheckpoint.prepared = nil
		if next == len(c.elements) {
			return true, p.close()
		}
	}
}

// startAttempt commits the last checkpoint's prepared output and opens the writers.
func (c *checker) startAttempt(ctx context.Context) (*simulatedAttempt, error) {
	p := &simulatedAttempt{checker: c, sink: c.destination.newSink()}
	c.logf("process starts")
	if err := p.commit(ctx, c.lastCheckpoint.prepared); err != nil {
		return nil, err
	}
	c.lastCheckpoint.prepared = nil
	if s, ok := p.sink.untypedSink.(sink.Sweeper); ok && c.owner != "" {
		if _, err := s.Sweep(ctx, c.owner); err != nil {
			return nil, fmt.Errorf("Sweep: %w", err)
		}
	}
	n := 1 + c.rng.IntN(3)
	if s, ok := p.sink.untypedSink.(sink.Sharded); ok && s.Shards() > 0 {
		n = min(n, s.Shards())
	}
	for i := range n {
		shard := sink.Shard{Index: i, Of: n, Owner: c.owner}
		if c.lastCheckpoint.id > 0 {
			shard.Resumed, shard.FirstPrepare = true, c.lastCheckpoint.id+1
		}
		w, err := p.sink.open(ctx, shard)
		if err != nil {
			return nil, fmt.Errorf("opening writer %d of %d: %w", i, n, err)
		}
		p.shards, p.writers = append(p.shards, shard), append(p.writers, w)
	}
	if err := c.checkVisible(c.lastCheckpoint.elementsWritten, "after the writers were opened"); err != nil {
		return nil, err
	}
	return p, nil
}

// write distributes elements randomly among the writers.
func (p *simulatedAttempt) write(ctx context.Context, elements []any) error {
	if len(elements) > 0 {
		p.logf("%s written by %s", plural.Format(len(elements), "element"), plural.Format(len(p.writers), "writer"))
	}
	m := &model.Meta{Window: model.GlobalWindow, Pane: model.NoPane}
	for n := 0; len(elements) > 0; elements = elements[n:] {
		w := p.writers[p.rng.IntN(len(p.writers))]
		if w.writeAll != nil && p.rng.IntN(2) == 0 {
			n = 1 + p.rng.IntN(min(len(elements), 128))
			if err := p.writeAll(ctx, w, elements[:n]); err != nil {
				return err
			}
			continue
		}
		n = 1
		if err := w.write(ctx, elements[0], m); err != nil {
			return fmt.Errorf("writing %+v: %w", elements[0], err)
		}
	}
	return nil
}

// writeAll passes elements to w in one WriteAll call.
func (p *simulatedAttempt) writeAll(ctx context.Context, w writer, elements []any) error {
	p.logf("WriteAll receives %d of them", len(elements))
	m := &sink.Metas{Window: model.GlobalWindow, Pane: model.NoPane, Times: make([]model.Timestamp, len(elements)), At: -1}
	vs, err := w.writeAll(ctx, elements, m)
	if err != nil {
		return fmt.Errorf("WriteAll of %+v: %w", elements, err)
	}
	if !reflect.DeepEqual(vs, elements) {
		return fmt.Errorf("WriteAll modified its elements from %+v to %+v, but other transforms may read them afterward; modify a copy", elements, vs)
	}
	return nil
}

func (p *simulatedAttempt) prepare(ctx context.Context) (prepared []sink.Committable, err error) {
	for i, w := range p.writers {
		data, err := w.Prepare(ctx)
		if err != nil {
			return nil, fmt.Errorf("Prepare: %w", err)
		}
		if data != nil {
			prepared = append(prepared, sink.Committable{Shard: p.shards[i], Data: data})
		}
	}
	return prepared, nil
}

func (p *simulatedAttempt) commit(ctx context.Context, prepared []sink.Committable) error {
	if len(prepared) == 0 {
		return nil
	}
	p.logf("it commits")
	if err := p.sink.Commit(ctx, sortByShard(prepared)); err != nil {
		return fmt.Errorf("Commit: %w", err)
	}
	return nil
}

func (p *simulatedAttempt) abort(ctx context.Context, prepared []sink.Committable) error {
	if len(prepared) == 0 {
		return nil
	}
	if err := p.sink.Abort(ctx, sortByShard(prepared)); err != nil {
		return fmt.Errorf("Abort: %w", err)
	}
	return nil
}

func sortByShard(prepared []sink.Committable) []sink.Committable {
	prepared = slices.Clone(prepared)
	slices.SortStableFunc(prepared, func(a, b sink.Committable) int { return cmp.Compare(a.Shard.Index, b.Shard.Index) })
	return prepared
}

func (p *simulatedAttempt) close() error {
	var errs []error
	for _, w := range p.writers {
		if err := w.Close(); err != nil {
			errs = append(errs, fmt.Errorf("Close: %w", err))
		}
	}
	return errors.Join(errs...)
}

// runZombieWriter may, at random, resume a writer of a process that was presumed dead. The writer writes and prepares
// one element, which is never committed.
func (c *checker) runZombieWriter(ctx context.Context) {
	if !c.checkZombieWriters || len(c.crashedAttempts) == 0 || c.rng.IntN(2) == 0 {
		return
	}
	p := c.crashedAttempts[c.rng.IntN(len(c.crashedAttempts))]
	c.logf("zombie process resumes writing")
	if p.write(ctx, c.elements[:1]) == nil { // a fenced writer may fail in either call
		_, _ = p.prepare(ctx)
	}
}

// closeCrashedWriters closes the writers of crashed processes and checks that this does not change the output.
func (c *checker) closeCrashedWriters(ctx context.Context) error {
	for _, p := range c.crashedAttempts {
		_ = p.close() // a fenced writer may fail
	}
	if !c.checkZombieWriters || len(c.crashedAttempts) == 0 {
		return nil
	}
	return c.checkVisible(len(c.elements), "after zombie processes were closed")
}
