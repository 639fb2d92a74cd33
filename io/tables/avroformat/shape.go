package avroformat

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/io/tables/internal/schemas"
)

// Shapes implements [schemas.Codec].
func (c codec) Shapes() []*schemas.Shape { return []*schemas.Shape{c.shape} }

var shapeKinds = map[kind]schemas.Kind{
	booleanKind: schemas.Boolean, intKind: schemas.Integer, longKind: schemas.Integer, floatKind: schemas.Float, doubleKind: schemas.Double,
	stringKind: schemas.String, bytesKind: schemas.Bytes, fixedKind: schemas.Bytes, enumKind: schemas.Enum,
	arrayKind: schemas.Array, mapKind: schemas.Map, unionKind: schemas.Union, recordKind: schemas.Record,
}

var meaningKinds = map[meaning]schemas.Kind{
	decimal: schemas.Decimal, variableDecimal: schemas.Decimal, uuid: schemas.String, duration: schemas.Time, embeddedJSON: schemas.Document,
}

// shapes has the shape of each type so far, which ends the recursion of a cyclic type.
type shapes map[*node]*schemas.Shape

func (known shapes) of(n *node) *schemas.Shape {
	if s := known[n]; s != nil {
		return s
	}
	if n.kind == unionKind {
		return known.ofUnion(n)
	}
	s := &schemas.Shape{Kind: shapeKinds[n.kind], Name: cmp.Or(n.LogicalType, n.Type)}
	known[n] = s

	switch {
	case n.time.Unit != 0:
		s.Kind = schemas.Time
	case n.meaning != plain:
		s.Kind = meaningKinds[n.meaning]
		if n.meaning == decimal {
			s.Name = fmt.Sprintf("decimal(%d,%d)", n.Precision, n.Scale)
			s.Scale = n.Scale
		}
	case n.kind == arrayKind || n.kind == mapKind:
		s.Elem = known.of(n.children[0])
	case n.kind == recordKind:
		s.Name = withoutNamespace(n.Name)
		s.Aliases = lists.Map(n.Aliases, withoutNamespace)
		for i, f := range n.Fields {
			s.Fields = append(s.Fields, schemas.Field{Name: f.Name, Aliases: f.Aliases, Default: n.defaultJSON(i), Shape: known.of(n.children[i])})
		}
		if n.label != "" {
			s.Fields = append(s.Fields, schemas.Field{Name: schemas.BranchField, Default: n.label, Shape: &schemas.Shape{Kind: schemas.String}})
		}
	}
	return s
}

func (known shapes) ofUnion(n *node) *schemas.Shape {
	values := slices.DeleteFunc(slices.Clone(n.children), func(branch *node) bool { return branch.kind == nullKind })
	branches := lists.Map(values, known.of)
	if len(branches) == 1 {
		return branches[0]
	}
	names := lists.Map(branches, func(s *schemas.Shape) string { return s.Name })
	return &schemas.Shape{Kind: schemas.Union, Name: strings.Join(names, " or "), Branches: branches}
}

func withoutNamespace(name string) string { return name[strings.LastIndexByte(name, '.')+1:] }

// defaultJSON returns the default of a field, or "". Encoding and decoding it applies the field's logical types.
func (n *node) defaultJSON(field int) string {
	data, err := n.encodeMissing(nil, field)
	if err != nil {
		return ""
	}
	text, _, err := codec{root: n.children[field]}.AppendJSON(nil, data)
	if err != nil {
		return ""
	}
	return string(text)
}
