package engine

import (
	"encoding/binary"
	"reflect"
	"testing"

	"github.com/millrace/millrace/model"
)

func TestBatchMarksUpdates(t *testing.T) {
	u := Updates{Runs: []UpdateRange{{0, 2, 20}, {2, 3, -7}, {5, 300, model.MinTimestamp}}}
	var got Updates
	if err := got.decode(u.encode(nil), 300); err != nil || !reflect.DeepEqual(got, u) {
		t.Errorf("got %v, %v, want %v", got, err, u)
	}
	without := binary.AppendUvarint(binary.AppendUvarint(nil, 3), 2) // the encoding used by older versions
	got = Updates{}
	if err := got.decode(without, 5); err != nil || !reflect.DeepEqual(got.Runs, []UpdateRange{{3, 5, model.MinTimestamp}}) {
		t.Errorf("got %v, %v", got, err)
	}
	for _, wrong := range [][]byte{{0, 6}, {0, 0}, {0, 0, 2}, {0, 0, 2, 0}, {1}} {
		if err := new(Updates).decode(wrong, 5); err == nil {
			t.Errorf("%v can be read", wrong)
		}
	}
}
