package coder

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// The test generates a chain of versions that rename, swap, widen, add and remove fields, and keep or remove their
// tags. Each field has a permanent number in a tag that the coder ignores. The reference copies values by that number,
// never by name.

// A versionGenerator generates the versions and assigns the permanent field numbers.
type versionGenerator struct {
	t    *rapid.T
	last int
}

func (l *versionGenerator) field(name string, typ reflect.Type) reflect.StructField {
	l.last++
	return reflect.StructField{Name: name, Type: typ, Tag: reflect.StructTag(fmt.Sprintf(`id:"%d"`, l.last))}
}

func (l *versionGenerator) first(depth int) reflect.Type {
	var fields []reflect.StructField
	for _, name := range rapid.SliceOfNDistinct(rapid.SampledFrom(fieldNames), 1, 4, rapid.ID).Draw(l.t, "fields") {
		typ := rapid.SampledFrom([]reflect.Type{reflect.TypeFor[int8](), reflect.TypeFor[int64](), reflect.TypeFor[string]()}).Draw(l.t, "scalar")
		if depth > 0 && rapid.Bool().Draw(l.t, "nested") {
			s := l.first(depth - 1)
			typ = rapid.SampledFrom([]reflect.Type{s, reflect.PointerTo(s), reflect.SliceOf(s), reflect.ArrayOf(2, s), reflect.MapOf(reflect.TypeFor[string](), s)}).Draw(l.t, "in")
		}
		fields = append(fields, l.field(name, typ))
	}
	return reflect.StructOf(fields)
}

func (l *versionGenerator) next(typ reflect.Type) reflect.Type {
	switch typ.Kind() {
	case reflect.Pointer:
		return reflect.PointerTo(l.next(typ.Elem()))
	case reflect.Slice:
		return reflect.SliceOf(l.next(typ.Elem()))
	case reflect.Array:
		return reflect.ArrayOf(typ.Len(), l.next(typ.Elem()))
	case reflect.Map:
		return reflect.MapOf(typ.Key(), l.next(typ.Elem()))
	case reflect.Struct:
		return l.nextStruct(typ)
	}
	return evolve(l.t, typ, false)
}

func formerOf(f reflect.StructField) []string {
	return strings.FieldsFunc(strings.TrimPrefix(f.Tag.Get("millrace"), "was="), func(r rune) bool { return r == ',' })
}

func (l *versionGenerator) nextStruct(typ reflect.Type) reflect.Type {
	var kept []reflect.StructField
	var used, claimed []string // names that no new field may have; names in tags
	for i := range typ.NumField() {
		if f := typ.Field(i); i == 0 || rapid.IntRange(0, 4).Draw(l.t, "keep") > 0 {
			kept = append(kept, f)
		} else {
			used = append(used, f.Name)
		}
	}
	names := l.names(typ, kept)
	for i, f := range kept {
		if names[i] != f.Name {
			claimed = append(claimed, f.Name)
		}
	}
	for i, f := range kept {
		var was []string
		if names[i] != f.Name {
			was = append(was, f.Name)
		}
		for _, name := range formerOf(f) {
			if name != names[i] && !slices.Contains(claimed, name) && rapid.IntRange(0, 3).Draw(l.t, "tag stays") < 3 {
				was = append(was, name)
			}
		}
		tag := fmt.Sprintf("id:%q", f.Tag.Get("id"))
		if was != nil {
			tag += fmt.Sprintf(` millrace:"was=%s"`, strings.Join(was, ","))
		}
		kept[i] = reflect.StructField{Name: names[i], Type: l.next(f.Type), Tag: reflect.StructTag(tag)}
	}
	for _, name := range fieldNames {
		if !slices.Contains(used, name) && !slices.Contains(names, name) && rapid.IntRange(0, 3).Draw(l.t, "add") == 0 {
			kept = append(kept, l.field(name, reflect.TypeFor[int64]()))
		}
	}
	if rapid.Bool().Draw(l.t, "reorder") {
		kept = rapid.Permutation(kept).Draw(l.t, "order")
	}
	return reflect.StructOf(kept)
}

// names returns the field names for the next version. It avoids any rename that would need a tag already present in
// typ.
func (l *versionGenerator) names(typ reflect.Type, fields []reflect.StructField) (names []string) {
	drawn := rapid.Permutation(fieldNames).Draw(l.t, "names")[:len(fields)]
	rename := rapid.IntRange(0, 2).Draw(l.t, "rename") > 0
	for i, f := range fields {
		names = append(names, f.Name)
		if namesake, ok := typ.FieldByName(drawn[i]); ok && slices.Contains(formerOf(namesake), f.Name) {
			rename = false
		}
	}
	if rename {
		return drawn
	}
	return names
}

// copyByNumber is the reference implementation. It matches fields by their permanent numbers.
func copyByNumber(from, to reflect.Value) {
	switch k := from.Kind(); {
	case k == reflect.Struct:
		for i := range from.NumField() {
			for j := range to.NumField() {
				if from.Type().Field(i).Tag.Get("id") == to.Type().Field(j).Tag.Get("id") {
					copyByNumber(from.Field(i), to.Field(j))
				}
			}
		}
	case from.IsZero():
	case k == reflect.Pointer:
		to.Set(reflect.New(to.Type().Elem()))
		copyByNumber(from.Elem(), to.Elem())
	case k == reflect.Slice || k == reflect.Array:
		if k == reflect.Slice {
			to.Set(reflect.MakeSlice(to.Type(), from.Len(), from.Len()))
		}
		for i := range from.Len() {
			copyByNumber(from.Index(i), to.Index(i))
		}
	case k == reflect.Map:
		to.Set(reflect.MakeMap(to.Type()))
		for key, v := range from.Seq2() {
			e := reflect.New(to.Type().Elem()).Elem()
			copyByNumber(v, e)
			to.SetMapIndex(key, e)
		}
	default:
		to.Set(from.Convert(to.Type()))
	}
}

func TestValuesFollowTheirFieldsThroughAllVersions(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := versionGenerator{t: t}
		types := []reflect.Type{l.first(2)}
		for i := range rapid.IntRange(1, 4).Draw(t, "upgrades") {
			types = append(types, l.next(types[i]))
		}
		var schemas []*Schema
		for _, typ := range types {
			if err := Check(typ); err != nil {
				t.Fatal(err)
			}
			schemas = append(schemas, schemaFor(t, typ))
		}
		now := types[len(types)-1]
		for i, typ := range types {
			v, want := reflect.New(typ).Elem(), reflect.New(now).Elem()
			fill(t, v)
			copyByNumber(v, want)
			// Test both the first start, when the current schema is not saved yet, and the second start, when it is.
			for end := max(i+1, len(schemas)-1); end <= len(schemas); end++ {
				dec, _, err := compileMigration(schemas[i], schemas[i+1:end], codecRequest{now, asValue})
				if err != nil {
					t.Fatalf("%v\n%v", err, types[i:])
				}
				got := reflect.New(now).Elem()
				if rest, err := dec(encodeValue(t, v), got.Addr().UnsafePointer(), 0); err != nil || len(rest) > 0 {
					t.Fatalf("%v; %q is left", err, rest)
				}
				if !bytes.Equal(encodeValue(t, got), encodeValue(t, want)) {
					t.Fatalf("%+v\nthrough %v\nis %+v\nand not %+v", v, types[i:], got, want)
				}
			}
		}
	})
}
