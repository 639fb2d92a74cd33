package dofn

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/operatortest"
	"github.com/millrace/millrace/internal/engine/internal/prefetch"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// The test uses enough keys to make the operator prefetch. Each key gets two elements and a timer. The timers fire in
// time order and see the state of their own key.
func TestManyKeysFireTheirTimersInOrder(t *testing.T) {
	const keys = 2 * prefetch.KeysFittingCPUCache
	count, timer := state.NewValue[int]("count"), state.NewEventTimer("timer")
	var fired model.Timestamp
	k := newKeyedTest(t, operatortest.Global(), []state.Cell{count, timer}, func(_ *keyedTest[model.Timestamp], s state.Scope) KeyedCalls[string, model.Timestamp] {
		return KeyedCalls[string, model.Timestamp]{
			Process: func(_ *model.Meta, e *engine.KeyedElement[string, model.Timestamp]) error {
				count.Set(s, count.Get(s)+1)
				timer.Set(s, e.Value)
				return nil
			},
			OnTimer: func(_ *model.Meta, f *KeyedFiring) error {
				if fired++; f.At != fired || FiringKey[string](f) != fmt.Sprint(fired) || count.Get(s) != 2 {
					return fmt.Errorf("firing %d is %v of key %s, with %d elements", fired, f, FiringKey[string](f), count.Get(s))
				}
				count.Clear(s)
				return nil
			},
		}
	})
	for range 2 {
		var batch engine.Records[engine.KeyedElement[string, model.Timestamp]]
		for i := range model.Timestamp(keys) {
			at := i*7919%keys + 1 // visits each timestamp once, in scrambled order
			key := fmt.Sprint(at)
			batch.Rows = append(batch.Rows, engine.KeyedElement[string, model.Timestamp]{Hash: operatortest.HashOfString(key), Key: key, Meta: model.Meta{Window: model.GlobalWindow, Pane: model.NoPane}, Value: at})
		}
		k.Receive(0, &batch)
	}
	for _, watermark := range []model.Timestamp{keys / 4, keys} {
		k.Advance(0, watermark)
		if left := keys - int(watermark); k.err() != nil || fired != watermark || k.keys.Len() != left {
			t.Fatalf("at %d: %v, %d timers have fired, and %d keys are left, want %d", watermark, k.err(), fired, k.keys.Len(), left)
		}
	}
}
