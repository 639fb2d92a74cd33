package keygroup

import (
	"encoding/json"
	"testing"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

func TestAStoredSourceContinuesItsPlacement(t *testing.T) {
	spec := transforms.Create(new(model.Pipeline), 1).Collection().Producer.Spec.(engine.SourceSpec)
	for stored, want := range map[string]int{
		`{"dealt":true,"watermark":0,"listed":true,"count":2}`:           2,
		`{"dealt":true,"watermark":0,"listed":true,"count":2,"first":3}`: 1,
	} {
		r := sourceReader{spec: spec}
		if err := json.Unmarshal([]byte(stored), &r.saved); err != nil {
			t.Fatal(err)
		}
		if got := r.placement().owner(r.saved.Count, 4); got != want {
			t.Errorf("%s: the next split goes to key group %d, want %d", stored, got, want)
		}
		if got := string(mustEncodeJSON(r.saved)); got != stored {
			t.Errorf("%s is stored again as %s", stored, got)
		}
	}
}
