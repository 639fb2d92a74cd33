package schema

import (
	"testing"

	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model/coder"
)

func TestSchemasOfCellsAreReadBack(t *testing.T) {
	schema := func(c interface{ Schema() *coder.Schema }, err error) *coder.Schema {
		if err != nil {
			t.Fatal(err)
		}
		return c.Schema()
	}
	type self struct {
		Kids []self
		Odd  map[string]struct{ A, B int }
	}
	ints, selves := schema(coder.For[int]()), schema(coder.For[self]())
	s := &Schema{
		Key: ints, Value: selves, Frame: ints, EmittedPanes: ints,
		Cells: []StateCellSchema{
			{"a \"quoted\"\n name", "map", true, "event time", []binding.TypeSpec{{Role: "key", Schema: ints}, {Role: "value", Schema: selves}}},
			{"", "value", false, "", []binding.TypeSpec{{Role: "value", Schema: ints}}},
		},
		Timers: []TimerSchema{{"t x", "event time", true}, {"u", "processing time", false}},
	}
	for _, s := range []*Schema{s, {Key: ints, Value: ints}} {
		got, err := Parse(s.Text())
		if err != nil {
			t.Fatal(err)
		}
		if got.Text() != s.Text() {
			t.Errorf("%s\nis read as\n%s", s.Text(), got.Text())
		}
	}
	text := s.Text()
	for n := range len(text) {
		if got, err := Parse(text[:n]); err == nil && got.Text() == text {
			t.Errorf("%d of %d bytes will do", n, len(text))
		}
	}
	for _, bad := range []string{"", "key\n", "nonsense\n", "type \"value\"\n"} {
		if _, err := Parse(bad); err == nil {
			t.Errorf("%q is a schema", bad)
		}
	}
}
