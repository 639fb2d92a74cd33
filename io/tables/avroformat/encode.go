package avroformat

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/avro"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/columnname"
	"github.com/millrace/millrace/io/tables/internal/logical"
	"github.com/millrace/millrace/io/tables/internal/schemas"
)

// AppendBinary implements [schemas.Codec].
func (c codec) AppendBinary(b []byte, object string) ([]byte, error) {
	if c.root.isPrimitive() { // a primitive schema, as keys often have, holds the only column
		if members := value.SortedMembers(object); len(members) == 1 {
			return c.root.encode(b, members[0][1])
		}
	}
	return c.root.encode(b, object)
}

// isPrimitive reports whether n is a scalar type, or a union of such types.
func (n *node) isPrimitive() bool {
	if n.kind == unionKind {
		return !slices.ContainsFunc(n.children, func(branch *node) bool { return !branch.isPrimitive() })
	}
	return n.kind < arrayKind
}

// encode appends the encoding of a JSON value.
func (n *node) encode(b []byte, member string) ([]byte, error) {
	isNull := member == "null"
	switch {
	case n.kind == unionKind:
		return n.encodeUnion(b, member)
	case isNull != (n.kind == nullKind):
	case isNull:
		return b, nil
	case n.kind == recordKind && member[0] == '{':
		return n.encodeRecord(b, member)
	case n.kind == arrayKind && member[0] == '[', n.kind == mapKind && member[0] == '{':
		return n.encodeElements(b, member)
	case n.kind < arrayKind:
		return n.encodeScalar(b, member)
	}
	return nil, n.mismatch(member)
}

func (n *node) mismatch(member string) error {
	return fmt.Errorf("%.40s is not a valid Avro %s", member, n.Type)
}

func (n *node) encodeScalar(b []byte, member string) ([]byte, error) {
	text := logical.Text(member)
	switch n.kind {
	case booleanKind:
		if i := slices.Index([]string{"false", "true"}, member); i >= 0 {
			return append(b, byte(i)), nil
		}
	case intKind, longKind:
		i, err := strconv.ParseInt(member, 10, 64)
		if n.time.Unit != 0 {
			i, err = n.time.Parse(text)
			if err != nil {
				return nil, err
			}
		}
		if err == nil && (n.kind == longKind || i == int64(int32(i))) {
			return binary.AppendVarint(b, i), nil
		}
	case floatKind:
		if f, err := strconv.ParseFloat(text, 32); err == nil {
			return binary.LittleEndian.AppendUint32(b, math.Float32bits(float32(f))), nil
		}
	case doubleKind:
		if f, err := strconv.ParseFloat(text, 64); err == nil {
			return binary.LittleEndian.AppendUint64(b, math.Float64bits(f)), nil
		}
	case stringKind:
		return appendString(b, text), nil
	case enumKind:
		if i := slices.Index(n.Symbols, text); i >= 0 {
			return binary.AppendVarint(b, int64(i)), nil
		}
	default:
		data, err := n.bytesOf(text)
		switch {
		case err != nil:
			return nil, err
		case n.kind == bytesKind:
			return appendString(b, value.View(data)), nil
		case len(data) == n.Size:
			return append(b, data...), nil
		}
	}
	return nil, n.mismatch(member)
}

func (n *node) bytesOf(text string) ([]byte, error) {
	switch n.meaning {
	case decimal:
		return logical.Unscaled(text, n.Precision, n.Scale, n.Size)
	case uuid:
		return hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	case duration:
		return nil, errors.New("an Avro duration can only be read; use another type in the schema")
	}
	return logical.ParseBytes(text)
}

func appendString(b []byte, s string) []byte {
	return append(binary.AppendVarint(b, int64(len(s))), s...)
}

func (n *node) encodeElements(b []byte, collection string) (_ []byte, err error) {
	count := 0
	for range value.Members(collection) {
		count++
	}
	if count > 0 {
		b = binary.AppendVarint(b, int64(count))
	}
	for key, element := range value.Members(collection) {
		if n.kind == mapKind {
			b = appendString(b, key)
		}
		b, err = n.children[0].encode(b, element)
		if err != nil {
			return nil, err
		}
	}
	return append(b, 0), nil
}

func (n *node) encodeRecord(b []byte, object string) (_ []byte, err error) {
	members := make([]string, len(n.Fields))
	for key, member := range value.Members(object) {
		if key == schemas.BranchField {
			if n.label != "" && !n.hasLabel(member) {
				return nil, fmt.Errorf("the union has no record %.80s that accepts the value", member)
			}
			continue
		}
		i := slices.IndexFunc(n.Fields, func(f avro.SchemaField) bool { return f.Name == key })
		if i < 0 {
			i = slices.IndexFunc(n.Fields, func(f avro.SchemaField) bool { return columnname.Fold(f.Name) == columnname.Fold(key) })
		}
		if i < 0 {
			i = slices.IndexFunc(n.Fields, func(f avro.SchemaField) bool { return slices.Contains(f.Aliases, key) })
		}
		if i < 0 || members[i] != "" {
			return nil, fmt.Errorf("record %s has no field %s; register a version with that field, or remove the column", n.Name, key)
		}
		members[i] = member
	}

	for i, member := range members {
		if member == "" {
			b, err = n.encodeMissing(b, i)
		} else {
			b, err = n.children[i].encode(b, member)
		}
		if err != nil {
			return nil, fmt.Errorf("field %s: %w", n.Fields[i].Name, err)
		}
	}
	return b, nil
}

// encodeMissing appends the default of a field that has no column, or else null.
func (n *node) encodeMissing(b []byte, field int) ([]byte, error) {
	if f := &n.Fields[field]; f.HasDefault && f.Default != nil {
		schema, err := n.defaults[field]()
		if err != nil {
			return nil, err
		}
		return schema.AppendEncode(b, f.Default)
	}
	b, err := n.children[field].encode(b, "null")
	if err != nil {
		return nil, errors.New("it has no default and no column; add the column to the table")
	}
	return b, nil
}
