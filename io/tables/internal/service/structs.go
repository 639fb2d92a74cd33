package service

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/columnname"
	"github.com/millrace/millrace/io/tables/internal/logical"
)

// MatchFields returns a JSON value whose keys are spelled like the fields of the structs in t, at any depth. Fields thereby
// match keys as columns do: exactly, or else ignoring case and underscores.
func MatchFields(t value.Type, member string) (_ string, err error) {
	if !lacksField(t, member) {
		return member, nil
	}
	b, err := appendMatched(make([]byte, 0, 2*len(member)), t, member)
	return value.View(b), err
}

func lacksField(t value.Type, member string) bool {
	switch {
	case member == "":
	case t.Kind == value.Struct && member[0] == '{':
		return slices.ContainsFunc(t.Fields, func(f value.Field) bool {
			field := value.FieldOf(member, f.Name)
			return field == "" || lacksField(f.Type, field)
		})
	case t.Kind == value.Array && member[0] == '[' && t.Contains(value.Struct):
		for _, element := range value.Members(member) {
			if lacksField(t.Elem(), element) {
				return true
			}
		}
	}
	return false
}

func appendMatched(b []byte, t value.Type, member string) (_ []byte, err error) {
	switch {
	case t.Kind == value.Struct && member[0] == '{':
		b = append(b, '{')
		for _, f := range t.Fields {
			field, err := similarField(t, member, f.Name)
			if err != nil {
				return nil, err
			}
			b = append(value.AppendQuoted(logical.Separate(b), f.Name), ':')
			b, err = appendMatched(b, f.Type, field)
			if err != nil {
				return nil, err
			}
		}
		return append(b, '}'), nil
	case t.Kind == value.Array && member[0] == '[':
		b = append(b, '[')
		for _, element := range value.Members(member) {
			b, err = appendMatched(logical.Separate(b), t.Elem(), element)
			if err != nil {
				return nil, err
			}
		}
		return append(b, ']'), nil
	}
	return append(b, member...), nil
}

// similarField returns the member of an object for a field of the struct t, or null.
func similarField(t value.Type, object, name string) (string, error) {
	found := value.FieldOf(object, name)
	if found != "" {
		return found, nil
	}
	folded := columnname.Fold(name)
	for key, member := range value.Members(object) {
		isDeclared := slices.ContainsFunc(t.Fields, func(f value.Field) bool { return strings.EqualFold(f.Name, key) })
		if isDeclared || columnname.Fold(key) != folded {
			continue
		}
		if found != "" && found != member {
			return "", fmt.Errorf("several keys match field %s; declare it with the exact name, such as \"%s\"", name, key)
		}
		found = member
	}
	return cmp.Or(found, "null"), nil
}
