package aggregation

import (
	"encoding/binary"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/engine/internal/operatortest"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// drawSavedWindow returns a random window that g could have saved, and the accumulators that follow it in the encoding.
func drawSavedWindow(t *rapid.T, g *triggerOp, w model.Window) (s savedWindow, accs []string) {
	expiry := g.lifetime.Expiry(w)
	due := rapid.OneOf(operatortest.AnyTime, rapid.SampledFrom([]model.Timestamp{w.End, expiry}))
	s = savedWindow{
		Window: w, Live: rapid.Bool().Draw(t, "live"), Fresh: rapid.Int64Min(0).Draw(t, "fresh"), OnTime: rapid.Bool().Draw(t, "on time"),
		Panes: rapid.Int64Min(0).Draw(t, "panes"), Cells: make([]model.TriggerCell, g.triggerTree.Size()), Trigger: g.triggerHash,
		At: never, Wake: min(due.Draw(t, "wake"), expiry), WakeNow: never, Held: model.MaxTimestamp, Next: min(due.Draw(t, "next"), expiry),
	}
	if s.Live {
		accs = append(accs, operatortest.AnyText.Draw(t, "acc"))
	}
	if s.Panes > 0 {
		s.Settled, s.Closed = rapid.Int64Min(0).Draw(t, "settled"), rapid.Bool().Draw(t, "closed")
	}
	if g.usesDefaultTrigger {
		return s, accs
	}
	s.Net, s.WakeNow, s.Held = rapid.Int64().Draw(t, "net"), operatortest.AnyTime.Draw(t, "wake now"), operatortest.AnyTime.Draw(t, "held")
	if s.Fresh > 0 {
		s.At = operatortest.AnyTime.Draw(t, "at")
	}
	for i := range s.Cells {
		s.Cells[i] = rapid.Make[model.TriggerCell]().Draw(t, "cell")
	}
	for range rapid.IntRange(0, 3).Draw(t, "said") {
		p := savedPane{Meta: rapid.Make[model.Meta]().Draw(t, "meta")}
		if g.acc.paneCodec.typ.Size() > 0 {
			p.What = operatortest.Coded(t, nil, operatortest.AnyText.Draw(t, "what"))
		}
		s.Said = append(s.Said, p)
	}
	for range rapid.IntRange(0, 3).Draw(t, "parts") {
		s.Parts, accs = append(s.Parts, rapid.Make[savedPart]().Draw(t, "part")), append(accs, operatortest.AnyText.Draw(t, "its acc"))
	}
	return s, accs
}

func TestSavedAggregationWindowsMatchTheirSchema(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := mergingOf(rapid.SampledFrom([]*model.Windowing{
			{Strategy: model.WindowingStrategy{Windows: windowing.Sessions{Gap: ten}, Lateness: ten, Trigger: triggers.Default{}}},
			{Strategy: earlySessions(ten, pairs()), Retractions: true},
		}).Draw(t, "windowing")).triggerOp
		if rapid.Bool().Draw(t, "panes without bytes") {
			g.acc.paneCodec.typ = reflect.TypeFor[struct{}]()
		}
		n := rapid.IntRange(0, 3).Draw(t, "windows")
		want, scratch := binary.AppendUvarint(nil, uint64(n)), new(savedWindow)
		for i := range n {
			s, accs := drawSavedWindow(t, g, operatortest.WindowAt([]int{-100, 0, 1 << 50}[i]))
			operatortest.CheckFieldDecoding(t, s, scratch, (*savedWindow).read)
			want = operatortest.Coded(t, want, s)
			for _, acc := range accs {
				want = operatortest.Coded(t, want, acc)
			}
		}
		form, err := g.newCodec()
		if err != nil {
			t.Fatal(err)
		}
		g.New(0)
		operatortest.CheckCodecRoundTrip(t, form, want)
	})
}

// A row was emitted, and its deletion is pending. A new version with another trigger must emit the deletion, although
// no further element arrives.
func TestChangedTriggerEmitsPendingElements(t *testing.T) {
	saved := &operatortest.SavedCells{Entries: map[string][]byte{}}
	open := func(delay model.Timestamp) *mergingWindowFixture {
		d := saved.Open()
		m := mergingIn(d, &model.Windowing{Strategy: model.WindowingStrategy{
			Windows: windowing.Global{}, Trigger: triggers.Repeatedly{Trigger: triggers.AfterProcessingTime{Delay: operatortest.Ticks(delay)}},
			Panes: model.Retracting, Timestamps: model.Latest,
		}})
		saved.Load(t, d)
		return m
	}
	first := open(10)
	first.AdvanceProcessingTime(0)
	first.add("a", 1, 5)
	first.AdvanceProcessingTime(12)
	first.add("a", -1, 6)
	saved.Save(t, first.op.Store())

	second := open(50)
	second.rebuildAfterRestore(model.MinTimestamp, 12)
	for _, at := range []model.Timestamp{61, 62} {
		second.said = nil
		second.AdvanceProcessingTime(at)
		if sent := len(second.said) == 1 && strings.HasPrefix(second.said[0], "-"); sent != (at == 62) || sent != (second.keys.Len() == 0) {
			t.Errorf("at %d, the operator emitted %q and has %d keys", at, second.said, second.keys.Len())
		}
	}
}

func TestCorruptWindowsAreRejectedAsByTheCoder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		operatortest.CheckRejectsLikeCoder(t, rapid.Make[savedWindow]().Draw(t, "of a grouping"), (*savedWindow).read)
	})
}
