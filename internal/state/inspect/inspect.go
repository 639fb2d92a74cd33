// Package inspect reads the state in a checkpoint without the program that wrote it. It takes the types from the
// schemas in the manifest, and the structure of each state from its name.
//
// Invariant: it never modifies the checkpoint. Every value is either returned complete, labeled as opaque or partial,
// or reported as an error.
package inspect

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/schema"
	"github.com/millrace/millrace/model/coder"
)

// A Checkpoint is an open checkpoint. It is safe for concurrent use.
type Checkpoint struct {
	*checkpoint.Reader
	// States lists the states in the order of their transforms. It omits indexes, which are derived data.
	States []*State
}

// A State is one named state of a transform.
type State struct {
	backend.StoredState
	Transform checkpoint.Transform
	Name      string
	// Schemas is the schema history, indexed by version. It is not empty.
	Schemas []*schema.Schema

	decoders []windowDecoder // by version
}

// The names of the states that have their own encoding.
const (
	// CellsState holds the state cells and timers of a DoFn.
	CellsState = "cells"
	// WindowsState holds the windows of an aggregation with sessions, triggers or retractions.
	WindowsState = "windows"
	// PendingState and ClosedState belong to aggregations that do not use WindowsState. PendingState holds the
	// accumulators of the time slices that have not fired yet, and ClosedState holds the windows that have fired.
	PendingState = "pending"
	ClosedState  = "closed"
)

// Open opens the checkpoint at path, or the newest intact one if path is a state directory.
func Open(path string) (*Checkpoint, error) {
	r, err := checkpoint.OpenReader(vfs.Default, path, backend.DefaultKeyGroups)
	if errors.Is(err, checkpoint.ErrNotStateDirectory) { // this error's advice applies only when creating a state directory
		return nil, fmt.Errorf("%s is neither a state directory nor a checkpoint in one", path)
	} else if err != nil {
		return nil, err
	}
	c := &Checkpoint{Reader: r}
	for _, cell := range r.Manifest.Cells {
		if _, index := backend.IndexedStateName(cell.Name, cell.Schemas); index {
			continue
		}
		s, err := c.newState(cell)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("checkpoint %s: state %q: %w", r.Path, cell.Name, err), r.Close())
		}
		c.States = append(c.States, s)
	}
	slices.SortStableFunc(c.States, func(a, b *State) int { return c.transformIndex(a.Transform.Name) - c.transformIndex(b.Transform.Name) })
	return c, nil
}

func (c *Checkpoint) transformIndex(transform string) int {
	return slices.IndexFunc(c.Manifest.Transforms, func(t checkpoint.Transform) bool { return t.Name == transform })
}

// SplitName splits the stored name of a state or index into the names of the transform and the state.
func SplitName(cell string) (transform, state string) {
	i := strings.LastIndexByte(cell, '/')
	return cell[:max(i, 0)], cell[i+1:]
}

func (c *Checkpoint) newState(cell checkpoint.Cell) (s *State, err error) {
	s = &State{StoredState: backend.StoredState{ID: cell.ID, Open: func(start, end []byte) backend.Entries { return c.Entries(start, end) }}}
	s.Transform.Name, s.Name = SplitName(cell.Name)
	if i := c.transformIndex(s.Transform.Name); i >= 0 {
		s.Transform = c.Manifest.Transforms[i]
	}
	if s.Layout, err = layoutOf(s.Name); err != nil {
		return nil, err
	}
	if len(cell.Schemas) == 0 {
		return nil, errors.New("the manifest has no schema for this state")
	}
	for _, text := range cell.Schemas {
		parsed, err := schema.Parse(text)
		if err != nil {
			return nil, err
		}
		if s.isPagedJoin() { // Scan and Lookup merge the entries of a join key
			parsed.Key = stringCoder.Schema()
		}
		s.Schemas = append(s.Schemas, parsed)
	}
	for version := range s.Schemas {
		d, err := s.newDecoder(version)
		if err != nil {
			return nil, err
		}
		s.decoders = append(s.decoders, d)
	}
	return s, nil
}

func layoutOf(state string) (backend.Layout, error) {
	switch name, _, _ := strings.Cut(state, " "); name {
	case CellsState, WindowsState, "rows", "join":
		return backend.ByKey, nil
	case PendingState, ClosedState, "left", "right":
		return backend.ByWindow, nil
	case "waiting", "watermarks", "side":
		return backend.ByTask, nil
	}
	return 0, errors.New("unknown kind of state; use the version of Millrace that wrote the checkpoint")
}

// StatesOf returns the states of a transform, or an error that lists the transforms with state.
func (c *Checkpoint) StatesOf(transform string) (states []*State, err error) {
	var names []string
	for _, s := range c.States {
		if names = append(names, s.Transform.Name); s.Transform.Name == transform {
			states = append(states, s)
		}
	}
	if states == nil {
		return nil, fmt.Errorf("checkpoint %s has no state of a transform named %q; the transforms with state are %q", c.Path, transform, slices.Compact(names))
	}
	return states, nil
}

// Stage returns the checkpointed progress of the stage that begins with the named keyed transform.
func (c *Checkpoint) Stage(transform string) (_ checkpoint.Stage, ok bool) {
	for _, s := range c.Manifest.Stages {
		if s.Name == transform {
			return s, true
		}
	}
	return checkpoint.Stage{}, false
}

// LatestSchema returns the newest schema.
func (s *State) LatestSchema() *schema.Schema { return s.Schemas[len(s.Schemas)-1] }

// Keyed reports whether the state is stored by key.
func (s *State) Keyed() bool { return s.Layout != backend.ByTask }

// HasStringKeys reports whether the keys are strings.
func (s *State) HasStringKeys() bool { return s.LatestSchema().Key.Equal(stringCoder.Schema()) }

var stringCoder, _ = coder.For[string]()

// WrapError adds the names of the state and its transform to an error, unless it is nil.
func (s *State) WrapError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("state %q of %q: %w", s.Name, s.Transform.Name, err)
}
