package aggregation

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/windowing"
)

// This file is triggerOp's path for a combine in long sliding windows with early panes. Each window has its own
// accumulator and trigger state, but an element is sent once, with its slice. The elements of a batch are combined by
// key and slice, and each window of a key is then updated once.
//
// Invariant: no slice outlives its batch, so the stored state is the same as without slices.

// A sliceCombiner adds the records that have a slice to their windows. Records are passed as pointers.
type sliceCombiner struct {
	g        *triggerOp
	fn       windowing.Sliding
	combines bool // records may be combined before the trigger sees them
	drop     engine.DroppedElementEmitter

	records []slicedRecord          // of the current batch
	parts   []slicePart             // of the current key, in order
	accs    backend.AccumulatorSlab // one per part, and one for the back stack
	windows []model.Window          // scratch
}

type slicedRecord struct {
	hash   uint64
	slice  model.Window
	at     model.Timestamp
	record any
}

type slicePart struct {
	slice  model.Window
	before int64 // the number of elements in earlier parts
}

// A recordCombiner lets untyped code add the records of a combine, which are passed as pointers.
type recordCombiner struct {
	findOrInsert func(keys backend.Keys, record any) (k backend.Entry, isNew bool)
	add          func(acc, record any, isAccumulator bool)
}

//go:noinline
func attachRecordCombiner(r engine.Receiver, c recordCombiner, drop engine.DroppedElementEmitter) {
	g, ok := r.(*triggerOp)
	if !ok {
		return
	}
	g.combiner = c
	if fn, ok := engine.EarlySlicing(g.op); ok {
		g.slices = &sliceCombiner{g: g, fn: fn, combines: engine.FiresOnlyOnTime(g.lifetime.Trigger), drop: drop, accs: g.accs.Like()}
	}
}

// findKey returns the key of a combine's record, and whether that key already has state.
func (g *triggerOp) findKey(record any) (k backend.Entry, known bool) {
	k, isNew := g.combiner.findOrInsert(g.keys.Keys, record)
	return k, g.keys.PrepareForUpdate(k, isNew)
}

// take takes over a record if it has a slice. It may keep the record until flush is called.
func (c *sliceCombiner) take(r slicedRecord) bool {
	g, size := c.g, model.Timestamp(c.fn.Size.Microseconds())
	if r.slice != c.fn.Slice(r.at) {
		return false
	}
	// Windows are clamped at both ends of time, so they cannot be computed by adding durations there.
	if c.combines && r.slice.End > g.watermark && !g.rebuilding && r.at > model.MinTimestamp+2*size && r.at < model.EndOfGlobalWindow-2*size {
		c.records = append(c.records, r)
	} else {
		c.addToEachWindow(&r)
	}
	return true
}

func (c *sliceCombiner) addToEachWindow(r *slicedRecord) {
	g := c.g
	c.windows = c.fn.SliceWindows(c.windows[:0], r.slice)
	for i := 0; i < len(c.windows) && !g.op.Failed(); i++ {
		g.op.SetCurrentRecord(c.windows[i], r.record)
		k, known := g.findKey(r.record) // dropping an element may have removed the key
		if o, reason := g.admitElement(c.windows[i], k, known, 1, r.at); o != nil {
			g.combiner.add(g.accs.Value(o.acc), r.record, false)
			g.afterElement(k)
		} else if g.op.ReportDroppedRecord(r.record, g.watermark); c.drop != nil {
			c.drop(r.record, g.lastWindow, g.watermark, reason)
		}
	}
	g.evictExcess()
}

// flush adds the records that take has kept to their windows.
func (c *sliceCombiner) flush() {
	g := c.g
	slices.SortStableFunc(c.records, func(a, b slicedRecord) int {
		return cmp.Or(cmp.Compare(a.hash, b.hash), cmp.Compare(a.slice.Start, b.slice.Start))
	})
	for rest := c.records; len(rest) > 0 && !g.op.Failed(); g.evictExcess() {
		k, _ := g.findKey(rest[0].record)
		if g.hasFinishedWindows { // loading the key may have set it
			c.addToEachWindow(&rest[0])
			rest = rest[1:]
			continue
		}
		n := 0
		for c.parts = c.parts[:0]; n < len(rest) && rest[n].hash == rest[0].hash; n++ {
			r := &rest[n]
			if other, known := g.findKey(r.record); other != k {
				if !known {
					g.keys.Remove(other)
				}
				break
			}
			if g.op.SetCurrentRecord(r.slice, r.record); n == 0 || r.slice != rest[n-1].slice {
				c.appendPart(slicePart{r.slice, int64(n)})
			}
			g.combiner.add(c.accs.Value(backend.Entry(len(c.parts)-1)), r.record, false)
		}
		c.appendPart(slicePart{before: int64(n)})
		c.addToWindows(k)
		c.accs.Clear(true)
		rest = rest[n:]
	}
	clear(c.records)
	c.records = c.records[:0]
}

func (c *sliceCombiner) appendPart(p slicePart) {
	c.accs.New(backend.Entry(len(c.parts)))
	c.accs.Start(backend.Entry(len(c.parts)))
	c.parts = append(c.parts, p)
}

// addToWindows adds c.parts to the windows of key k with the two-stack algorithm. A window covers the parts [lo, hi). Each
// accumulator in [lo, mid) includes the later ones up to mid, and the back accumulator holds [mid, hi).
func (c *sliceCombiner) addToWindows(k backend.Entry) {
	g, back, every := c.g, backend.Entry(len(c.parts)-1), model.Timestamp(c.fn.Every.Microseconds())
	var lo, mid, hi backend.Entry
	var w model.Window
	for position := 0; !g.op.Failed(); position++ {
		for w.Start, w.End = w.Start+every, w.End+every; lo < hi && c.parts[lo].slice.Start < w.Start; {
			lo++
		}
		if lo == back {
			return
		}
		if lo == hi { // skip the windows without elements
			c.windows = c.fn.SliceWindows(c.windows[:0], c.parts[lo].slice)
			w = c.windows[0]
		}
		for ; hi < back && c.parts[hi].slice.Start < w.End; hi++ {
			c.accs.Merge(back, c.accs, hi)
		}
		if lo >= mid {
			for mid = hi - 1; mid > lo; mid-- {
				c.accs.Merge(mid-1, c.accs, mid)
			}
			mid = hi
			c.accs.Start(back)
		}
		n := c.parts[hi].before - c.parts[lo].before
		o, isFirst := g.admitToPendingWindow(k, position, w, n), false
		if o == nil {
			o, _ = g.admitElement(w, k, true, n, w.Start) // cannot fail, because w has not ended
			position, isFirst = g.targetIndex, true
		}
		if g.accs.Merge(o.acc, c.accs, lo); hi > mid {
			g.accs.Merge(o.acc, c.accs, back)
		}
		if isFirst {
			g.afterElement(k)
		}
	}
}

// admitToPendingWindow does the work of admitElement and afterElement if w is at the given position in k's window list,
// and its next pane already has an element. In all other cases, it changes nothing and returns nil.
func (g *triggerOp) admitToPendingWindow(k backend.Entry, position int, w model.Window, n int64) *openWindow {
	open := g.windows.OpenWindows(k)
	if position >= len(open) {
		return nil
	}
	o := g.windows.At(open[position])
	if o.window != w || o.newElements == 0 || !o.hasAccumulator {
		return nil
	}
	if g.windows.Journals.IsTracking() {
		g.trackElementInJournal(k, open[position], false)
	}
	if o.newElements += n; g.windows.needsFiringState {
		o.netCount += n
	}
	g.op.Counts.OnTime += n
	return o
}
