package engine

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
)

func TestWatermarkIsTheMinimumOverTheChannels(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(1, 5).Draw(t, "channels")
		w := newWatermarkTracker(n)
		channels := make([]model.Timestamp, n)
		for i := range channels {
			channels[i] = model.MinTimestamp
		}
		idle := map[int]bool{}
		want := model.MinTimestamp
		channel := rapid.IntRange(0, n-1)
		// expect advances the expected watermark and reports whether it changed.
		expect := func() bool {
			var active, idling []model.Timestamp
			for i, c := range channels {
				switch {
				case c == model.MaxTimestamp:
				case idle[i]:
					idling = append(idling, c)
				default:
					active = append(active, c)
				}
			}
			now := model.MaxTimestamp
			switch {
			case len(active) > 0:
				now = slices.Min(active)
			case len(idling) > 0:
				now = slices.Max(idling)
			}
			rose := now > want
			want = max(want, now)
			return rose
		}
		t.Repeat(map[string]func(*rapid.T){
			"advance": func(t *rapid.T) {
				i, to := channel.Draw(t, "channel"), drawChannelTime(t, "to")
				channels[i] = max(channels[i], to) // a regressing watermark is ignored
				if rose, should := w.advance(i, to), expect(); rose != should {
					t.Fatalf("advance(%d, %v) returned rose=%t; the minimum is %v", i, to, rose, want)
				}
			},
			"idle": func(t *rapid.T) {
				i, to := channel.Draw(t, "channel"), rapid.Bool().Draw(t, "to")
				idle[i] = to
				if rose, should := w.setIdle(i, to), expect(); rose != should {
					t.Fatalf("setIdle(%d, %t) returned rose=%t; the minimum is %v", i, to, rose, want)
				}
			},
			"": func(t *rapid.T) {
				if w.min != want {
					t.Fatalf("the watermark is %v, want %v", w.min, want)
				}
			},
		})
	})
}

// drawChannelTime returns one of a few times, so that the watermarks of channels often coincide.
func drawChannelTime(t *rapid.T, label string) model.Timestamp {
	return rapid.SampledFrom([]model.Timestamp{model.MinTimestamp, model.MaxTimestamp, 0, 1, 2, 3, 4, 5, 6, 7, 8}).Draw(t, label)
}
