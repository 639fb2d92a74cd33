package savepoint

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/inspect"
)

// assembleSavepoint creates the savepoint t.Dir by copying t.From and replacing the target transform's state with the
// state in the savepoint at builtPath. It works in a scratch directory, so that t.Dir never holds an unmodified copy of
// t.From.
func (t Target) assembleSavepoint(ctx context.Context, builtPath, scratch string) (err error) {
	built, err := inspect.Open(builtPath)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, built.Close()) }()
	m, err := t.manifestWithBuiltState(built)
	if err == nil && t.From != nil {
		err = t.From.c.CopyTo(vfs.Default, scratch)
	}
	if err != nil {
		return err
	}
	store, err := checkpoint.Open(vfs.Default, scratch, checkpoint.Options{KeyGroups: backend.DefaultKeyGroups, Logger: discardLogger})
	if err != nil {
		return err
	}
	if err = t.replaceState(ctx, store, m, built); err == nil {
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
// savepoint; replaceState updates that list. It returns an error if the job could not restore the newly built state in
// place of the original state.
func (t Target) manifestWithBuiltState(built *inspect.Checkpoint) (*checkpoint.Manifest, error) {
	states, err := built.StatesOf(t.Transform)
	if err != nil || slices.ContainsFunc(states, func(s *inspect.State) bool { return !s.Keyed() }) {
		return nil, fmt.Errorf("the transform %q has no keyed state; Write supports DoKeyed, ParDoKeyed and aggregations", t.Transform)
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
	m := new(checkpoint.Manifest)
	if t.From != nil {
		*m = *t.From.c.Manifest
	}
	m.Created, m.Savepoint = built.Manifest.Created, savepointName
	if t.From != nil && t.From.c.Manifest.Savepoint == savepointName { // the scratch directory holds both savepoints, so their names must differ
		m.Savepoint += "-again"
	}
	now := states[0].Transform
	i := slices.IndexFunc(m.Transforms, func(saved checkpoint.Transform) bool { return saved.Name == t.Transform })
	if i < 0 {
		now.Marks, now.Inputs = nil, nil // clear the lineage fields, which describe the build function's pipeline
		m.Transforms, m.Stages = append(slices.Clip(m.Transforms), now), append(slices.Clip(m.Stages), stage)
		return m, nil
	}
	isDoFn := func(kind string) bool { return kind == "DoKeyed" || kind == "ParDoKeyed" }
	switch saved := m.Transforms[i]; {
	case saved.Kind != now.Kind && !(isDoFn(saved.Kind) && isDoFn(now.Kind)):
		return nil, fmt.Errorf("%q is a %s in the savepoint, but a %s in the build function", t.Transform, saved.Kind, now.Kind)
	case saved.Windows != now.Windows:
		return nil, fmt.Errorf("%q has the windows %s in the savepoint, but %s in the build function; apply the job's transforms.Window there", t.Transform, saved.Windows, now.Windows)
	}
	return m, nil
}

// replaceState replaces the target transform's states and indexes with the newly built ones, both in the store and in
// manifest m.
func (t Target) replaceState(ctx context.Context, store *checkpoint.Store, m *checkpoint.Manifest, built *inspect.Checkpoint) error {
	isTarget := func(c checkpoint.Cell) bool {
		transform, _ := inspect.SplitName(c.Name)
		return transform == t.Transform
	}
	var lastID uint32
	for _, c := range m.Cells {
		if lastID = max(lastID, c.ID); isTarget(c) {
			if err := store.Apply(stateChanges{stateID: c.ID}); err != nil {
				return err
			}
		}
	}
	m.Cells = slices.DeleteFunc(slices.Clone(m.Cells), isTarget)
	for _, c := range built.Manifest.Cells {
		if !isTarget(c) {
			continue
		}
		lastID++
		entries := built.Entries(stateKeyPrefix(c.ID), stateKeyPrefix(c.ID+1))
		err := store.Apply(stateChanges{ctx, lastID, entries, built.Manifest.Format})
		if err := errors.Join(err, entries.Close(), context.Cause(ctx)); err != nil {
			return err
		}
		m.Cells = append(m.Cells, checkpoint.Cell{ID: lastID, Name: c.Name, Schemas: c.Schemas})
	}
	return nil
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
	ctx     context.Context
	stateID uint32
	entries backend.Entries
	format  int
}

func (c stateChanges) Format() int                 { return c.format }
func (stateChanges) DeletedKeys() iter.Seq[[]byte] { return func(func([]byte) bool) {} }

func (c stateChanges) Drops() iter.Seq2[[]byte, []byte] {
	return func(yield func(start, end []byte) bool) {
		yield(stateKeyPrefix(c.stateID), stateKeyPrefix(c.stateID+1))
	}
}

func (c stateChanges) Puts() iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		key := stateKeyPrefix(c.stateID)
		for n := len(key); c.entries != nil && c.ctx.Err() == nil && c.entries.Next(); {
			if key = append(key[:n], c.entries.Key()[n:]...); !yield(key, c.entries.Value()) {
				return
			}
		}
	}
}
