package checkpoint

import (
	"encoding/json"
	"testing"
)

func TestStoredDeferredCorrectionsAreRead(t *testing.T) {
	var in TableInput
	err := json.Unmarshal([]byte(`{"port":0,"pending":true,"loading":true}`), &in)
	if err != nil || !in.Pending || !in.Loading {
		t.Errorf("got %+v and the error %v", in, err)
	}
}
