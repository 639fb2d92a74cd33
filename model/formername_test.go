package model_test

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

func TestFormerNames(t *testing.T) {
	var p model.Pipeline
	c := read(&p, model.Name("in"), model.FormerName("input"), model.FormerName("Read"))
	p.InScope(p.ScopeName("Count", []model.Option{model.Name("words"), model.FormerName("Count")}), func() {
		mapped(c, model.Name("pair"), model.FormerName("Map"))
	})
	var got []string
	for _, r := range p.Renamings() {
		for _, was := range r.Was {
			got = append(got, was+" -> "+r.Name)
		}
	}
	if want := []string{"input -> in", "Read -> in", "Count -> words", "words/Map -> words/pair"}; p.Err() != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, want %q; %v", got, want, p.Err())
	}
}

func TestInvalidFormerNames(t *testing.T) {
	var p model.Pipeline
	line := positionLinesBelow(1)
	c := transforms.Map(read(&p), double, model.Name("in"))
	same := positionLinesBelow(1)
	transforms.Map(c, double, model.Name("same"), model.FormerName("same"))
	another := positionLinesBelow(1)
	transforms.Map(c, double, model.Name("now"), model.FormerName("in"))
	fine := positionLinesBelow(1)
	transforms.Map(c, double, model.Name("fine"), model.FormerName("Map"), model.FormerName("older"))
	twice := positionLinesBelow(1)
	transforms.Map(c, double, model.Name("twice"), model.FormerName("older"))
	kind := positionLinesBelow(1)
	transforms.Map(c, double)
	older := positionLinesBelow(1)
	transforms.Map(c, double, model.Name("older"))
	empty := positionLinesBelow(1)
	transforms.Map(c, double, model.Name("empty"), model.FormerName(""))
	wantConstructionErrors(t, &p,
		same+`: same: former name "same" is also the current name; remove the option model.FormerName`,
		another+`: now: former name "in" is now the name of the transform at `+line+`; rename that transform with model.Name, or remove the option model.FormerName here`,
		twice+`: twice: former name "older" is also claimed by the transform at `+fine+`, and only one of them can restore the saved state; remove the option model.FormerName from the other`,
		kind+`: Map: the transform at `+fine+` claims "Map" as its former name; rename this transform with model.Name`,
		older+`: older: the transform at `+fine+` claims "older" as its former name; rename this transform with model.Name`,
		empty+`: empty: the name in model.FormerName is empty; pass the transform's previous name`,
	)
}
