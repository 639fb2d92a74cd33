package dofn

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine/internal/fields"
	"github.com/millrace/millrace/internal/engine/internal/keywindows"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/internal/state/schema"
)

// This file migrates state cells and timers saved by another version of a DoFn, matching them by name.

// keyedCodec encodes a DoFn's state cells and timers.
type keyedCodec struct {
	*keywindows.Journals
	g              *keyedOp
	value          backend.Value // codec for []savedKeyedWindow
	currentMapping *cellMapping
	window         *savedKeyedWindow // scratch
}

// Append implements [backend.ValueCodec].
func (e keyedCodec) Append(dst []byte, _ backend.Values, k backend.Entry) ([]byte, error) {
	return e.g.appendKey(dst, k)
}

// Decode implements [backend.ValueCodec].
func (e keyedCodec) Decode(src []byte, _ backend.Values, k backend.Entry) ([]byte, error) {
	if isShortRow(src) {
		return e.decodeShortRow(src, k, e.currentMapping)
	}
	r := fields.Reader{Src: src}
	for n := r.ReadLen(); n > 0 && r.Err == nil; n-- {
		if e.window.read(&r); r.Err == nil {
			r.Err = e.g.restoreKeyWindow(e.currentMapping, e.window, k)
		}
	}
	e.window.releaseBuffers()
	return r.Rest(), r.Err
}

// decodeOlderSchema is Decode for data saved with an earlier schema.
func (e keyedCodec) decodeOlderSchema(src []byte, k backend.Entry, read backend.ValueDecoder, mapping *cellMapping) ([]byte, error) {
	if isShortRow(src) {
		return e.decodeShortRow(src, k, mapping)
	}
	var saved []savedKeyedWindow
	rest, err := read(src, &saved)
	for i := 0; i < len(saved) && err == nil; i++ {
		err = e.g.restoreKeyWindow(mapping, &saved[i], k)
	}
	return rest, err
}

// Describe implements [backend.ValueCodec]. It describes the schemas of the state cells and timers.
func (e keyedCodec) Describe(s *schema.Schema) {
	s.Value = e.value.Schema()
	for _, c := range e.g.layout.Specs {
		part := schema.StateCellSchema{Name: c.Name, Kind: c.Kind.String(), Expires: c.Expires(), Types: c.Types}
		if part.Expires {
			part.Clock = c.Clock.String()
		}
		s.Cells = append(s.Cells, part)
	}
	for _, t := range e.g.layout.Timers {
		s.Timers = append(s.Timers, schema.TimerSchema{Name: t.Name, Clock: t.Clock.String(), Family: t.Family})
	}
}

// cellMapping maps saved state cells and timers to the current ones.
type cellMapping struct {
	cells  []mappedCell
	timers []int // -1 for a removed timer
}

type mappedCell struct {
	spec    *binding.Spec // nil for a removed state cell
	index   int
	expires bool // the saved contents have their expiry
}

// identityMapping returns the cellMapping for data saved by the current version.
func identityMapping(l *binding.Layout) *cellMapping {
	k := &cellMapping{}
	for i, s := range l.Specs {
		k.cells = append(k.cells, mappedCell{spec: s, index: i, expires: s.Expires()})
	}
	for i := range l.Timers {
		k.timers = append(k.timers, i)
	}
	return k
}

// From implements [backend.ValueCodec]. It returns the decoder for data saved with an earlier schema.
func (e keyedCodec) From(history []*schema.Schema, u *schema.Upgrade) (backend.Decoder, error) {
	mapping, err := e.mappingFrom(history, u)
	if err != nil {
		return nil, err
	}
	read, err := e.value.From(history, backend.ValueSchemaOf, u, "")
	if err != nil {
		return nil, err
	}
	return func(src []byte, _ backend.Values, k backend.Entry) ([]byte, error) {
		return e.decodeOlderSchema(src, k, read, mapping)
	}, nil
}

// mappingFrom returns the cellMapping for data saved with the schema history[0].
func (e keyedCodec) mappingFrom(history []*schema.Schema, u *schema.Upgrade) (*cellMapping, error) {
	mapping := &cellMapping{}
	for _, part := range history[0].Cells {
		c, err := e.mapSavedCell(part, history, u)
		if err != nil {
			return nil, fmt.Errorf("the %s %q: %w", part.Kind, part.Name, err)
		}
		c.expires = part.Expires
		mapping.cells = append(mapping.cells, c)
	}
	for _, part := range history[0].Timers {
		at, err := e.mapSavedTimer(part, history, u)
		if err != nil {
			return nil, fmt.Errorf("the timer %q: %w", part.Name, err)
		}
		mapping.timers = append(mapping.timers, at)
	}
	e.recordAddedStateAndTimers(history[len(history)-1], u)
	return mapping, nil
}

// mapSavedCell returns the current state cell that corresponds to a saved state cell. If any version between the saved
// and the current one did not declare the state cell, its saved values are not restored.
func (e keyedCodec) mapSavedCell(part schema.StateCellSchema, history []*schema.Schema, u *schema.Upgrade) (mappedCell, error) {
	var laterTypes [][]binding.TypeSpec
	for _, h := range history[1:] {
		i := slices.IndexFunc(h.Cells, func(c schema.StateCellSchema) bool { return c.Name == part.Name })
		if i < 0 {
			return mappedCell{}, nil // an earlier upgrade removed the state cell and reported the removal
		}
		laterTypes = append(laterTypes, h.Cells[i].Types)
	}
	i := slices.IndexFunc(e.g.layout.Specs, func(s *binding.Spec) bool { return s.Name == part.Name })
	if i < 0 {
		u.AppendUnique(&u.Dropped, fmt.Sprintf("the %s %q", part.Kind, part.Name))
		return mappedCell{}, nil
	}
	spec := e.g.layout.Specs[i]
	switch {
	case spec.Kind.String() != part.Kind:
		return mappedCell{}, fmt.Errorf("its kind is now %v", spec.Kind)
	case spec.Expires() != part.Expires:
		return mappedCell{}, fmt.Errorf("its expiry setting changed: enabled was %t when it was saved and is %t now", part.Expires, spec.Expires())
	}
	if part.Clock != "" && part.Clock != spec.Clock.String() {
		return mappedCell{}, fmt.Errorf("its contents expired by %s when it was saved, and by %v now", part.Clock, spec.Clock)
	}
	old, changes, err := spec.ForStoredTypes(part.Types, laterTypes...)
	if err != nil {
		return mappedCell{}, err
	}
	for _, c := range changes {
		u.AppendUnique(&u.Changes, fmt.Sprintf("the %s %q: %s", part.Kind, part.Name, c))
	}
	return mappedCell{spec: old, index: i}, nil
}

func (e keyedCodec) mapSavedTimer(part schema.TimerSchema, history []*schema.Schema, u *schema.Upgrade) (int, error) {
	for _, h := range history[1:] {
		if !slices.ContainsFunc(h.Timers, func(t schema.TimerSchema) bool { return t.Name == part.Name }) {
			return -1, nil
		}
	}
	i := slices.IndexFunc(e.g.layout.Timers, func(t binding.TimerSpec) bool { return t.Name == part.Name })
	if i < 0 {
		u.AppendUnique(&u.Dropped, fmt.Sprintf("the timer %q", part.Name))
		return -1, nil
	}
	t := e.g.layout.Timers[i]
	switch {
	case t.Clock.String() != part.Clock:
		return 0, fmt.Errorf("its time domain changed from %s to %v", part.Clock, t.Clock)
	case t.Family != part.Family:
		return 0, fmt.Errorf("cannot change a timer to a timer family or the reverse: family=%t in the saved state, family=%t now", part.Family, t.Family)
	}
	return i, nil
}

// recordAddedStateAndTimers records the state cells and timers added since the previous version.
func (e keyedCodec) recordAddedStateAndTimers(last *schema.Schema, u *schema.Upgrade) {
	for _, s := range e.g.layout.Specs {
		if !slices.ContainsFunc(last.Cells, func(c schema.StateCellSchema) bool { return c.Name == s.Name }) {
			u.AppendUnique(&u.Added, fmt.Sprintf("the %v %q", s.Kind, s.Name))
		}
	}
	for _, t := range e.g.layout.Timers {
		if !slices.ContainsFunc(last.Timers, func(p schema.TimerSchema) bool { return p.Name == t.Name }) {
			u.AppendUnique(&u.Added, fmt.Sprintf("the timer %q", t.Name))
		}
	}
}
