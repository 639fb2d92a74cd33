package scheduler

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// A mailbox behaves like a slice.
func TestAMailboxKeepsTheOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var m mailbox
		var want []int
		next := 0
		rows := func(list []engine.Message) (out []int) {
			for _, x := range list {
				out = append(out, x.Rows)
			}
			return out
		}
		t.Repeat(map[string]func(*rapid.T){
			"put": func(t *rapid.T) {
				for range rapid.IntRange(1, 40).Draw(t, "messages") {
					next++
					m.put(engine.Message{Rows: next})
					want = append(want, next)
				}
			},
			"take": func(t *rapid.T) {
				n := rapid.IntRange(0, len(want)).Draw(t, "taken")
				got := m.take(nil, n)
				if !slices.Equal(rows(got), want[:n]) {
					t.Fatalf("took %v, want %v", rows(got), want[:n])
				}
				// A scheduling step may consume only some of the messages, while other tasks send more.
				back := rapid.IntRange(0, n).Draw(t, "put back")
				if rapid.Bool().Draw(t, "meanwhile") {
					next++
					m.put(engine.Message{Rows: next})
					want = append(want, next)
				}
				m.putBack(got[n-back:])
				want = want[n-back:]
			},
			"": func(t *rapid.T) {
				if m.len() != len(want) || !slices.Equal(rows(m.messages[m.head:]), want) {
					t.Fatalf("it has %v, want %v", rows(m.messages[m.head:]), want)
				}
				if slices.ContainsFunc(m.messages[:m.head], func(x engine.Message) bool { return x != engine.Message{} }) {
					t.Fatal("the mailbox still references consumed messages")
				}
			},
		})
	})
}

func TestAWatermarkMergesOnlyIntoTheLastWatermarkOfItsChannel(t *testing.T) {
	watermark := func(channel int, at model.Timestamp) engine.Message {
		return engine.Message{Channel: channel, Watermark: at}
	}
	for name, between := range map[string]engine.Message{
		"batch":   {Batch: new(int), Rows: 1},
		"barrier": {Barrier: 1},
		"idle":    {Idle: true},
		"end":     {End: true},
	} {
		var m mailbox
		for _, x := range []engine.Message{watermark(0, 1), watermark(1, 1), watermark(0, 2), between, watermark(0, 3), watermark(1, 4), watermark(0, 5)} {
			if !m.mergeWatermark(x) {
				m.put(x)
			}
		}
		if m.load != 1 {
			t.Errorf("%s: the load is %d, want 1", name, m.load)
		}

		want := []engine.Message{watermark(0, 2), watermark(1, 4), between, watermark(0, 5)}
		if got := m.take(nil, m.len()); !slices.Equal(got, want) || m.load != 0 {
			t.Errorf("%s: took %+v and left a load of %d, want %+v", name, got, m.load, want)
		}
	}
}
