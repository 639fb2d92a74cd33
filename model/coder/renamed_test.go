package coder_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/millrace/millrace/model/coder"
)

// structOf returns a coder for a struct of int64 fields. For example, "A B=C,D" declares a field A, and a field B with
// the former names C and D.
func structOf(fields string) *coder.Untyped {
	var list []reflect.StructField
	for f := range strings.FieldsSeq(fields) {
		name, was, tagged := strings.Cut(f, "=")
		list = append(list, reflect.StructField{Name: name, Type: reflect.TypeFor[int64]()})
		if tagged {
			list[len(list)-1].Tag = reflect.StructTag(`json:"x" millrace:"was=` + was + `"`)
		}
	}
	return must(coder.ForType(reflect.StructOf(list)))
}

// reparseSchema marshals and parses s, as happens when a later program version loads a saved schema.
func reparseSchema(s *coder.Schema) *coder.Schema {
	parsed := new(coder.Schema)
	return must(parsed, parsed.UnmarshalText(must(s.MarshalText())))
}

// The first version saves 1, 2, 3 in its fields, and the last version reads them.
func TestFieldMatching(t *testing.T) {
	for _, c := range []struct{ what, versions, want string }{
		{"a rename", "A B | A C=B", "{A:1 C:2}"},
		{"no tag", "A B | A C", "{A:1 C:0}"},
		{"the only field", "A | B=A", "{B:1}"},
		{"a second restore with the same tag", "A | B=A | B=A", "{B:1}"},
		{"tag removed after a save", "A | B=A | B", "{B:1}"},
		{"tag added one version too late", "A B | A C | A C=B", "{A:1 C:0}"},
		{"former name never existed", "A | A=X", "{A:1}"},
		{"a chain", "A | B=A | C=B", "{C:1}"},
		{"skipped version", "A | C=B,A", "{C:1}"},
		{"the newest former name wins", "A B | C=B,A", "{C:2}"},
		{"renamed and renamed back", "A | B=A | A=B", "{A:1}"},
		{"a swap", "A B | A=B B=A", "{A:2 B:1}"},
		{"a swap is applied only once", "A B | A=B B=A | A=B B=A C", "{A:2 B:1 C:0}"},
		{"saved after a swap", "A=B B=A | A=B B=A", "{A:1 B:2}"},
		{"a swap back", "A B | A=B B=A | A B | A=B B=A", "{A:1 B:2}"},
		{"a new field has the old name", "A | A B=A", "{A:0 B:1}"},
		{"a field that reuses the old name keeps its value", "A B=A | A B=A C", "{A:1 B:2 C:0}"},
		{"two chained renames in one version", "A B=A | B=A C=B", "{B:1 C:2}"},
		{"renamed to the name of a removed field", "A B | A=B", "{A:2}"},
	} {
		var schemas []*coder.Schema
		var versions []*coder.Untyped
		for fields := range strings.SplitSeq(c.versions, "|") {
			versions = append(versions, structOf(fields))
			schemas = append(schemas, reparseSchema(structOf(fields).Schema()))
		}
		last := len(versions) - 1
		saved, got := reflect.New(versions[0].Type()), reflect.New(versions[last].Type())
		for i := range saved.Elem().NumField() {
			saved.Elem().Field(i).SetInt(int64(i + 1))
		}
		m := must(versions[last].From(schemas[0], schemas[1:last]...))
		must(m.Decode(must(versions[0].Append(nil, saved.Interface())), got.Interface()))
		if got := fmt.Sprintf("%+v", got.Elem()); got != c.want {
			t.Errorf("%s: %s gives %s, want %s", c.what, c.versions, got, c.want)
		}
	}
}

func TestRenamedFieldsAtAnyDepth(t *testing.T) {
	type base struct{ N int32 }
	type before struct {
		base
		By   map[base]*base
		Next *before
	}
	type common struct {
		count int64 `millrace:"was=N"`
	}
	type after struct {
		common `millrace:"was=base"`
		By     map[common]*common
		Rest   *after `millrace:"was=Next"`
	}
	old := must(coder.For[before]())
	b := must(old.Append(nil, &before{base{1}, map[base]*base{{2}: {3}}, &before{base: base{4}}}))
	m := must(must(coder.For[after]()).From(reparseSchema(old.Schema())))
	var got after
	must(m.Decode(b, &got))
	if want := (after{common{1}, map[common]*common{{2}: {3}}, &after{common: common{4}}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v", got)
	}
	if got := fmt.Sprint(m.Changes()[:2]); got != "[the field common was called base the field common.count was called N]" {
		t.Error(got)
	}
}

func TestAFieldOfAKeyMayBeRenamedInItsPlace(t *testing.T) {
	type before struct{ A, B int32 }
	type after struct {
		A int32
		C int32 `millrace:"was=B"`
	}
	old, now := must(coder.ForKey[before]()), must(coder.ForKey[after]())
	var got after
	must(must(now.From(old.Schema())).Decode(must(old.Append(nil, &before{1, 2})), &got))
	if got != (after{1, 2}) || now.Hash(&got) != old.Hash(&before{1, 2}) {
		t.Errorf("key %+v or its hash differs from the expected one", got)
	}
	type wider struct {
		A int32
		C int64 `millrace:"was=B"`
	}
	type swapped struct {
		A int32 `millrace:"was=B"`
		B int32 `millrace:"was=A"`
	}
	for got, want := range map[string]string{
		migrationErrorText[before, wider](true):   "the field C of the key was an int32 and is now an int64; the type of a key must not change",
		migrationErrorText[before, swapped](true): "the field B of the key has moved; the type of a key must not change",
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if a, b := old.Schema(), must(coder.ForKey[swapped]()).Schema(); a.Equal(b) || b.Equal(a) || !b.Equal(reparseSchema(b)) {
		t.Error("a swap must produce a different schema that equals itself")
	}
}

func TestErrorsInTags(t *testing.T) {
	const unreadable = "the field B of struct{…} has a malformed tag"
	for tag, want := range map[string]string{
		`millrace:"was=Y, größe"`: "",
		`json:"was=X" db:"b"`:     "",
		`millrace:"id"`:           "",
		`millrace:"name=b"`:       "",
		`millrace:"waste"`:        "",
		`free text`:               "",
		`millrace:"was=X"`:        "the field B of struct{…} has the former name X, as does the field A",
		`millrace:"was=B"`:        "the field B of struct{…} has its own name as a former one",
		`millrace:"was="`:         unreadable,
		`millrace:"was=Y Z"`:      unreadable,
		`millrace:"was=Y.Z"`:      unreadable,
		`millrace:"was:Y"`:        unreadable,
		`millrace:"Was=Y"`:        unreadable,
		`millrace:"wsa=Y"`:        unreadable,
		`millrace:"wass=Y"`:       unreadable,
		`millrace:"ws=Y"`:         unreadable,
		`millrace:was=Y`:          unreadable,
		`millrace: "was=Y"`:       unreadable,
	} {
		err := coder.Check(reflect.StructOf([]reflect.StructField{
			{Name: "A", Type: reflect.TypeFor[int](), Tag: `millrace:"was=X"`},
			{Name: "B", Type: reflect.TypeFor[int](), Tag: reflect.StructTag(tag)},
		}))
		if (err == nil) != (want == "") || err != nil && !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", tag, err, want)
		}
	}
}

// This text is part of the stored state format. It uses the same grammar as schemas without tags.
func TestTheTextOfFormerNames(t *testing.T) {
	const want = "millrace schema 1\nroot struct{…}\n\nstruct{…} struct\n  A int64\n  D int64\n\nstruct{…}#was struct\n  D binary \"C,B\"\n"
	if got := reparseSchema(structOf("A D=C,B").Schema()).String(); got != want {
		t.Errorf("got\n%s", got)
	}
	if err := new(coder.Schema).UnmarshalText([]byte(strings.Replace(want, "D binary", "E binary", 1))); err == nil {
		t.Error("accepted former names for a nonexistent field")
	}
}

func TestLosses(t *testing.T) {
	type before struct {
		Kept, Low, High int32
		Note            string
		Tagged          bool
	}
	type after struct {
		Kept int64
		Flag bool `millrace:"was=Tagged"`
		Max  int64
		Min  int32
		Tiny int8
	}
	var got []string
	for _, l := range coder.Losses(must(coder.For[[]before]()).Schema(), must(coder.For[[]after]()).Schema()) {
		got = append(got, strings.TrimSpace(l.String()+" "+l.Hint))
	}
	want := []string{
		"the field [].Max (int64) is new if it was called High, give it the tag `millrace:\"was=High\"`",
		"the field [].Min (int32) is new if it was called Low, give it the tag `millrace:\"was=Low\"`",
		"the field [].Tiny (int8) is new",
		"the field [].Low (int32) was removed",
		"the field [].High (int32) was removed",
		"the field [].Note (string) was removed",
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got\n%s", strings.Join(got, "\n"))
	}
}

// The schema text normally defines identical structs with the same name only once.
func TestStructsThatDifferOnlyInTagsHaveSeparateCoders(t *testing.T) {
	type both struct {
		Plain  struct{ A int }
		Tagged struct {
			A int `millrace:"was=B"`
		}
	}
	if got := must(coder.For[both]()).Schema().String(); !strings.HasSuffix(got, "struct{…}#2#was struct\n  A binary \"B\"\n") {
		t.Errorf("got\n%s", got)
	}
}
