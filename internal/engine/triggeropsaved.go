package engine

import (
	"encoding/binary"
	"math"

	"github.com/millrace/millrace/model"
)

// This file writes and reads a savedWindow field by field.

// appendWindowHeader appends the header of window o, including its pre-merge windows, as a savedWindow.
func (f triggerOpCodec) appendWindowHeader(dst []byte, o *openWindow, parts []preMergeWindow) (_ []byte, err error) {
	dst = appendBool(appendWindow(dst, o.window), o.hasAccumulator)
	dst = appendBool(binary.AppendVarint(binary.AppendVarint(dst, o.netCount), o.newElements), o.hasOnTimeElement)
	dst = appendBool(binary.AppendVarint(binary.AppendVarint(dst, o.paneCount), o.nonEarlyPanes), o.finalPaneEmitted)
	triggerState := f.g.windows.triggerState(o)
	dst = appendLen(dst, len(triggerState))
	for _, c := range triggerState {
		dst = appendTime(binary.AppendVarint(appendBool(dst, c.Finished), c.Count), c.At)
	}
	dst = binary.AppendUvarint(dst, uint64(f.g.triggerHash))
	panes := o.emittedPanes()
	dst = appendLenOrNil(dst, len(panes))
	for i := range panes {
		dst = appendMeta(dst, &panes[i].meta)
		at := len(dst)
		if dst, err = f.paneValueCodec.Append(append(dst, 0), f.g.acc.paneCodec.storedForm(panes[i].contents)); err != nil {
			return dst, err
		}
		if len(dst) > at+1 { // an empty encoding is stored as nil
			dst = writeBytesLength(dst, at)
		}
	}
	for _, t := range [...]model.Timestamp{o.paneTime, o.eventWakeup, o.processingWakeup, o.watermarkHold, f.g.nextEvaluationTime(o)} {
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
