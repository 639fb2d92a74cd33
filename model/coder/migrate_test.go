package coder_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/millrace/millrace/model/coder"
)

func ExampleCoder_From() {
	type stored struct { // the type in an earlier version of the program
		Name  string
		Count int32
		Note  string
	}
	type order struct {
		Count int64
		Name  string
		Paid  bool
	}
	old, _ := coder.For[stored]()
	b, _ := old.Append(nil, &stored{"tea", 3, "no milk"})
	text, _ := old.Schema().MarshalText() // kept beside the data

	var schema coder.Schema
	_ = schema.UnmarshalText(text)
	current, _ := coder.For[order]()
	m, err := current.From(&schema)
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, c := range m.Changes() {
		fmt.Println(c)
	}
	var o order
	_, err = m.Decode(b, &o)
	fmt.Printf("%+v %v\n", o, err)
	// Output:
	// the field Count was an int32 and is now an int64
	// the field Name has moved
	// the field Paid (bool) is new
	// the field Note (string) was removed
	// {Count:3 Name:tea Paid:false} <nil>
}

type empty struct{}

func TestUnsupportedMigrationsAreRejected(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{migrationErrorText[struct{ A, B int }, struct{ A, B string }](false),
			"the field A was an int64 and is now a string, which cannot hold its values\nthe field B was an int64 and is now a string, which cannot hold its values"},
		{migrationErrorText[struct{ A []struct{ B int64 } }, struct{ A []struct{ B int32 } }](false), "the field A[].B was an int64 and is now an int32, which may not hold its values"},
		{migrationErrorText[[]struct{ A, B int }, []struct{ C, D int }](false), "[] was a struct{…} and is now a struct{…}, which cannot hold its values"},
		{migrationErrorText[int64, uint64](false), "the value was an int64 and is now a uint64, which may not hold its values"},
		{migrationErrorText[struct{ A *int }, struct{ A int }](false), "the field A was a *int64 and is now an int64, which cannot hold its values"},
		{migrationErrorText[[]byte, []uint16](false), "the value was bytes and is now a []uint16, which cannot hold its values"},
		{migrationErrorText[map[[2]int8]int, map[[3]int8]int](false), "[key] was a [2]int8 and is now a [3]int8, which cannot hold its values"},
		{migrationErrorText[map[struct{ A, B int }]int, map[struct{ A int }]int](false),
			"the field [key].B (int64) was removed; distinct map keys could become equal"},
		{migrationErrorText[struct {
			A struct{ A, B int }
			M map[struct{ A, B int }]int
		}, struct {
			A struct{ A int }
			M map[struct{ A int }]int
		}](false), "the field M[key].B (int64) was removed; distinct map keys could become equal"},
		{migrationErrorText[[]empty, []struct{ A int }](false),
			"[] was a coder_test.empty, stored as nothing, and is now a struct{…}, which cannot hold its values"},
		{migrationErrorText[struct{ A int32 }, struct{ A int64 }](true),
			"the field A of the key was an int32 and is now an int64; the type of a key must not change"},
		{migrationErrorText[int32, int64](false), "taken"},
		{migrationErrorText[map[int8]string, map[int]string](false), "taken"},
		{migrationErrorText[struct{ A int }, struct{ A int }](true), "taken"},
	} {
		if c.got != c.want {
			t.Errorf("got\n%s\nwant\n%s", c.got, c.want)
		}
	}
}

// migrationErrorText returns the error text from migrating a stored A to a B. It uses key coders if keys is true, and value coders
// otherwise.
func migrationErrorText[A, B any](keys bool) string {
	stored, current := coder.For[A], coder.For[B]
	if keys {
		stored, current = coder.ForKey[A], coder.ForKey[B]
	}
	if _, err := must(current()).From(must(stored()).Schema()); err != nil {
		return err.Error()
	}
	return "taken"
}

// If an intermediate schema dropped a field, a later schema that adds the field again does not restore its old value.
func TestDroppedFieldsStayDropped(t *testing.T) {
	type first struct{ A, B int }
	type second struct{ B int }
	b := must(must(coder.For[first]()).Append(nil, &first{1, 2}))
	c := must(coder.For[first]())
	m := must(c.From(c.Schema(), must(coder.For[second]()).Schema()))
	var got first
	must(m.Decode(b, &got))
	if got != (first{0, 2}) {
		t.Errorf("%+v", got)
	}
	var refused *coder.MigrationError
	if _, err := must(coder.For[second]()).From(must(coder.For[string]()).Schema()); !errors.As(err, &refused) {
		t.Errorf("%v", err)
	}
}
