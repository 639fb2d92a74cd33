package dofn

import (
	"cmp"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/operatortest"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// TestTimersOfSpilledKeysFireInSortedOrder is TestTimersFireInSortedOrder for an operator with memory for a key or two,
// with checkpoints and restarts.
func TestTimersOfSpilledKeysFireInSortedOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := newTimerModelTest(t)
		c.pages = backendtest.New()
		room := int64(rapid.IntRange(1, 5000).Draw(t, "room"))
		c.k = c.operator(c.pages.Open(room))
		actions := c.actions("a", "b", "c", "d", "e")
		actions["freeze"] = func(*rapid.T) {
			if !c.pages.Frozen {
				c.pages.Freeze()
			}
		}
		actions["save"] = func(t *rapid.T) {
			if c.pages.Frozen {
				c.pages.Save(t, rapid.IntRange(1, 5).Draw(t, "budget"), rapid.IntRange(0, 2).Draw(t, "fails") == 0)
			}
		}
		actions["restart"] = func(t *rapid.T) {
			if c.pages.Frozen {
				c.pages.Save(t, 1<<62, false)
			}
			c.pages.Freeze()
			c.pages.Save(t, 1<<62, false)
			d := c.pages.Open(room)
			c.k = c.operator(d)
			if err := d.Load(nil, backendtest.NeverCanceled); err != nil {
				t.Fatal(err)
			}
			c.k.rebuildAfterRestore(c.watermark, c.now)
		}
		t.Repeat(actions)
	})
}

// A brittle is a value whose encoder panics if n is 1, and whose decoder panics if n is 2.
type brittle struct{ n byte }

func (b brittle) MarshalBinary() ([]byte, error) {
	if b.n == 1 {
		panic("brittle")
	}
	return []byte{b.n}, nil
}

func (b *brittle) UnmarshalBinary(from []byte) error {
	if b.n = from[0]; b.n == 2 {
		panic("brittle")
	}
	return nil
}

// An element that is blamed for a failure may be quarantined. Blaming a coder panic on elements would quarantine them
// one after another.
func TestAPanicOfACoderOfStateIsBlamedOnNoElement(t *testing.T) {
	const keys = 200
	for name, c := range map[string]struct {
		value          int // the value stored under the key "1"
		room           int64
		frozen, blamed bool
	}{
		"evicted":                         {value: 1, room: 2000},
		"read back":                       {value: 2, room: 2000},
		"copy-on-write during a snapshot": {value: 1, room: operatortest.AmpleMemoryBudget, frozen: true},
		"panic in Process":                {value: 3, room: 2000, blamed: true},
	} {
		disk, value := backendtest.New(), state.NewValue[brittle]("value")
		k := newKeyedTestIn(disk.Open(c.room), t, operatortest.Global(), []state.Cell{value}, func(_ *keyedTest[int], s state.Scope) KeyedCalls[string, int] {
			return KeyedCalls[string, int]{Process: func(_ *model.Meta, e *engine.KeyedElement[string, int]) error {
				if e.Value == 3 {
					panic("brittle")
				}
				value.Set(s, brittle{byte(e.Value)})
				return nil
			}}
		})
		engine.StandaloneTaskOf(k.op).Step(func() {
			k.element("0", 0, model.GlobalWindow, 0)
			k.element("1", 0, model.GlobalWindow, c.value)
			for key := 2; key < keys; key++ {
				k.element(strconv.Itoa(key), 0, model.GlobalWindow, 0)
			}
			if c.frozen {
				disk.Freeze()
			}
			k.element("1", 0, model.GlobalWindow, 0)
		})
		err := cmp.Or(k.err(), k.op.Store().Err()) // a store error fails the checkpoint
		if err == nil || !strings.Contains(err.Error(), "brittle") || (engine.StandaloneTaskOf(k.op).FailedElement() != nil) != c.blamed {
			t.Errorf("%s: %v, because of %v", name, err, engine.StandaloneTaskOf(k.op).FailedElement())
		}
	}
}
