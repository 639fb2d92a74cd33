package aggregation

import (
	"encoding/binary"
	"math"

	"github.com/millrace/millrace/internal/engine/internal/fields"
	"github.com/millrace/millrace/internal/engine/internal/keywindows"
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
	dst = fields.AppendBool(fields.AppendWindow(dst, w.Window), w.Live)
	dst = fields.AppendBool(binary.AppendVarint(binary.AppendVarint(dst, w.Net), w.Fresh), w.OnTime)
	dst = fields.AppendBool(binary.AppendVarint(binary.AppendVarint(dst, w.Panes), w.Settled), w.Closed)
	dst = fields.AppendLen(dst, len(w.Cells))
	for _, c := range w.Cells {
		dst = fields.AppendTime(binary.AppendVarint(fields.AppendBool(dst, c.Finished), c.Count), c.At)
	}
	dst = binary.AppendUvarint(dst, uint64(w.Trigger))

	dst = fields.AppendLenOrNil(dst, len(panes))
	for i := range panes {
		dst = fields.AppendMeta(dst, &panes[i].Meta)
		at := len(dst)
		dst, err = f.paneValueCodec.Append(append(dst, 0), f.panes.storedForm(panes[i].Contents))
		if err != nil {
			return dst, err
		}
		if len(dst) > at+1 { // an empty encoding is stored as nil
			dst = fields.WriteBytesLength(dst, at)
		}
	}

	for _, t := range [...]model.Timestamp{w.At, w.Wake, w.WakeNow, w.Held, w.Next} {
		dst = fields.AppendTime(dst, t)
	}
	dst = fields.AppendLenOrNil(dst, len(parts))
	for _, p := range parts {
		dst = fields.AppendTime(binary.AppendVarint(fields.AppendWindow(dst, p.window), p.netCount), p.at)
	}
	return dst, nil
}

// decodeSavedWindow is the [backend.ValueDecoder] for a savedWindow with the current schema.
func decodeSavedWindow(src []byte, w any) ([]byte, error) {
	r := fields.Reader{Src: src}
	w.(*savedWindow).read(&r)
	return r.Rest(), r.Err
}

// read decodes into w, reusing its slices. The decoded panes alias the input.
func (w *savedWindow) read(r *fields.Reader) {
	w.Window, w.Live = r.ReadWindow(), r.ReadBool()
	w.Net, w.Fresh, w.OnTime = r.ReadInt(), r.ReadInt(), r.ReadBool()
	w.Panes, w.Settled, w.Closed = r.ReadInt(), r.ReadInt(), r.ReadBool()
	w.Cells, w.Said, w.Parts = w.Cells[:0], w.Said[:0], w.Parts[:0]
	for n := r.ReadLen(); n > 0 && r.Err == nil; n-- {
		w.Cells = append(w.Cells, model.TriggerCell{Finished: r.ReadBool(), Count: r.ReadInt(), At: r.ReadTimestamp()})
	}
	w.Trigger = uint32(r.ReadUintAtMost(math.MaxUint32))
	for n := r.ReadLen(); n > 0 && r.Err == nil; n-- {
		w.Said = append(w.Said, savedPane{r.ReadMeta(), r.ReadBytes()})
	}
	w.At, w.Wake, w.WakeNow, w.Held, w.Next = r.ReadTimestamp(), r.ReadTimestamp(), r.ReadTimestamp(), r.ReadTimestamp(), r.ReadTimestamp()
	for n := r.ReadLen(); n > 0 && r.Err == nil; n-- {
		w.Parts = append(w.Parts, savedPart{r.ReadWindow(), r.ReadInt(), r.ReadTimestamp()})
	}
}

// releaseBuffers drops w's references to the bytes that it was decoded from. It also releases w's slices if they are
// too large to reuse.
func (w *savedWindow) releaseBuffers() {
	if clear(w.Said); cap(w.Said)+cap(w.Parts) > keywindows.MaxReusedCap {
		w.Said, w.Parts = nil, nil
	}
}
