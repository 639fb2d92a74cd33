package engine

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// These tests compare the field-by-field encoding with the coder's encoding of the saved structs.

var (
	anyTime = rapid.OneOf(
		rapid.SampledFrom([]model.Timestamp{never, never - 1, model.MinTimestamp, model.MaxTimestamp, model.EndOfGlobalWindow}),
		rapid.Map(rapid.Int64(), func(n int64) model.Timestamp { return model.Timestamp(n) }))
	// anyText generates strings with lengths near the boundaries at which the length prefix needs another byte.
	anyText = rapid.Custom(func(t *rapid.T) string {
		return strings.Repeat("x", rapid.SampledFrom([]int{0, 124, 16378}).Draw(t, "about")+rapid.IntRange(0, 5).Draw(t, "more"))
	})
)

func coded[T any](t *rapid.T, dst []byte, v T) []byte {
	c, err := coder.For[T]()
	if err == nil {
		dst, err = c.Append(dst, &v)
	}
	if err != nil {
		t.Fatal(err)
	}
	return dst
}

// checkFieldDecoding checks that read decodes the encoding of want, and rejects truncated input. It reuses one struct, as the
// engine does.
func checkFieldDecoding[S any](t *rapid.T, want S, into *S, read func(*S, *fieldReader)) {
	b := coded(t, nil, want)
	r := fieldReader{src: b[:rapid.IntRange(0, len(b)-1).Draw(t, "cut")]}
	if read(into, &r); r.err == nil {
		t.Fatalf("%d of %d bytes are read without an error", len(r.src), len(b))
	}
	r = fieldReader{src: b}
	if read(into, &r); r.err != nil || len(r.rest()) > 0 || fmt.Sprint(fieldsOf(*into)) != fmt.Sprint(fieldsOf(want)) {
		t.Fatalf("decoded %+v with %d bytes remaining: %v; want %+v", *into, len(r.rest()), r.err, want)
	}
}

// fieldsOf wraps v in an unexported field, so that fmt does not call any String methods in v.
func fieldsOf[T any](v T) any { return struct{ v T }{v} }

// checkCodecRoundTrip checks that decoding want into entry 0 and encoding it again yields the same bytes.
func checkCodecRoundTrip(t *rapid.T, form backend.ValueCodec, want []byte) {
	src := append(slices.Clone(want), "next"...)
	if rest, err := form.Decode(src, nil, 0); err != nil || string(rest) != "next" {
		t.Fatalf("Decode left %q unread: %v", rest, err)
	}
	clear(src) // the decoded value must not alias src
	got, err := form.Append([]byte("before"), nil, 0)
	if err != nil || !bytes.Equal(got, append([]byte("before"), want...)) {
		t.Fatalf("Append returned %x: %v; want %x", got, err, want)
	}
}

func drawKeyedWindow(t *rapid.T, w model.Window) savedKeyedWindow {
	s := savedKeyedWindow{
		Window: w, Slots: make([][]byte, 2), Latest: anyTime.Draw(t, "latest"), Horizon: anyTime.Draw(t, "horizon"),
		Wake:    [2]model.Timestamp{min(w.End, anyTime.Draw(t, "wake")), anyTime.Draw(t, "wake now")},
		Expires: [2]model.Timestamp{anyTime.Draw(t, "expires"), anyTime.Draw(t, "expires now")},
	}
	if rapid.Bool().Draw(t, "has a text") {
		s.Slots[0] = coded(t, nil, anyText.Draw(t, "text"))
	}
	if rapid.Bool().Draw(t, "has a value without bytes") {
		s.Slots[1] = []byte{}
	}
	for c := range s.Timers {
		times := rapid.SliceOfNDistinct(anyTime, 0, 3, rapid.ID).Draw(t, "timers")
		for i, at := range slices.Sorted(slices.Values(times)) {
			s.Timers[c] = append(s.Timers[c], savedTimer{c, anyText.Draw(t, "tag") + "abc"[:i], at, anyTime.Draw(t, "output"), rapid.Bool().Draw(t, "fixed"), rapid.Bool().Draw(t, "holds")})
		}
	}
	return s
}

func TestSavedDoFnWindowsMatchTheirSchema(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		g := openKeyed(t, nil, state.NewValue[string]("text"), state.NewValue[struct{}]("nothing"), state.NewEventTimerFamily("e"), state.NewProcessingTimerFamily("p"))
		saved, scratch := []savedKeyedWindow{}, new(savedKeyedWindow)
		for i := range rapid.IntRange(0, 3).Draw(r, "windows") {
			saved = append(saved, drawKeyedWindow(r, []model.Window{model.GlobalWindow, windowAt(-100), windowAt(1 << 50)}[i]))
			checkFieldDecoding(r, saved[i], scratch, (*savedKeyedWindow).read)
		}
		form, err := g.newCodec()
		if err != nil {
			r.Fatal(err)
		}
		g.New(0)
		checkCodecRoundTrip(r, form, coded(r, nil, saved))
	})
}

// drawSavedWindow returns a random window that g could have saved, and the accumulators that follow it in the encoding.
func drawSavedWindow(t *rapid.T, g *triggerOp, w model.Window) (s savedWindow, accs []string) {
	expiry := g.lifetime.Expiry(w)
	due := rapid.OneOf(anyTime, rapid.SampledFrom([]model.Timestamp{w.End, expiry}))
	s = savedWindow{
		Window: w, Live: rapid.Bool().Draw(t, "live"), Fresh: rapid.Int64Min(0).Draw(t, "fresh"), OnTime: rapid.Bool().Draw(t, "on time"),
		Panes: rapid.Int64Min(0).Draw(t, "panes"), Cells: make([]model.TriggerCell, g.triggerTree.Size()), Trigger: g.triggerHash,
		At: never, Wake: min(due.Draw(t, "wake"), expiry), WakeNow: never, Held: model.MaxTimestamp, Next: min(due.Draw(t, "next"), expiry),
	}
	if s.Live {
		accs = append(accs, anyText.Draw(t, "acc"))
	}
	if s.Panes > 0 {
		s.Settled, s.Closed = rapid.Int64Min(0).Draw(t, "settled"), rapid.Bool().Draw(t, "closed")
	}
	if g.usesDefaultTrigger {
		return s, accs
	}
	s.Net, s.WakeNow, s.Held = rapid.Int64().Draw(t, "net"), anyTime.Draw(t, "wake now"), anyTime.Draw(t, "held")
	if s.Fresh > 0 {
		s.At = anyTime.Draw(t, "at")
	}
	for i := range s.Cells {
		s.Cells[i] = rapid.Make[model.TriggerCell]().Draw(t, "cell")
	}
	for range rapid.IntRange(0, 3).Draw(t, "said") {
		p := savedPane{Meta: rapid.Make[model.Meta]().Draw(t, "meta")}
		if g.acc.paneCodec.typ.Size() > 0 {
			p.What = coded(t, nil, anyText.Draw(t, "what"))
		}
		s.Said = append(s.Said, p)
	}
	for range rapid.IntRange(0, 3).Draw(t, "parts") {
		s.Parts, accs = append(s.Parts, rapid.Make[savedPart]().Draw(t, "part")), append(accs, anyText.Draw(t, "its acc"))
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
			s, accs := drawSavedWindow(t, g, windowAt([]int{-100, 0, 1 << 50}[i]))
			checkFieldDecoding(t, s, scratch, (*savedWindow).read)
			want = coded(t, want, s)
			for _, acc := range accs {
				want = coded(t, want, acc)
			}
		}
		form, err := g.newCodec()
		if err != nil {
			t.Fatal(err)
		}
		g.New(0)
		checkCodecRoundTrip(t, form, want)
	})
}

// checkRejectsLikeCoder corrupts one byte in the encoding of s. The read function must reject the result if and only if the
// coder does.
func checkRejectsLikeCoder[S any](t *rapid.T, s S, read func(*S, *fieldReader)) {
	b := coded(t, nil, s)
	b[rapid.IntRange(0, len(b)-1).Draw(t, "where")] = rapid.Byte().Draw(t, "damage")
	c, _ := coder.For[S]()
	rest, err := c.Decode(b, new(S))
	r := fieldReader{src: b}
	if read(new(S), &r); (err == nil) != (r.err == nil) || len(rest) != len(r.rest()) {
		t.Fatalf("the field reader left %d bytes: %v; the coder left %d: %v", len(r.rest()), r.err, len(rest), err)
	}
}

func TestCorruptWindowsAreRejectedAsByTheCoder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		checkRejectsLikeCoder(t, rapid.Make[savedWindow]().Draw(t, "of a grouping"), (*savedWindow).read)
		checkRejectsLikeCoder(t, rapid.Make[savedKeyedWindow]().Draw(t, "of a DoFn"), (*savedKeyedWindow).read)
	})
}
