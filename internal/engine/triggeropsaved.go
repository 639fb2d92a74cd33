package engine

import (
	"encoding/binary"
	"math"

	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/model"
)

// This file writes and reads a savedWindow field by field.

// appendWindowHeader appends the header of window o, including its pre-merge windows, as a savedWindow.
func (f triggerOpCodec) appendWindowHeader(dst []byte, o *openWindow, parts []preMergeWindow) ([]byte, error) {
	g := f.g
	w := savedWindow{
		Window: o.window, Live: o.hasAccumulator, Net: o.netCount, Fresh: o.newElements, OnTime: o.hasOnTimeElement,
		Panes: o.paneCount, Settled: o.nonEarlyPanes, Closed: o.finalPaneEmitted,
		Cells: g.windows.triggerState(o), Trigger: g.triggerHash,
		At: o.paneTime, Wake: o.eventWakeup, WakeNow: o.processingWakeup, Held: o.watermarkHold, Next: g.nextEvaluationTime(o),
	}
	return f.appendHeader(dst, &w, g.emittedPanes(o), parts)
}

// appendHeader appends w with the given panes and pre-merge windows in place of its own.
func (f *savedWindowCodec) appendHeader(dst []byte, w *savedWindow, panes []tables.Pane, parts []preMergeWindow) (_ []byte, err error) {
	dst = appendBool(appendWindow(dst, w.Window), w.Live)
	dst = appendBool(binary.AppendVarint(binary.AppendVarint(dst, w.Net), w.Fresh), w.OnTime)
	dst = appendBool(binary.AppendVarint(binary.AppendVarint(dst, w.Panes), w.Settled), w.Closed)
	dst = appendLen(dst, len(w.Cells))
	for _, c := range w.Cells {
		dst = appendTime(binary.AppendVarint(appendBool(dst, c.Finished), c.Count), c.At)
	}
	dst = binary.AppendUvarint(dst, uint64(w.Trigger))

	dst = appendLenOrNil(dst, len(panes))
	for i := range panes {
		dst = appendMeta(dst, &panes[i].Meta)
		at := len(dst)
		if rows, omitsResults := panes[i].Contents.(tables.RowPanes); omitsResults {
			dst = append(append(dst, 0), rows...)
		} else {
			dst, err = f.paneValueCodec.Append(append(dst, 0), f.panes.storedForm(panes[i].Contents))
		}
		if err != nil {
			return dst, err
		}
		if len(dst) > at+1 { // an empty encoding is stored as nil
			dst = writeBytesLength(dst, at)
		}
	}

	for _, t := range [...]model.Timestamp{w.At, w.Wake, w.WakeNow, w.Held, w.Next} {
		dst = appendTime(dst, t)
	}
	dst = appendLenOrNil(dst, len(parts))
	for _, p := range parts {
		dst = appendTime(binary.AppendVarint(appendWindow(dst, p.window), p.netCount), p.at)
	}
	return dst, nil
}

func appendMeta(dst []byte, m *model.Meta) []byte {
	p := &m.Pane
	dst = appendWindow(appendTime(dst, m.Timestamp), m.Window)
	dst = binary.AppendVarint(binary.AppendVarint(dst, p.Index), p.NonSpeculativeIndex)
	dst = binary.AppendUvarint(dst, uint64(p.Timing))
	return appendBool(appendBool(appendBool(dst, p.First), p.Last), p.Retraction)
}

func (r *fieldReader) readMeta() model.Meta {
	return model.Meta{Timestamp: r.readTimestamp(), Window: r.readWindow(), Pane: model.Pane{
		Index: r.readInt(), NonSpeculativeIndex: r.readInt(), Timing: model.Timing(r.readUintAtMost(math.MaxUint8)),
		First: r.readBool(), Last: r.readBool(), Retraction: r.readBool(),
	}}
}

// decodeSavedWindow is the [backend.ValueDecoder] for a savedWindow with the current schema.
func decodeSavedWindow(src []byte, w any) ([]byte, error) {
	r := fieldReader{src: src}
	w.(*savedWindow).read(&r)
	return r.rest(), r.err
}

// read decodes into w, reusing its slices. The decoded panes alias the input.
func (w *savedWindow) read(r *fieldReader) {
	w.Window, w.Live = r.readWindow(), r.readBool()
	w.Net, w.Fresh, w.OnTime = r.readInt(), r.readInt(), r.readBool()
	w.Panes, w.Settled, w.Closed = r.readInt(), r.readInt(), r.readBool()
	w.Cells, w.Said, w.Parts = w.Cells[:0], w.Said[:0], w.Parts[:0]
	for n := r.readLen(); n > 0 && r.err == nil; n-- {
		w.Cells = append(w.Cells, model.TriggerCell{Finished: r.readBool(), Count: r.readInt(), At: r.readTimestamp()})
	}
	w.Trigger = uint32(r.readUintAtMost(math.MaxUint32))
	for n := r.readLen(); n > 0 && r.err == nil; n-- {
		w.Said = append(w.Said, savedPane{r.readMeta(), r.readBytes()})
	}
	w.At, w.Wake, w.WakeNow, w.Held, w.Next = r.readTimestamp(), r.readTimestamp(), r.readTimestamp(), r.readTimestamp(), r.readTimestamp()
	for n := r.readLen(); n > 0 && r.err == nil; n-- {
		w.Parts = append(w.Parts, savedPart{r.readWindow(), r.readInt(), r.readTimestamp()})
	}
}

// releaseBuffers drops w's references to the bytes that it was decoded from. It also releases w's slices if they are
// too large to reuse.
func (w *savedWindow) releaseBuffers() {
	if clear(w.Said); cap(w.Said)+cap(w.Parts) > maxReusedCap {
		w.Said, w.Parts = nil, nil
	}
}
