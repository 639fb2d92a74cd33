package coder

import (
	"slices"
	"strings"
	"unsafe"
)

// A Migration decodes values of T that were encoded under an older schema. It is created by [Coder.From], and is
// immutable and safe for concurrent use.
type Migration[T any] struct{ untyped *UntypedMigration }

// Changes lists the differences between T and the stored schema.
func (m *Migration[T]) Changes() []Difference { return m.untyped.changes }

// From returns a decoder for values encoded with the stored schema. It skips removed fields, leaves added fields
// zero, widens numbers, and maps renamed fields by their tags. Any other difference, including a struct that has
// none of the stored fields, is a [*MigrationError].
//
// The optional arguments are the schemas that T had between the stored and the current one, oldest first. A field that
// is missing from any intermediate schema is dropped, even if T has the field again. Renames are applied in order. The
// result is therefore the same as if the values had been rewritten at each version.
//
// A key coder allows only renamed fields, because any other change could alter which keys are equal.
func (c *Coder[T]) From(stored *Schema, intermediate ...*Schema) (*Migration[T], error) {
	m, err := c.untyped.From(stored, intermediate...)
	if err != nil {
		return nil, err
	}
	return &Migration[T]{m}, nil
}

// Decode is [Coder.Decode] for stored values.
func (m *Migration[T]) Decode(src []byte, v *T) (rest []byte, err error) {
	return m.untyped.decode(src, unsafe.Pointer(v))
}

// A MigrationError lists the schema differences that prevent stored values from being read.
type MigrationError struct {
	Key     bool // the type is a key type
	Refused []Difference
}

// Error has one line for each difference.
func (e *MigrationError) Error() string {
	lines := make([]string, len(e.Refused))
	for i, d := range e.Refused {
		switch {
		case e.Key:
			lines[i] = d.describe("key") + "; the type of a key must not change"
		case d.Kind == FieldRemoved:
			lines[i] = d.String() + "; distinct map keys could become equal"
		default:
			lines[i] = d.String()
		}
	}
	return strings.Join(lines, "\n")
}

// checkMigratable returns an error that lists the differences that cannot be migrated, or nil.
func checkMigratable(changes []Difference) error {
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

// compileMigration compiles the decoder for [Coder.From], and lists the schema differences.
func compileMigration(stored *Schema, intermediate []*Schema, r codecRequest) (decodeFunc, []Difference, error) {
	c, err := codecOf(r)
	if err != nil {
		return nil, nil, err
	}
	from := pruneSchema(stored, intermediate)
	changes, notKey := CompareKeys(from, &Schema{root: c.node})
	if r.mode == asKey && notKey != nil {
		return nil, changes, notKey
	}
	last := stored
	if len(intermediate) > 0 {
		last = intermediate[len(intermediate)-1]
	}
	if err := checkMigratable(compareStrictly(schemaRoot(last), c.node)); err != nil {
		return nil, changes, err
	}
	if err := checkMigratable(changes); err != nil {
		return nil, changes, err
	}
	b := migrator{decoders: map[migrationTypePair]*decodeFunc{}, skipFuncs: map[*schemaNode]*skipFunc{}, minSizes: map[*schemaNode]int{}}
	dec := b.decoderFor(from.root, r.typ, r.mode, "")
	if b.rejectedDifferences != nil {
		return nil, changes, &MigrationError{Refused: b.rejectedDifferences}
	}
	return dec, changes, nil
}

// pruneSchema applies a sequence of newer schemas to the stored schema. A field that is missing from any newer schema
// is marked as dropped, so that its bytes are skipped. The remaining fields get their latest names.
func pruneSchema(stored *Schema, intermediate []*Schema) *Schema {
	n := schemaRoot(stored)
	for _, l := range intermediate {
		p := schemaPruner{pruned: map[[2]*schemaNode]*schemaNode{}}
		n = p.prune(n, schemaRoot(l))
	}
	return &Schema{root: n}
}

type schemaPruner struct {
	pruned map[[2]*schemaNode]*schemaNode
}

func (p schemaPruner) prune(n, later *schemaNode) *schemaNode {
	if n == nil || later == nil || n.kind != later.kind {
		return n
	}
	pair := [2]*schemaNode{n, later}
	if done, ok := p.pruned[pair]; ok {
		return done
	}
	out := new(schemaNode)
	*out = *n
	p.pruned[pair] = out
	out.key, out.elem = p.prune(n.key, later.key), p.prune(n.elem, later.elem)
	out.fields = slices.Clone(n.fields)
	from := storedFieldIndexes(n, later)
	out.latest = later
	for i := range out.fields {
		f := &out.fields[i]
		at := slices.Index(from, i)
		if at < 0 {
			f.dropped = true
			continue
		}
		l := later.fields[at]
		f.name, f.node = l.name, p.prune(f.node, l.node)
	}
	return out
}
