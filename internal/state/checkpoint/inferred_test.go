package checkpoint

import (
	"encoding/json"
	"fmt"
	"testing"
)

func TestStoredInferredColumnsAreRead(t *testing.T) {
	const stored = `{"planVersion":2,"inferred":{"table":"orders","stored":["id"],"columns":[{"name":"id","type":"bigint","inKey":true},{"name":"total","type":"numeric(10,2)"}]}}`
	var h History
	err := json.Unmarshal([]byte(stored), &h)
	if got := fmt.Sprint(h.Inferred, h.PlanVersion); err != nil || got != "&{orders [{id bigint true} {total numeric(10,2) false}] [id] <nil>} 2" {
		t.Errorf("got %s and the error %v", got, err)
	}
}
