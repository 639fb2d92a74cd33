package engine

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/engine/cells"
	"github.com/millrace/millrace/model"
)

// This file saves the cells and timers of a DoFn.

// savedKeyedWindow is the saved form of a keyedWindow. Its slots are encoded by their cells.
type savedKeyedWindow struct {
	Window  model.Window
	Slots   [][]byte // nil for an empty cell
	Timers  [2][]savedTimer
	Latest  model.Timestamp
	Horizon model.Timestamp
	Wake    [2]model.Timestamp
	Expires [2]model.Timestamp
}

type savedTimer struct {
	Cell       int
	Tag        string
	At, Output model.Timestamp
	Fixed      bool
	Holds      bool
}

func (g *keyedOp) form() (cells.Form, error) {
	value, err := cells.ValueOf(reflect.TypeFor[[]savedKeyedWindow]())
	return keyedForm{g, value}, err
}

// pack returns the saved form of the windows of key k.
func (g *keyedOp) pack(k cells.Entry) ([]savedKeyedWindow, error) {
	l, open := g.layout, g.windows.open(k)
	out := make([]savedKeyedWindow, len(open))
	bytes := make([]byte, 0, 24*len(l.Specs)) // of all slots
	for i, n := range open {
		w := g.windows.at(n)
		r := w.look()
		s := savedKeyedWindow{Window: w.window, Latest: w.latest, Horizon: r.horizon, Wake: w.wake, Expires: r.expires}
		s.Slots = make([][]byte, len(l.Specs))
		for j, slot := range g.slots(w) {
			if slot == nil {
				continue
			}
			start := len(bytes)
			var err error
			if bytes, err = l.Specs[j].Append(bytes, slot); err != nil {
				return nil, err
			}
			s.Slots[j] = bytes[start:len(bytes):len(bytes)]
		}
		for c := range r.timers {
			for _, t := range r.timers[c].items {
				s.Timers[c] = append(s.Timers[c], savedTimer{t.cell, t.tag, t.at, t.output, t.fixed, t.hold != 0})
			}
		}
		out[i] = s
	}
	return out, nil
}

// unpack opens the saved windows of key k.
func (g *keyedOp) unpack(from *keyedCells, saved []savedKeyedWindow, k cells.Entry) error {
	for i := range saved {
		s := &saved[i]
		w := g.newWindow(s.Window)
		w.latest, w.wake, w.stored = s.Latest, s.Wake, true
		if !endless(s.Window) {
			w.wake[0] = min(w.wake[0], g.strategy.Expiry(s.Window)) // which is earlier if the lateness was lowered
		}
		g.windows.insert(k, len(g.windows.open(k)), w.number, w.window)
		if s.Horizon != never {
			g.rest(w).horizon = s.Horizon
		}
		for c, at := range s.Expires {
			g.expireAt(w, c, at)
		}
		if len(s.Slots) > 0 && len(s.Slots) != len(from.cells) {
			return fmt.Errorf("it has %d cells, and its schema %d", len(s.Slots), len(from.cells))
		}
		slots := g.slots(w)
		for j, b := range s.Slots {
			to := &from.cells[j]
			if b == nil || to.spec == nil {
				continue
			}
			slot, rest, err := to.spec.Decode(b)
			if err == nil && len(rest) > 0 {
				err = errors.New("bytes are left over")
			}
			if err != nil {
				return err
			}
			slots[to.index] = slot
		}
		for c := range s.Timers {
			for _, t := range s.Timers[c] {
				if t.Cell < 0 || t.Cell >= len(from.timers) {
					return fmt.Errorf("it has timer %d, and its schema %d timers", t.Cell, len(from.timers))
				}
				cell := from.timers[t.Cell]
				if cell < 0 {
					continue
				}
				set := timer{cell: cell, tag: t.Tag, at: t.At, output: t.Output, fixed: t.Fixed}
				if t.Holds {
					set.hold = 1 // until PageIn gives it a number
				}
				g.rest(w).timers[c].set(set)
			}
		}
	}
	return nil
}

// restored fills the queues from the cells that were loaded.
func (g *keyedOp) restored(watermark, now model.Timestamp) {
	g.watermark, g.now, g.resumed = watermark, now, true
	g.ending = watermark >= g.strategy.Expiry(model.GlobalWindow)
	g.keys.Each(func(k cells.Entry) bool {
		g.PageIn(k)
		return true
	})
}

// PageIn implements [cells.Pager].
func (g *keyedOp) PageIn(k cells.Entry) {
	for _, n := range g.windows.open(k) {
		w := g.windows.at(n)
		g.open++
		timers := &w.look().timers
		for c := range w.wake {
			if w.wake[c] < never {
				w.queued[c] = g.due[c].add(w.wake[c], w.window, k)
			}
			for i := range timers[c].items {
				t := &timers[c].items[i]
				if t.hold == 0 {
					continue
				}
				g.holds.add(k, w.window, c, t)
			}
		}
	}
}
