package savepoints

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/model"
)

// Workers commit without barriers, so a database sink needs a stage that stores the rows of each key. The direct runner may
// have run without that stage. This file fills it from the sink's ledger.
//
// Invariant: only the scratch copy of the checkpoint changes. No source, sink or expression of a query runs.

// fillChunkBytes is about the size of the rows that are in memory at a time.
const fillChunkBytes = 1 << 20

// fillKeyStages adds the state of the stages that the checkpoint lacks.
func (p *importSource) fillKeyStages(ctx context.Context, u *compat.Upgrade) error {
	for _, in := range u.Inputs {
		ledger := u.Work(in).LedgerToCopy
		if ledger == 0 {
			continue
		}
		if err := p.copyLedger(ctx, ledger, in); err != nil {
			return fmt.Errorf("filling %s with the rows of its sink: %w", in.Node.Name, err)
		}
	}
	return nil
}

func (p *importSource) copyLedger(ctx context.Context, ledger uint32, in *describe.Input) error {
	rowCoder := in.Taps[0].Coder
	var chunk []engine.Correction
	var chunkBytes int
	var lastKey []byte
	err := p.store.ReadLedger(ledger, func(r checkpoint.LedgerRow) error {
		// Each chunk starts from empty state, so it must have all rows of its keys.
		key, encoded := engine.SplitRecord(r.Record)
		if chunkBytes >= fillChunkBytes && !bytes.Equal(key, lastKey) {
			if err := p.storeRows(ctx, in, chunk); err != nil {
				return err
			}
			chunk = nil
			chunkBytes = 0
		}
		lastKey = append(lastKey[:0], key...)

		row := reflect.New(rowCoder.Type()).Interface()
		if _, err := rowCoder.Decode(bytes.Clone(encoded), row); err != nil {
			return err
		}
		for range r.Copies {
			chunk = append(chunk, engine.Correction{Meta: model.Meta{Timestamp: r.At, Window: model.GlobalWindow}, Row: row})
		}
		chunkBytes += len(encoded)
		return context.Cause(ctx)
	})
	if err != nil {
		return err
	}
	return p.storeRows(ctx, in, chunk)
}

// storeRows passes rows from the tap of an input to its transform, and writes the resulting state.
func (p *importSource) storeRows(ctx context.Context, in *describe.Input, rows []engine.Correction) (err error) {
	tap := in.Taps[0]
	tapped := slices.IndexFunc(p.plan.Stages, func(s *plan.Stage) bool { return slices.Contains(s.Body, tap.Edge.Node) })

	// The sender's operator gets no input, and its state is discarded.
	sender, err := newFillTask(ctx, in, p.plan.Stages[tapped], func(string) uint32 { return 0 })
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, sender.Close()) }()
	receiver, err := newFillTask(ctx, in, stageNamed(p.plan, in.Node.Name), p.cellID)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, receiver.Close()) }()
	if err := errors.Join(sender.Begin(), receiver.Begin()); err != nil {
		return err
	}

	for i, row := range rows {
		isFed, err := sender.Replayer().Correct(tap, row.Meta.Timestamp, rows[i:i+1])
		if err != nil {
			return err
		}
		if !isFed {
			return errors.New("internal error: the rows do not reach it; write a column c of the key as coalesce(c, c), and run the job once on the direct runner")
		}
	}
	sender.Flush()
	for _, e := range sender.Outbox() {
		if e.Message.Batch == nil {
			continue
		}
		e.Message.Watermark = model.MinTimestamp
		if err := receiver.Receive(e.Message); err != nil {
			return err
		}
	}
	return p.saveState(receiver)
}

// newFillTask returns the only task of a stage, with empty state. It runs only the transforms on the way to an input.
func newFillTask(ctx context.Context, in *describe.Input, s *plan.Stage, cellID func(name string) uint32) (*engine.Task, error) {
	graph := &engine.Subgraph{Edges: map[model.Consumer]bool{}, Rebuilt: map[*model.Node]bool{in.Node: true}}
	for _, edge := range in.Edges {
		graph.Edges[edge] = true
	}
	return engine.NewTask(engine.Config{
		Context: ctx, Stage: s, Of: 1, KeyGroups: backend.DefaultKeyGroups, BatchSize: 1024, Subgraph: graph, Taps: in.Taps,
		Store: backend.NewStore(cellID, backend.DefaultKeyGroups, 0, 1),
		Pool:  func(*model.Node, int) engine.Pool { return noPool{} },
	})
}

// noPool is an [engine.Pool] that reuses no batches.
type noPool struct{}

func (noPool) Get() any { return nil }
func (noPool) Put(any)  {}

// cellID returns the ID of a state, which it adds to the restored ones if necessary.
func (p *importSource) cellID(name string) uint32 {
	if i := slices.IndexFunc(p.restore.Cells, func(c checkpoint.Cell) bool { return c.Name == name }); i >= 0 {
		return p.restore.Cells[i].ID
	}

	// The store still has the entries of the states that are not restored.
	var highest uint32
	for _, c := range slices.Concat(p.store.Recovered().Cells, p.restore.Cells) {
		highest = max(highest, c.ID)
	}
	p.restore.Cells = append(slices.Clip(p.restore.Cells), checkpoint.Cell{ID: highest + 1, Name: name})
	return highest + 1
}

func (p *importSource) saveState(t *engine.Task) error {
	state := t.Store()
	err := t.InjectBarrier(1)
	for done := false; err == nil && !done; {
		done, err = state.Save(math.MaxInt32)
	}
	if err != nil {
		return err
	}
	state.Schemas(func(id uint32, schemas []string) {
		i := slices.IndexFunc(p.restore.Cells, func(c checkpoint.Cell) bool { return c.ID == id })
		p.restore.Cells[i].Schemas = schemas
	})
	return p.store.Write(new(state.Changes()))
}
