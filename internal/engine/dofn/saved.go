package dofn

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/engine/internal/fields"
	"github.com/millrace/millrace/internal/engine/internal/keywindows"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file encodes the state cells and timers of a DoFn.

// savedKeyedWindow is the saved form of a keyedWindow. Each state cell encodes its own contents, which are stored in
// Slots. The appendKey and read methods must encode and decode the struct's fields in declaration order.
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

func (g *keyedOp) newCodec() (backend.ValueCodec, error) {
	value, err := backend.ValueOf(reflect.TypeFor[[]savedKeyedWindow]())
	g.windows.Journals = keywindows.NewListJournals(g, &g.windows.Lists, len(g.layout.Specs))
	return keyedCodec{&g.windows.Journals, g, value, identityMapping(g.layout), new(savedKeyedWindow)}, err
}

// appendKey appends the windows of key k, as a short row or a []savedKeyedWindow.
func (g *keyedOp) appendKey(dst []byte, k backend.Entry) (_ []byte, err error) {
	if g.isPacked(k) {
		return g.appendPackedKey(dst, k)
	}
	if w := g.shortWindowOf(k); w != nil {
		return g.appendShortRow(dst, w)
	}
	open := g.windows.OpenWindows(k)
	dst = fields.AppendLen(dst, len(open))
	for i := 0; i < len(open) && err == nil; i++ {
		dst, err = g.AppendOpenWindow(dst, open[i], true)
	}
	return dst, err
}

// AppendOpenWindow implements [keywindows.ChunkedStateOwner]. It appends a savedKeyedWindow.
func (g *keyedOp) AppendOpenWindow(dst []byte, n backend.Entry, columns bool) (_ []byte, err error) {
	w, slots := g.windows.At(n), g.windows.CellStatesOf(n)
	if x := g.cellIndexes[n]; x != nil {
		g.accessCells(w, x.Flush)
	}
	dst = fields.AppendLen(fields.AppendWindow(dst, w.window), len(slots))
	for i, slot := range slots {
		at := len(dst)
		if dst = append(dst, 0); slot == nil || !columns && g.layout.Specs[i].SupportsChunks() {
			continue
		}
		if dst, err = g.layout.Specs[i].Append(dst, slot); err != nil {
			return dst, err
		}
		dst = fields.WriteBytesLength(dst, at)
	}
	r := w.readTimersAndTTLs()
	for c := range r.timers {
		dst = appendTimers(dst, r.timers[c].items)
	}
	for _, t := range [...]model.Timestamp{w.latestTimestamp, r.effectiveEnd, w.eventWakeup, r.processingWakeup, r.nextTTLExpiry[0], r.nextTTLExpiry[1]} {
		dst = fields.AppendTime(dst, t)
	}
	return dst, nil
}

func appendTimers(dst []byte, timers []timer) []byte {
	dst = fields.AppendLenOrNil(dst, len(timers))
	for i := range timers {
		t := &timers[i]
		dst = binary.AppendVarint(dst, int64(t.declarationIndex))
		dst = append(binary.AppendUvarint(dst, uint64(len(t.tag))), t.tag...)
		dst = fields.AppendTime(fields.AppendTime(dst, t.at), t.outputTimestamp)
		dst = fields.AppendBool(fields.AppendBool(dst, t.hasFixedOutputTimestamp), t.holdSeq != 0)
	}
	return dst
}

// read decodes into s, reusing its slices. The encoded cell states in s alias the input.
func (s *savedKeyedWindow) read(r *fields.Reader) {
	s.Window, s.Slots = r.ReadWindow(), s.Slots[:0]
	for range r.ReadLen() {
		s.Slots = append(s.Slots, r.ReadBytes())
	}
	for c := range s.Timers {
		s.Timers[c] = s.Timers[c][:0]
		for n := r.ReadLen(); n > 0 && r.Err == nil; n-- {
			s.Timers[c] = append(s.Timers[c], savedTimer{int(r.ReadInt()), r.ReadString(), r.ReadTimestamp(), r.ReadTimestamp(), r.ReadBool(), r.ReadBool()})
		}
	}
	s.Latest, s.Horizon = r.ReadTimestamp(), r.ReadTimestamp()
	s.Wake = [2]model.Timestamp{r.ReadTimestamp(), r.ReadTimestamp()}
	s.Expires = [2]model.Timestamp{r.ReadTimestamp(), r.ReadTimestamp()}
}

// releaseBuffers drops s's references to the decoded input, and its timer slices if they are large.
func (s *savedKeyedWindow) releaseBuffers() {
	clear(s.Slots)
	for c := range s.Timers {
		if cap(s.Timers[c]) > keywindows.MaxReusedCap {
			s.Timers[c] = nil
		}
	}
}

// restoreKeyWindow restores a saved window and appends it to key k's windows.
func (g *keyedOp) restoreKeyWindow(from *cellMapping, s *savedKeyedWindow, k backend.Entry) error {
	n, err := g.restoreWindow(from, s)
	g.windows.Insert(k, len(g.windows.OpenWindows(k)), n, s.Window)
	return err
}

// restoreWindow restores a saved window without adding it to a key.
func (g *keyedOp) restoreWindow(from *cellMapping, s *savedKeyedWindow) (backend.Entry, error) {
	w := g.newWindow(s.Window)
	w.latestTimestamp, w.eventWakeup = s.Latest, s.Wake[backend.EventTime]
	if !isUnboundedWindow(s.Window) {
		w.eventWakeup = min(w.eventWakeup, g.lifetime.Expiry(s.Window)) // the expiry is earlier if the allowed lateness was reduced
	}
	g.setWakeup(w, backend.ProcessingTime, s.Wake[backend.ProcessingTime], 0)
	g.unstoredWindow = 0
	if s.Horizon != never {
		g.mutableTimersAndTTLs(w).effectiveEnd = s.Horizon
	}
	for c, at := range s.Expires {
		g.scheduleTTLExpiry(w, c, at)
	}
	if err := g.restoreCellStates(from, s.Slots, w); err != nil {
		return w.number, err
	}
	for c := range s.Timers {
		for _, t := range s.Timers[c] {
			if t.Cell < 0 || t.Cell >= len(from.timers) {
				return w.number, fmt.Errorf("saved timer index %d is out of range for a schema with %d timers", t.Cell, len(from.timers))
			}
			cell := from.timers[t.Cell]
			if cell < 0 {
				continue
			}
			set := timer{declarationIndex: cell, tag: t.Tag, at: t.At, outputTimestamp: t.Output, hasFixedOutputTimestamp: t.Fixed}
			if t.Holds {
				set.holdSeq = 1 // any nonzero value; PageIn assigns the real sequence number when it queues the hold
			}
			g.mutableTimersAndTTLs(w).timers[c].set(set)
		}
	}
	return w.number, nil
}

// restoreCellStates decodes w's state cells, reusing recycled cell states such as those of evicted keys.
func (g *keyedOp) restoreCellStates(from *cellMapping, saved [][]byte, w *keyedWindow) error {
	if len(saved) > 0 && len(saved) != len(from.cells) {
		return fmt.Errorf("saved window has %d state cells, but its schema has %d", len(saved), len(from.cells))
	}
	slots := g.cellStates(w)
	for j, b := range saved {
		to := &from.cells[j]
		if b == nil || to.spec == nil {
			continue
		}
		slot := g.newCellState(to.index)
		rest, err := to.spec.DecodeInto(b, slot)
		if err == nil && len(rest) > 0 {
			err = errors.New("unexpected trailing bytes")
		}
		if err != nil {
			return err
		}
		slots[to.index] = slot
	}
	return nil
}

// rebuildAfterRestore rebuilds the queues from the loaded state.
func (g *keyedOp) rebuildAfterRestore(watermark, now model.Timestamp) {
	g.watermark, g.now, g.justRestored = watermark, now, true
	g.inputEnded = watermark >= g.lifetime.Expiry(model.GlobalWindow)
	g.keys.ExpireUntil(watermark)
	g.keys.Each(func(k backend.Entry) bool {
		g.PageIn(k)
		return true
	})
}

// PageIn implements [backend.SpillListener]. It queues the wakeups and watermark holds of a reloaded key.
func (g *keyedOp) PageIn(k backend.Entry) {
	if g.packed != nil {
		g.pack(k)
	}
	for _, n := range g.windows.OpenWindows(k) {
		w := g.windows.At(n)
		g.openWindowCount++
		timers := &w.readTimersAndTTLs().timers
		for c := range timers {
			if at := w.nextWakeup(c); at < never {
				g.setWakeup(w, c, at, g.wakeupQueues[c].Add(at, w.window, k))
			}
			for i := range timers[c].items {
				t := &timers[c].items[i]
				if t.holdSeq == 0 {
					continue
				}
				g.holds.add(k, w.window, c, t)
			}
		}
	}
}
