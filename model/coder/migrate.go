package coder

import (
	"slices"
	"strings"
	"unsafe"
)

// A Migration decodes values of T that were encoded under another schema than T has now.
// [Coder.From] makes it. It is immutable and safe for concurrent use.
type Migration[T any] struct{ of *UntypedMigration }

// Changes lists the differences between T and what was stored, if there are any.
func (m *Migration[T]) Changes() []Difference { return m.of.changes }

// From returns a decoder for values that were encoded with the schema stored. It skips
// fields that T does not have, leaves those that only T has zero, and widens numbers. A
// field whose tag gives a former name takes over the stored field of that name. A
// struct that has none of the stored fields is another type. That, or any other difference,
// is a [*MigrationError], before anything is decoded.
//
// later are the schemas that values of T had in between, oldest first. A field that one of
// them lacks is gone, even if T has it again. One that they renamed has its new name. So it
// makes no difference whether values were written anew each time.
//
// A coder of keys reads its own encoding only: with any other, equal keys might become
// different ones, or different ones equal. So its fields may be renamed, but nothing else.
func (c *Coder[T]) From(stored *Schema, later ...*Schema) (*Migration[T], error) {
	m, err := c.of.From(stored, later...)
	if err != nil {
		return nil, err
	}
	return &Migration[T]{m}, nil
}

// Decode is [Coder.Decode] for stored values.
func (m *Migration[T]) Decode(src []byte, v *T) (rest []byte, err error) {
	return m.of.decode(src, unsafe.Pointer(v))
}

// A MigrationError lists the differences that keep stored values from being read as a type.
type MigrationError struct {
	Key     bool // the type is that of keys
	Refused []Difference
}

// Error has one line for each difference.
func (e *MigrationError) Error() string {
	lines := make([]string, len(e.Refused))
	for i, d := range e.Refused {
		switch {
		case e.Key:
			lines[i] = d.of("key") + "; the type of a key must stay as it is"
		case d.Kind == FieldRemoved:
			lines[i] = d.String() + "; two keys of the map might become one"
		default:
			lines[i] = d.String()
		}
	}
	return strings.Join(lines, "\n")
}

// refused returns an error with the differences that no migration bridges, or nil.
func refused(changes []Difference) error {
	var bad []Difference
	for _, d := range changes {
		inKey := strings.Contains(d.Path, "[key]")
		if d.Kind == Narrowed || d.Kind == Incompatible || d.Kind == FieldRemoved && inKey {
			bad = append(bad, d)
		}
	}
	if bad == nil {
		return nil
	}
	return &MigrationError{Refused: bad}
}

// migrate compiles the decoder.
func migrate(stored *Schema, later []*Schema, r request) (decodeFunc, []Difference, error) {
	c, err := codecOf(r)
	if err != nil {
		return nil, nil, err
	}
	from := prune(stored, later)
	changes, notKey := CompareKeys(from, &Schema{root: c.node})
	if r.mode == asKey && notKey != nil {
		return nil, changes, notKey
	}
	last := stored
	if len(later) > 0 {
		last = later[len(later)-1]
	}
	if err := refused(compareApart(rootOf(last), c.node)); err != nil {
		return nil, changes, err
	}
	if err := refused(changes); err != nil {
		return nil, changes, err
	}
	b := migrator{reads: map[migration]*decodeFunc{}, skips: map[*node]*skipFunc{}, leasts: map[*node]int{}}
	dec := b.reader(from.root, r.typ, r.mode, "")
	if b.refused != nil {
		return nil, changes, &MigrationError{Refused: b.refused}
	}
	return dec, changes, nil
}

// prune returns stored without the fields that one of the later schemas lacks. Their bytes
// are still there, so these fields stay, but are marked. The others get the names that
// they had last.
func prune(stored *Schema, later []*Schema) *Schema {
	n := rootOf(stored)
	for _, l := range later {
		p := pruning{made: map[[2]*node]*node{}}
		n = p.prune(n, rootOf(l))
	}
	return &Schema{root: n}
}

type pruning struct{ made map[[2]*node]*node }

func (p pruning) prune(n, later *node) *node {
	if n == nil || later == nil || n.kind != later.kind {
		return n
	}
	pair := [2]*node{n, later}
	if done, ok := p.made[pair]; ok {
		return done
	}
	out := new(node)
	*out = *n
	p.made[pair] = out
	out.key, out.elem = p.prune(n.key, later.key), p.prune(n.elem, later.elem)
	out.fields = slices.Clone(n.fields)
	from := sources(n, later)
	out.latest = later
	for i := range out.fields {
		f := &out.fields[i]
		at := slices.Index(from, i)
		if at < 0 {
			f.gone = true
			continue
		}
		l := later.fields[at]
		f.name, f.node = l.name, p.prune(f.node, l.node)
	}
	return out
}
