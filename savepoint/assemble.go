package savepoint

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/inspect"
	"github.com/millrace/millrace/model"
)

// A replacement is a call of [Write] whose state has been built.
type replacement struct {
	Target
	node      *model.Node // the target transform in the build function's pipeline
	roundTrip bool        // see stateSink
}

// assembleSavepoint creates the savepoint r.Dir by copying r.From and replacing the target transform's state with the
// state in the savepoint at builtPath.
func (r replacement) assembleSavepoint(ctx context.Context, builtPath, scratch string) (err error) {
	built, err := inspect.Open(builtPath)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, built.Close()) }()
	m, err := r.manifestWithBuiltState(built)
	if err != nil {
		return err
	}
	return r.createSavepoint(m, scratch, func(store *checkpoint.Store) error { return r.replaceState(ctx, store, m, built) })
}

// createSavepoint creates the savepoint t.Dir from a copy of t.From without the target transform's state. The
// fill function writes the new state, and lists it in m. The copy is in a scratch directory, so that t.Dir never
// holds an unmodified copy of t.From.
func (t Target) createSavepoint(m *checkpoint.Manifest, scratch string, fill func(*checkpoint.Store) error) error {
	if t.From != nil {
		if err := t.From.c.CopyTo(vfs.Default, scratch); err != nil {
			return err
		}
	}
	store, err := checkpoint.Open(vfs.Default, scratch, checkpoint.Options{KeyGroups: backend.DefaultKeyGroups, Logger: discardLogger})
	if err != nil {
		return err
	}
	if err = t.swapState(store, m, fill); err == nil {
		err = commitManifest(store, m)
	}
	if err := errors.Join(err, store.Close()); err != nil {
		return err
	}
	result, err := checkpoint.Find(vfs.Default, scratch, backend.DefaultKeyGroups)
	if err != nil {
		return err
	}
	if result.Manifest.ID != m.ID {
		return fmt.Errorf("the new savepoint is corrupt: %v", result.Skipped)
	}
	return result.CopyTo(t.Dir)
}

// manifestWithBuiltState returns the manifest of the new savepoint. The manifest still lists the states of the original
// savepoint; createSavepoint updates that list. It returns an error if the job could not restore the newly built state in
// place of the original state.
func (t Target) manifestWithBuiltState(built *inspect.Checkpoint) (*checkpoint.Manifest, error) {
	states, err := built.StatesOf(t.Transform)
	if err != nil || slices.ContainsFunc(states, func(s *inspect.State) bool { return !s.Keyed() }) {
		return nil, fmt.Errorf("the transform %q has no keyed state; Write supports DoKeyed, ParDoKeyed, CoParDoKeyed and aggregations", t.Transform)
	}
	for _, s := range built.States {
		if s.Transform.Name != t.Transform {
			return nil, fmt.Errorf("the build function also added %q, whose state would be lost; apply it before savepoint.Write", s.Transform.Name)
		}
	}
	stage, _ := built.Stage(t.Transform)
	if watermark, _ := t.watermark(); stage.Watermark != watermark || len(stage.Midway) > 0 {
		return nil, fmt.Errorf("%q reached the watermark %v instead of %v; the build function must not hold or shift the watermark", t.Transform, stage.Watermark, watermark)
	}
	m := t.newManifest()
	if m.Program != "" { // an unchanged program would check only a sample of a large table, and miss the new rows
		m.Program = "savepoint.Write"
	}
	now := states[0].Transform
	i := slices.IndexFunc(m.Transforms, func(saved checkpoint.Transform) bool { return saved.Name == t.Transform })
	if i < 0 {
		now.Marks, now.Inputs = nil, nil // clear the lineage fields, which describe the build function's pipeline
		m.Transforms, m.Stages = append(slices.Clip(m.Transforms), now), append(slices.Clip(m.Stages), stage)
		return m, nil
	}
	isDoFn := func(kind string) bool { return kind == "DoKeyed" || kind == "ParDoKeyed" || kind == "CoParDoKeyed" }
	switch saved := m.Transforms[i]; {
	case saved.Kind != now.Kind && !(isDoFn(saved.Kind) && isDoFn(now.Kind)):
		return nil, fmt.Errorf("%q is a %s in the savepoint, but a %s in the build function", t.Transform, saved.Kind, now.Kind)
	case saved.Windows != now.Windows:
		return nil, fmt.Errorf("%q has the windows %s in the savepoint, but %s in the build function; apply the job's transforms.Window there", t.Transform, saved.Windows, now.Windows)
	}
	if saved, err := t.From.c.StatesOf(t.Transform); err == nil && saved[0].Name == inspect.WindowsState && states[0].Name != inspect.WindowsState {
		return nil, fmt.Errorf("%q receives retractions in the job, so its state cannot be built from elements; use savepoint.UpdateAccumulators", t.Transform)
	}
	return m, nil
}

// newManifest returns a copy of the original savepoint's manifest, or an empty manifest, for the new savepoint.
func (t Target) newManifest() *checkpoint.Manifest {
	m := new(checkpoint.Manifest)
	if t.From != nil {
		*m = *t.From.c.Manifest
	}
	m.Created, m.Savepoint, m.Cells = time.Now(), savepointName, slices.Clone(m.Cells)
	if t.From != nil && t.From.c.Manifest.Savepoint == savepointName { // the scratch directory holds both savepoints, so their names must differ
		m.Savepoint += "-again"
	}
	return m
}

func (t Target) ownsState(c checkpoint.Cell) bool {
	transform, _ := inspect.SplitName(c.Name)
	return transform == t.Transform
}

// swapState deletes the target transform's states and indexes from the store, and calls fill. It then removes
// them from m, so that the new states have other IDs.
func (t Target) swapState(store *checkpoint.Store, m *checkpoint.Manifest, fill func(*checkpoint.Store) error) error {
	old := slices.Clone(m.Cells)
	for _, c := range old {
		if t.ownsState(c) {
			if err := store.Apply(stateChanges{stateID: c.ID}); err != nil {
				return err
			}
		}
	}
	err := fill(store)
	m.Cells = slices.Concat(slices.DeleteFunc(old, t.ownsState), m.Cells[len(old):])
	return err
}

// A putFunc writes a stored key and its value.
type putFunc = func(key, value []byte)

// addState adds a state with a new ID to the store and to m. The write function produces its entries.
func addState(store *checkpoint.Store, m *checkpoint.Manifest, c checkpoint.Cell, write func(id uint32, put putFunc) error) (err error) {
	c.ID = 1
	for _, other := range m.Cells {
		c.ID = max(c.ID, other.ID+1)
	}
	m.Cells = append(m.Cells, c)
	applying := store.Apply(stateChanges{c.ID, func(put putFunc) { err = write(c.ID, put) }})
	return errors.Join(err, applying)
}

// replaceState adds the newly built states and indexes of the target transform to the store and to m.
func (r replacement) replaceState(ctx context.Context, store *checkpoint.Store, m *checkpoint.Manifest, built *inspect.Checkpoint) error {
	for _, c := range built.Manifest.Cells {
		indexed, isIndex := backend.IndexedStateName(c.Name, c.Schemas)
		if !r.ownsState(c) || isIndex && r.newMerger(built, indexed) != nil { // the job rebuilds a missing index
			continue
		}
		write := func(id uint32, put putFunc) error {
			entries, key := built.Entries(stateKeyPrefix(c.ID), stateKeyPrefix(c.ID+1)), stateKeyPrefix(id)
			for n := len(key); ctx.Err() == nil && entries.Next(); {
				key = append(key[:n], entries.Key()[n:]...)
				put(key, entries.Value())
			}
			return errors.Join(entries.Close(), context.Cause(ctx))
		}
		if g := r.newMerger(built, c.Name); g != nil {
			write = func(id uint32, put putFunc) error { return g.write(ctx, id, put) }
			if g.sameSchema {
				c.Schemas = cellOf(r.From.c, g.saved).Schemas
			}
		}
		if err := addState(store, m, c, write); err != nil {
			return err
		}
	}
	return nil
}

func cellOf(c *inspect.Checkpoint, s *inspect.State) checkpoint.Cell {
	return c.Manifest.Cells[slices.IndexFunc(c.Manifest.Cells, func(cell checkpoint.Cell) bool { return cell.ID == s.ID })]
}

// commitManifest writes m as the next checkpoint. From the checkpoint that the store restored, it carries over whether
// the sinks have committed and which sinks have lost output.
func commitManifest(store *checkpoint.Store, m *checkpoint.Manifest) error {
	m.ID = store.NextID()
	err := store.Commit(m)
	if err == nil && (store.Recovered() == nil || store.SinksCommitted()) {
		err = store.RecordCommitted(m.ID)
	}
	for _, sink := range store.SinksWithLostOutput() {
		if err == nil {
			err = store.RecordLostSinkOutput(m.ID, sink)
		}
	}
	return err
}

func stateKeyPrefix(id uint32) []byte { return binary.BigEndian.AppendUint32(nil, id) }

// stateChanges implements [checkpoint.Changes]. It deletes all keys of the state with the given ID, and then writes the
// replacement entries, if any.
type stateChanges struct {
	stateID uint32
	write   func(putFunc)
}

func (stateChanges) DeletedKeys() iter.Seq[[]byte] { return func(func([]byte) bool) {} }

func (c stateChanges) Drops() iter.Seq2[[]byte, []byte] {
	return func(yield func(start, end []byte) bool) {
		yield(stateKeyPrefix(c.stateID), stateKeyPrefix(c.stateID+1))
	}
}

func (c stateChanges) Puts() iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		if more := true; c.write != nil {
			c.write(func(key, value []byte) { more = more && yield(key, value) })
		}
	}
}
