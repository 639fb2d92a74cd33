package failingrows

import (
	"encoding/json"
	"strings"
	"testing"
)

// The sample is from a changelog. Every later version must read it, so never change it.
func TestStoredFailingRowsAreRetracted(t *testing.T) {
	const stored = `{"named":[{"error":"row (id=1): division by zero","count":2}],"others":{"error":"row (id=3): division by zero","count":2}}`
	var f Rows
	if err := json.Unmarshal([]byte(stored), &f); err != nil {
		t.Fatal(err)
	}
	if written := encoded(t, f); written != stored {
		t.Errorf("the rows are now written as %s", written)
	}

	for _, step := range []struct{ oldest, retracted string }{
		{"row (id=1)", "1"}, {"row (id=1)", "1"}, {"2 rows fail", "2"}, {"1 rows fail", "3"},
	} {
		if got := f.oldest().Error; !strings.HasPrefix(got, step.oldest) {
			t.Errorf("the oldest row is %q, want %q", got, step.oldest)
		}
		f.add("row (id="+step.retracted+"): division by zero", "", -1)
	}
	if left := encoded(t, f); left != "{}" {
		t.Errorf("after all retractions, the rows are %s", left)
	}
}

func encoded(t *testing.T, f Rows) string {
	t.Helper()
	b, err := json.Marshal(f)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// Every later version must read this sample too.
func TestStoredQuarantinedRowsAreRetracted(t *testing.T) {
	const stored = `{"named":[{"error":"row (id=2): division by zero","count":1,"key":"0 0 0 ab"}],"quarantined":[{"error":"row (id=1): division by zero","count":1}]}`
	for _, retracted := range []string{"row (id=1): division by zero", "row (renamed=1): division by zero"} {
		var f Rows
		if err := json.Unmarshal([]byte(stored), &f); err != nil {
			t.Fatal(err)
		}
		if written := encoded(t, f); written != stored {
			t.Errorf("the rows are now written as %s", written)
		}
		f.add("row (id=2): division by zero", "", -1)
		f.add(retracted, "", -1)
		if left := encoded(t, f); left != "{}" {
			t.Errorf("after the retraction of %s, the rows are %s", retracted, left)
		}
	}
}
