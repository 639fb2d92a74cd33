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
		idleUntil := map[int]model.Timestamp{} // of the idle channels
		want := model.MinTimestamp
		channel := rapid.IntRange(0, n-1)
		// expect advances the expected watermark and reports whether it changed.
		expect := func() bool {
			var active, idling []model.Timestamp
			limit := model.MaxTimestamp
			for i, c := range channels {
				until, isIdle := idleUntil[i]
				switch {
				case c == model.MaxTimestamp:
				case isIdle:
					idling = append(idling, c)
					limit = min(limit, max(c, until))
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
			now = min(now, limit)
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
				i, until := channel.Draw(t, "channel"), drawChannelTime(t, "until")
				idleUntil[i] = until
				if rose, should := w.setIdle(i, until), expect(); rose != should {
					t.Fatalf("setIdle(%d, %v) returned rose=%t; the minimum is %v", i, until, rose, want)
				}
			},
			"active": func(t *rapid.T) {
				i := channel.Draw(t, "channel")
				delete(idleUntil, i)
				if rose, should := w.setActive(i), expect(); rose != should {
					t.Fatalf("setActive(%d) returned rose=%t; the minimum is %v", i, rose, want)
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
