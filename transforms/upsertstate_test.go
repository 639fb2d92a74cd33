package transforms

import (
	"reflect"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// A deleted key keeps its state until the watermark passes the deletion's timestamp plus the allowed lateness. After
// that, no state remains.
func TestUpsertTableForgetsDeletions(t *testing.T) {
	encode, err := coderForType(reflect.TypeFor[int](), "value")
	if err != nil {
		t.Fatal(err)
	}
	table := upsertTable[string, int]{20 * time.Microsecond, newEncodingComparer(encode), state.NewValue[tableRow[*int]]("row"), state.NewEventTimer("forgets"), nil, false}
	key := state.NewLocal(table.Cells()...)
	calls := table.callbacks(engine.StandaloneOp(), key, func(*model.Meta, *model.KV[string, int]) {}, func(model.Timestamp, model.KV[string, *int]) {})
	advance := func(to model.Timestamp) {
		for range key.AdvanceWatermark(to) {
			if err := calls.OnTimer(nil, nil); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, step := range []struct {
		what      string
		watermark model.Timestamp
		at        model.Timestamp // the timestamp of the change; 0 means no change
		value     *int
		kept      bool
		timers    int
	}{
		{"a row", 0, 10, new(1), true, 0},
		{"long after the insertion", 1000, 0, nil, true, 0},
		{"its deletion", 1000, 1005, nil, true, 1},
		{"just before the tombstone expires", 1024, 0, nil, true, 1},
		{"another deletion", 1024, 1010, nil, true, 1},
		{"tombstone extended", 1029, 0, nil, true, 1},
		{"tombstone expired", 1030, 0, nil, false, 0},
		{"deletion of a missing key", 1030, 1040, nil, true, 1},
		{"a new row", 1030, 1040, new(2), true, 0},
		{"long after the reinsertion", 2000, 0, nil, true, 0},
	} {
		advance(step.watermark)
		if step.at > 0 {
			err := calls.Process(&model.Meta{Timestamp: step.at}, &engine.KeyedElement[string, *int]{Key: "k", Value: step.value})
			if err != nil {
				t.Fatal(err)
			}
		}
		if _, kept := table.row.Lookup(key); kept != step.kept || len(key.Timers()) != step.timers {
			t.Errorf("%s: kept %v and %d timers, want %v and %d", step.what, kept, len(key.Timers()), step.kept, step.timers)
		}
	}
	if err := key.Err(); err != nil {
		t.Error(err)
	}
}
