package aggregation

import (
	"reflect"
	"slices"
	"testing"
	"time"
	"unsafe"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/engine/internal/keywindows"
	"github.com/millrace/millrace/internal/engine/internal/operatortest"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// A chunk of windows fills an 8 KiB allocation almost completely. The Go runtime uses 8 bytes of the allocation.
func TestWindowChunkFillsItsAllocation(t *testing.T) {
	if size := unsafe.Sizeof([keywindows.WindowsPerChunk]openWindow{}) + 8; size > 8192 || size <= 8192-unsafe.Sizeof(openWindow{}) {
		t.Errorf("a chunk takes %d bytes of 8192, each window %d", size, unsafe.Sizeof(openWindow{}))
	}
}

// manyWindows holds the actual and the expected open windows of several keys.
type manyWindows struct {
	triggerOpWindows
	keywindows.Owner // only BoundsOf is called
	accs             *backend.Slab[int]
	want             [4][]wantWindow
	made             int
}

// A wantWindow is an expected window, with a unique number that identifies the data stored for it.
type wantWindow struct {
	model.Window
	mark  int
	extra bool
}

func newManyWindows(size int, extra bool) *manyWindows {
	m := &manyWindows{accs: backend.NewSlab[int](nil)}
	m.accs.New(0)
	m.triggerOpWindows = triggerOpWindows{
		Lists: keywindows.NewLists(m, &model.Windowing{}, true), defaultFiringState: new(windowFiringState),
		statelessCells: make([]model.TriggerCell, max(size, 1)), needsFiringState: extra,
	}
	m.ByKey, m.CellsPerWindow = make([]backend.Entry, len(m.want)), size
	*m.defaultFiringState = emptyFiringState
	return m
}

// add opens w for key k unless it is already open, and tags it with a unique number.
func (m *manyWindows) add(t *rapid.T, k backend.Entry, w model.Window) {
	i, found := m.Search(k, w)
	at, want := slices.BinarySearchFunc(m.want[k], w, func(a wantWindow, b model.Window) int { return keywindows.CompareWindowStarts(a.Window, b) })
	if i != at || found != want {
		t.Fatalf("%v is at %d, %t; want %d, %t", w, i, found, at, want)
	}
	if found {
		return
	}
	o := m.newWindow(w, m.accs)
	if v := *m.accs.At(o.acc); v != 0 || o.hasReceivedElement() || o.hasAccumulator || o.netCount != 0 || len(o.panesToRetract) > 0 {
		t.Fatalf("a new window is %+v with %d", *o, v)
	}
	m.made++
	*m.accs.At(o.acc) = m.made
	if cells := m.triggerState(o); m.CellsPerWindow > 0 {
		if slices.ContainsFunc(cells, func(c model.TriggerCell) bool { return c != model.TriggerCell{} }) {
			t.Fatalf("a new window has the trigger state %v", cells)
		}
		cells[0].Count, cells[len(cells)-1].At = int64(m.made), model.Timestamp(m.made)
	}
	m.Insert(k, i, o.acc, w)
	m.want[k] = slices.Insert(m.want[k], i, wantWindow{w, m.made, m.needsFiringState})
	if m.needsFiringState {
		m.say(k, i)
	}
}

// say gives the i-th window of key k a private windowFiringState.
func (m *manyWindows) say(k backend.Entry, i int) {
	o := m.windowAt(k, i)
	m.ensureMutableFiringState(o)
	w := &m.want[k][i]
	w.extra = true
	o.netCount, o.panesToRetract = int64(w.mark), append(o.panesToRetract[:0], tables.Pane{Contents: w.mark})
}

// merge merges the windows of key k at indexes [lo, hi) into one window that covers them all.
func (m *manyWindows) merge(k backend.Entry, lo, hi int) {
	into := m.windowAt(k, lo)
	for i := lo + 1; i < hi; i++ {
		o := m.windowAt(k, i)
		into.window = into.window.Span(o.window)
		m.release(o, m.accs)
	}
	m.want[k][lo].Window = into.window
	m.want[k] = slices.Delete(m.want[k], lo+1, hi)
	m.Replace(k, lo, hi, []keywindows.MergedWindow{{Window: into.window, WindowNumber: into.acc}})
}

func (m *manyWindows) BoundsOf(n backend.Entry) model.Window { return m.At(n).window }

func (m *manyWindows) check(t *rapid.T) {
	open := 0
	for k := range m.want {
		k := backend.Entry(k)
		if got := m.OpenWindows(k); len(got) != len(m.want[k]) {
			t.Fatalf("key %d has windows %v, want %v", k, got, m.want[k])
		}
		if many := len(m.want[k]) > 1; many != (m.ListOf(k) != nil) {
			t.Fatalf("key %d has a list: %t; it has %d windows", k, !many, len(m.want[k]))
		}
		for i, w := range m.want[k] {
			open++
			o := m.windowAt(k, i)
			if l := m.ListOf(k); o.window != w.Window || l != nil && m.BoundsAt(l, i) != w.Window || *m.accs.At(o.acc) != w.mark {
				t.Fatalf("window %d of key %d is %v with %d, want %v", i, k, o.window, *m.accs.At(o.acc), w)
			}
			if cells := m.triggerState(o); m.CellsPerWindow > 0 && (cells[0].Count != int64(w.mark) || cells[len(cells)-1].At != model.Timestamp(w.mark)) {
				t.Fatalf("window %d of key %d has the trigger state %v, want %d", i, k, cells, w.mark)
			}
			if own := o.windowFiringState != m.defaultFiringState; own != w.extra || own && (o.netCount != int64(w.mark) || o.panesToRetract[0].Contents != w.mark) {
				t.Fatalf("window %d of key %d has %+v, want %v", i, k, *o.windowFiringState, w)
			}
		}
	}
	open -= m.OpenCount()
	if open != 0 || !reflect.DeepEqual(*m.defaultFiringState, emptyFiringState) {
		t.Fatalf("%d windows are not in any chunk, and the shared default firing state is %+v", open, *m.defaultFiringState)
	}
}

// Each window keeps its own data, however windows are opened, merged and removed.
func TestOpenWindowsKeepTheirOwnState(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newManyWindows(rapid.IntRange(0, 2).Draw(t, "cells"), rapid.Bool().Draw(t, "extra"))
		key := rapid.Custom(func(t *rapid.T) backend.Entry { return backend.Entry(rapid.IntRange(0, len(m.want)-1).Draw(t, "key")) })
		t.Repeat(map[string]func(*rapid.T){
			"open": func(t *rapid.T) { m.add(t, key.Draw(t, "of"), operatortest.DrawWindow(t)) },
			"open many": func(t *rapid.T) {
				k := key.Draw(t, "of")
				for i := range rapid.IntRange(1, 2*keywindows.WindowsPerChunk).Draw(t, "windows") {
					m.add(t, k, operatortest.WindowAt(20*i))
				}
			},
			"say": func(t *rapid.T) {
				k := key.Draw(t, "of")
				for i := range m.want[k] {
					m.say(k, i)
				}
			},
			"merge": func(t *rapid.T) {
				if k := key.Draw(t, "of"); len(m.want[k]) > 1 {
					lo := rapid.IntRange(0, len(m.want[k])-2).Draw(t, "lo")
					m.merge(k, lo, rapid.IntRange(lo+2, len(m.want[k])).Draw(t, "hi"))
				}
			},
			"release a window": func(t *rapid.T) {
				if k := key.Draw(t, "of"); len(m.want[k]) > 0 {
					i := rapid.IntRange(0, len(m.want[k])-1).Draw(t, "i")
					m.release(m.windowAt(k, i), m.accs)
					m.RemoveRange(k, i, i+1)
					m.want[k] = slices.Delete(m.want[k], i, i+1)
				}
			},
			"release a key": func(t *rapid.T) {
				k := key.Draw(t, "of")
				m.releaseKey(k, m.accs)
				m.want[k] = nil
			},
			"": m.check,
		})
	})
}

// Under the default trigger, no operation on a window modifies the state that the windows share.
func TestSharedWindowStateIsImmutable(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := model.WindowingStrategy{
			Windows:  windowing.Sessions{Gap: ten},
			Lateness: time.Duration(rapid.IntRange(0, 2).Draw(t, "lateness")) * ten,
			Trigger:  triggers.Default{},
			Panes:    rapid.SampledFrom([]model.PaneMode{model.Discarding, model.Accumulating}).Draw(t, "panes"),
			OnTime:   rapid.SampledFrom([]model.PaneBehavior{model.IfNotEmpty, model.FireAlways}).Draw(t, "on time"),
			Closing:  rapid.SampledFrom([]model.PaneBehavior{model.IfNotEmpty, model.FireAlways}).Draw(t, "closing"),
		}
		m := newMergingWindowFixture(s)
		t.Repeat(map[string]func(*rapid.T){
			"add": func(t *rapid.T) { m.add("a", 1, model.Timestamp(rapid.IntRange(0, 99).Draw(t, "at"))) },
			"advance": func(t *rapid.T) {
				m.Advance(0, max(m.watermark, 0)+model.Timestamp(rapid.IntRange(0, 9).Draw(t, "by")))
			},
			"": func(t *rapid.T) {
				if !reflect.DeepEqual(*m.windows.defaultFiringState, emptyFiringState) {
					t.Fatalf("the shared firing state changed to %+v", *m.windows.defaultFiringState)
				}
			},
		})
	})
}
