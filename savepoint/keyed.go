package savepoint

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/internal/state/inspect"
	"github.com/millrace/millrace/internal/state/schema"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
)

// A Keyed is the saved state of one key and window. Pass it to state cell methods as the [state.Scope]. It is
// read-only, and valid only during the call.
type Keyed[K comparable] struct {
	state.Scope
	Key    K
	Window model.Window
	// Timers lists all pending timers, including those that were not passed to ReadKeyed as cells.
	Timers []Timer
}

// A Timer is a pending timer.
type Timer struct {
	// Name is the name of the timer. Tag identifies the timer within its timer family, if it has one.
	Name, Tag string
	// At is the time for which the timer is set. Output is the earliest timestamp of the elements that it emits.
	At, Output model.Timestamp
}

// ReadKeyed calls fn for each key and window in which a DoKeyed or ParDoKeyed transform has state or timers.
//
// The cells argument lists the state cells to read, which may be any subset of the saved cells. Cells are matched by
// name, and their values are migrated as in a pipeline upgrade. Values that had expired when the savepoint was taken
// are not visible.
//
// The output is bounded and in the global window. Each element's timestamp is the transform's saved watermark, clamped
// to the window from which the state was read.
func ReadKeyed[K comparable, T any](p *model.Pipeline, from *Savepoint, transform string, cells []state.Cell, fn func(k *Keyed[K], out transforms.Output[T]) error, opts ...model.Option) model.PCollection[T] {
	src := newEntrySource(from, transform, reflect.TypeFor[K](), "ReadKeyed", inspect.CellsState)
	var reader *cellReader
	if src.err == nil {
		reader, src.err = newCellReader(src.states[0], cells)
	}
	if fn == nil {
		src.err = errors.Join(src.err, errors.New("the function is nil"))
	}
	return transforms.Do(src.readWindows(p, opts), func(_ context.Context, e model.Element[*storedWindow], out transforms.Output[T]) error {
		w := e.Value
		k := &Keyed[K]{Window: w.Bounds}
		if err := checkNoTrailingBytes(src.keyCoder.Decode(w.key, &k.Key)); err != nil {
			return err
		}
		slots, err := reader.decode(w.Cells)
		if err != nil {
			return fmt.Errorf("key %v: %w", k.Key, err)
		}
		for _, t := range w.Timers {
			k.Timers = append(k.Timers, Timer{t.Name, t.Tag, t.At, t.Output})
		}
		access := &savedStateAccess{specs: reader.layout.Specs, cellStates: slots, timeByClock: [2]model.Timestamp{src.watermark, src.now}, expiry: w.Bounds.End.Add(src.states[0].Transform.Lateness)}
		frame := binding.NewFrame(reader.layout, access)
		frame.Begin()
		k.Scope = frame
		if err := errors.Join(fn(k, out), frame.End()); err != nil || !access.modified {
			return err
		}
		return errReadOnly
	})
}

var errReadOnly = errors.New("the state in ReadKeyed is read-only; emit the new contents and pass them to savepoint.Write")

// A cellReader decodes saved state for the state cells that the user declared.
type cellReader struct {
	layout *binding.Layout
	specs  [][]*binding.Spec // by index in the layout and schema version; nil for versions whose contents were dropped
}

func newCellReader(s *inspect.State, cells []state.Cell) (*cellReader, error) {
	layout, err := binding.Bind(nil, cells)
	if err != nil {
		return nil, err
	}
	r := &cellReader{layout: layout}
	for _, spec := range layout.Specs {
		versions, err := specsBySchemaVersion(spec, s.Schemas)
		if err != nil {
			return nil, fmt.Errorf("the %v %q cannot be read from %q: %w", spec.Kind, spec.Name, s.Transform.Name, err)
		}
		r.specs = append(r.specs, versions)
	}
	return r, nil
}

// specsBySchemaVersion returns, for each schema version, a copy of spec that decodes the cell as saved with that version.
func specsBySchemaVersion(spec *binding.Spec, history []*schema.Schema) (versions []*binding.Spec, err error) {
	versions = make([]*binding.Spec, len(history))
	var laterTypes [][]binding.TypeSpec
	for version, stored := range slices.Backward(history) {
		i := slices.IndexFunc(stored.Cells, func(c schema.StateCellSchema) bool { return c.Name == spec.Name })
		if i < 0 && laterTypes != nil {
			break
		} else if i < 0 {
			var names []string
			for _, c := range stored.Cells {
				names = append(names, c.Name)
			}
			return nil, fmt.Errorf("the saved cells are %q", names)
		}
		switch saved := stored.Cells[i]; {
		case saved.Kind != spec.Kind.String():
			return nil, fmt.Errorf("the state was saved as a %s", saved.Kind)
		case saved.Expires != spec.Expires() || saved.Clock != "" && saved.Clock != spec.Clock.String():
			return nil, errors.New("the state was saved with a different expiry setting; declare it with the options that the job uses")
		}
		if versions[version], _, err = spec.ForStoredTypes(stored.Cells[i].Types, laterTypes...); err != nil {
			return nil, err
		}
		laterTypes = slices.Insert(laterTypes, 0, stored.Cells[i].Types)
	}
	return versions, nil
}

func (r *cellReader) decode(cells []inspect.Cell) (slots []binding.CellState, err error) {
	slots = make([]binding.CellState, len(r.specs))
	for _, c := range cells {
		i := slices.IndexFunc(r.layout.Specs, func(s *binding.Spec) bool { return s.Name == c.Name })
		if i < 0 {
			continue
		}
		spec := r.specs[i][c.Version]
		if slots[i] = spec.New(); c.Whole != nil {
			err = checkNoTrailingBytes(spec.DecodeInto(c.Whole, slots[i]))
		}
		for j := 0; j < len(c.Pieces) && err == nil; j++ {
			err = checkNoTrailingBytes(spec.DecodeChunk(c.Pieces[j], slots[i]))
		}
		if err != nil {
			return nil, err
		}
	}
	return slots, nil
}

// savedStateAccess implements [binding.Access] for a saved window. Saved state is read-only, so it records whether the
// user's function tried to modify the state.
type savedStateAccess struct {
	specs       []*binding.Spec
	cellStates  []binding.CellState
	timeByClock [2]model.Timestamp
	expiry      model.Timestamp
	modified    bool
}

func (a *savedStateAccess) Change(i int) binding.CellState {
	if a.modified = true; a.cellStates[i] == nil {
		a.cellStates[i] = a.specs[i].New()
	}
	return a.cellStates[i]
}

func (a *savedStateAccess) CellState(i int) binding.CellState              { return a.cellStates[i] }
func (a *savedStateAccess) Drop(int)                                       { a.modified = true }
func (*savedStateAccess) Wake(binding.Clock, model.Timestamp)              {}
func (a *savedStateAccess) Time(c binding.Clock) model.Timestamp           { return a.timeByClock[c] }
func (a *savedStateAccess) Expiry() model.Timestamp                        { return a.expiry }
func (*savedStateAccess) SetTimer(int, string, binding.TimerSetting) error { return errReadOnly }
func (a *savedStateAccess) ClearTimer(int, string)                         { a.modified = true }
