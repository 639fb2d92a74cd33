package scheduler

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/engine"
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
