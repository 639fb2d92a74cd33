package dofn

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/operatortest"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

func drawKeyedWindow(t *rapid.T, w model.Window) savedKeyedWindow {
	s := savedKeyedWindow{
		Window: w, Slots: make([][]byte, 2), Latest: operatortest.AnyTime.Draw(t, "latest"), Horizon: operatortest.AnyTime.Draw(t, "horizon"),
		Wake:    [2]model.Timestamp{min(w.End, operatortest.AnyTime.Draw(t, "wake")), operatortest.AnyTime.Draw(t, "wake now")},
		Expires: [2]model.Timestamp{operatortest.AnyTime.Draw(t, "expires"), operatortest.AnyTime.Draw(t, "expires now")},
	}
	if rapid.Bool().Draw(t, "has a text") {
		s.Slots[0] = operatortest.Coded(t, nil, operatortest.AnyText.Draw(t, "text"))
	}
	if rapid.Bool().Draw(t, "has a value without bytes") {
		s.Slots[1] = []byte{}
	}
	for c := range s.Timers {
		times := rapid.SliceOfNDistinct(operatortest.AnyTime, 0, 3, rapid.ID).Draw(t, "timers")
		for i, at := range slices.Sorted(slices.Values(times)) {
			s.Timers[c] = append(s.Timers[c], savedTimer{c, operatortest.AnyText.Draw(t, "tag") + "abc"[:i], at, operatortest.AnyTime.Draw(t, "output"), rapid.Bool().Draw(t, "fixed"), rapid.Bool().Draw(t, "holds")})
		}
	}
	return s
}

func TestSavedDoFnWindowsMatchTheirSchema(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		g := openKeyed(t, nil, state.NewValue[string]("text"), state.NewValue[struct{}]("nothing"), state.NewEventTimerFamily("e"), state.NewProcessingTimerFamily("p"))
		saved, scratch := []savedKeyedWindow{}, new(savedKeyedWindow)
		for i := range rapid.IntRange(0, 3).Draw(r, "windows") {
			saved = append(saved, drawKeyedWindow(r, []model.Window{model.GlobalWindow, operatortest.WindowAt(-100), operatortest.WindowAt(1 << 50)}[i]))
			operatortest.CheckFieldDecoding(r, saved[i], scratch, (*savedKeyedWindow).read)
		}
		form, err := g.newCodec()
		if err != nil {
			r.Fatal(err)
		}
		g.New(0)
		operatortest.CheckCodecRoundTrip(r, form, operatortest.Coded(r, nil, saved))
	})
}

func TestCorruptWindowsAreRejectedAsByTheCoder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		operatortest.CheckRejectsLikeCoder(t, rapid.Make[savedKeyedWindow]().Draw(t, "of a DoFn"), (*savedKeyedWindow).read)
	})
}

// timerResettingExchange returns a DoFn that resets its key's timer on each element. The timer holds the watermark.
func timerResettingExchange(t *testing.T) *engine.Exchange {
	timer := state.NewEventTimer("timer")
	layout, err := binding.Bind(nil, []state.Cell{timer})
	if err != nil {
		t.Fatal(err)
	}
	return NewKeyedExchange(&KeyedSpec[int, int]{Hash: operatortest.HashInt, Layout: layout, Calls: func(_ *engine.Op, _ [][]any, s binding.Scope) KeyedCalls[int, int] {
		return KeyedCalls[int, int]{
			Process: func(m *model.Meta, e *engine.KeyedElement[int, int]) error {
				timer.SetWithOutput(s, m.Timestamp.Add(time.Hour), m.Timestamp)
				return nil
			},
			OnTimer: func(*model.Meta, *KeyedFiring) error { return nil },
		}
	}})
}

func TestReadingStateWritesNothing(t *testing.T) {
	operatortest.CheckReadsWriteNothing(t, timerResettingExchange(t), model.WindowingStrategy{Timestamps: model.Earliest}, func(k int) any {
		return &engine.Records[engine.KeyedElement[int, int]]{Rows: []engine.KeyedElement[int, int]{{Hash: operatortest.HashInt(&k), Key: k, Meta: model.Meta{Timestamp: 10, Window: model.GlobalWindow}}}}
	})
}
