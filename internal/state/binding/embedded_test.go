package binding

import (
	"reflect"
	"strings"
	"testing"

	"github.com/millrace/millrace/model/coder"
)

// readAs returns the Recoder that converts values of the first version to the last, which is the current version.
func readAs(t *testing.T, versions ...any) (r *Recoder, err error) {
	var d *Declaration
	var types [][]TypeSpec
	for _, v := range versions {
		by, err := coder.ForType(reflect.TypeOf(v))
		if err != nil {
			t.Fatal(err)
		}
		d = new(Declaration)
		d.DeclareEmbeddedTypes(func(_ any, by []*Recoder) error { r = by[0]; return nil }, EmbeddedType{Role: "row", Coder: by, Key: "Key"})
		types = append(types, d.Types)
	}
	h := &TypeHistory{storedTypes: types[0], laterVersionTypes: types[1 : len(types)-1]}
	if h.prepareEmbeddedMigrations(&d.Spec); h.err != nil || h.Recode == nil {
		return nil, h.err
	}
	err = h.Recode(nil)
	return r, err
}

func TestEmbeddedValuesMergeOnceAFieldOfTheirsIsGone(t *testing.T) {
	a, ab := struct{ A int }{}, struct{ A, B int }{}
	tagged := struct {
		C int `millrace:"was=A"`
	}{}
	for name, c := range map[string]struct {
		versions []any
		merges   bool
	}{
		"removed now":                 {[]any{ab, a}, true},
		"removed before a checkpoint": {[]any{ab, a, a}, true},
		"removed, and added again":    {[]any{ab, a, ab}, true},
		"added":                       {[]any{a, ab, ab}, false},
		"added, and removed again":    {[]any{a, ab, a}, false},
		"renamed":                     {[]any{a, tagged, struct{ C int }{}}, false},
	} {
		if r, err := readAs(t, c.versions...); err != nil || r.MayCollide() != c.merges {
			t.Errorf("%s: MayCollide is %t; %v", name, r.MayCollide(), err)
		}
	}
}

// If the key's encoding changed, the state stored under the old keys would be unreachable.
func TestTheKeyInAnEmbeddedValueKeepsItsEncoding(t *testing.T) {
	narrow, grown := struct{ Key struct{ A int32 } }{}, struct{ Key struct{ A, B int32 } }{}
	for name, c := range map[string]struct {
		versions []any
		refused  bool
	}{
		"a new field":                 {[]any{narrow, grown}, true},
		"reordered fields":            {[]any{grown, struct{ Key struct{ B, A int32 } }{}}, true},
		"now signed":                  {[]any{struct{ Key uint8 }{}, struct{ Key int }{}}, true},
		"a wider float":               {[]any{struct{ Key [1]float32 }{}, struct{ Key [1]float64 }{}}, true},
		"a wider integer":             {[]any{narrow, struct{ Key struct{ A int64 } }{}}, false},
		"a new field outside the key": {[]any{struct{ Key int }{}, struct{ Key, Keys int }{}}, false},
		"an earlier change":           {[]any{narrow, grown, grown}, false},
	} {
		_, err := readAs(t, c.versions...)
		if (err != nil) != c.refused || err != nil && !strings.Contains(err.Error(), "the type of a key must not change") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestOnlyReducingInputsIsRejected(t *testing.T) {
	by, _ := coder.ForType(reflect.TypeFor[int]())
	var two, three Declaration
	two.DeclareEmbeddedTypes(nil, EmbeddedType{Role: "row0", Coder: by}, EmbeddedType{Role: "row1", Coder: by})
	three.DeclareEmbeddedTypes(nil, append(two.embedded, EmbeddedType{Role: "row2", Coder: by})...)
	if _, err := two.EmbeddedValueMigrator(three.Types); err == nil {
		t.Error("removing an input was accepted")
	}
	if _, err := three.EmbeddedValueMigrator(two.Types); err != nil {
		t.Errorf("with an additional input: %v", err)
	}
	h := &TypeHistory{storedTypes: three.Types, laterVersionTypes: [][]TypeSpec{two.Types}}
	if h.prepareEmbeddedMigrations(&two.Spec); h.err != nil {
		t.Errorf("a checkpoint from after that step: %v", h.err)
	}
}
