package poison

import (
	"encoding/json"
	"math"
	"reflect"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

type link struct {
	name string
	next *link
	tags map[string]any
	at   time.Time
}

func ring(name string) *link {
	l := &link{name: name, tags: map[string]any{"b": 1, "a": []byte("x"), "c": nil}, at: time.Unix(1, 0).UTC()}
	l.next = l
	return l
}

func TestFingerprintCoversTheValueWithoutAddresses(t *testing.T) {
	text, err := canonicalText(reflect.ValueOf(ring("r")))
	if want := `&{name:"r" next:&(cycle) tags:map["a":[]uint8("x") "b":int(1) "c":nil] at:1970-01-01T00:00:01Z}`; string(text) != want || err != nil {
		t.Errorf("got %s, %v\nwant %s", text, err, want)
	}
	var long *link
	for range 2 * maxDepth {
		long = &link{next: long}
	}
	for _, v := range []any{long, func() {}} {
		if _, err := canonicalText(reflect.ValueOf(v)); err == nil {
			t.Errorf("a %T was unexpectedly formatted", v)
		}
	}
}

func TestTextKeepsDetailsThatJSONLoses(t *testing.T) {
	type hidden struct{ A, b int }
	replaced, _ := json.Marshal("a\xff") // whether U+FFFD is escaped depends on the version of Go
	for _, c := range []struct {
		v          any
		json, text string
	}{
		{new("<a>"), `"<a>"`, ""},
		{new("a\xff"), string(replaced), `"a\xff"`},
		{new(math.NaN()), "", "NaN"},
		{&hidden{1, 2}, `{"A":1}`, "{A:1 b:2}"},
	} {
		if encoded, text := formatElement(reflect.ValueOf(c.v).Elem()); string(encoded) != c.json || text != c.text {
			t.Errorf("got %s and %s, want %s and %s", encoded, text, c.json, c.text)
		}
	}
}

// emitWithExpiredRule returns emit wrapped in a filter whose rule has expired.
func emitWithExpiredRule(t testing.TB, emit engine.Emit[int]) engine.Emit[int] {
	rules, op := NewRules(), &engine.Op{Node: &model.Node{}}
	rules.Activate(&Rule{FailedElement: engine.FailedElement{Node: op.Node}, AnyTime: true})
	s := rules.NewTaskFilter()
	filtered := s.Filter(op, emit).(engine.Emit[int])
	for range RuleLifetime {
		if !s.Armed() {
			t.Fatal("the rule has expired too soon")
		}
		rules.RecordDurableCheckpoint()
	}
	if s.Armed() {
		t.Fatal("the rule does not expire")
	}
	return filtered
}

func TestADisarmedFilterAllocatesNothing(t *testing.T) {
	sum, m, v := 0, &model.Meta{}, 2
	emit := emitWithExpiredRule(t, func(_ *model.Meta, v *int) { sum += *v })
	if n := testing.AllocsPerRun(99, func() { emit(m, &v) }); n != 0 || sum != 200 {
		t.Errorf("%v allocations, and the sum %d", n, sum)
	}
}
