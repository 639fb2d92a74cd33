package valuetext

import (
	"errors"
	"math"
	"strings"
	"sync"
	"testing"
	"time"
)

type node struct{ Left, Right *node }

type panicking struct{ N int }

func (panicking) String() string { panic("broken") }

type cache struct {
	sync.Mutex
	Entries map[string]int
}

func TestFormat(t *testing.T) {
	at := time.Date(2026, 1, 5, 12, 0, 0, 0, time.UTC)
	ring, leaf, list, table := &node{}, &node{}, []any{nil}, map[string]any{}
	ring.Left, list[0], table["self"] = ring, list, table
	var loop any
	loop = &loop
	for _, c := range []struct {
		value any
		want  string
	}{
		{nil, "null"},
		{"a b", "a b"},
		{new(1.5), "1.5"},
		{[]float64{math.NaN(), math.Inf(1)}, "[NaN,+Inf]"},
		{struct {
			Name  *string `json:"name,omitempty"`
			Cents *int    `json:"-"`
		}{Name: new("a\n")}, `{"name":"a\n","Cents":null}`},
		{struct {
			at    time.Time
			items map[int]any
			err   error
		}{at, map[int]any{2: new(time.Second), 1: struct{ n *int }{new(7)}}, errors.New("no")}, `{"at":"2026-01-05T12:00:00Z","items":{"1":{"n":7},"2":"1s"},"err":"no"}`},
		{struct {
			time.Time
			N int
		}{at, 1}, `{"Time":"2026-01-05T12:00:00Z","N":1}`},
		{[][]byte{[]byte("text"), {255, 0}}, `["text",[255,0]]`},
		{ring, `{"Left":<cycle>,"Right":null}`},
		{list, "[<cycle>]"},
		{table, `{"self":<cycle>}`},
		{loop, "<cycle>"},
		{node{leaf, leaf}, `{"Left":{"Left":null,"Right":null},"Right":{"Left":null,"Right":null}}`},
		{panicking{1}, `{"N":1}`},
		{[]any{func() {}, make(chan int), &cache{}}, "[<func()>,<chan int>,<valuetext.cache>]"},
	} {
		if got := Format(c.value, 100); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}

func TestLongTextIsCut(t *testing.T) {
	if got := Format("aäää", 4); got != "aä…" {
		t.Errorf("got %q", got)
	}
	var shared *node
	for range 100 { // the full text has 2^100 nodes
		shared = &node{shared, shared}
	}
	if got, want := Format(shared, 80), strings.Repeat(`{"Left":`, 10)+"…"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
