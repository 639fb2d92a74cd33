package dofn

import (
	"reflect"

	"github.com/millrace/millrace/internal/engine/internal/fields"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file has the short form of a packed row without a timer. It omits about 70 bytes that are the same for all such rows:
//
//	0, which would be an empty list of windows; savedKeyedWindow.Latest; the only entry of savedKeyedWindow.Slots
//
// Package internal/state/inspect reads it too.

// shortRowBytes is the typical size of a short row without its value.
const shortRowBytes = 12

// configurePackedRows selects the stored form of the rows, and their size in the memory budget.
func (g *keyedOp) configurePackedRows(row reflect.Type) {
	size := keyedEntrySize
	if row != nil {
		size = backend.SizeOfPackedRow(row)
		size.Encoded = keyedEntrySize.Encoded
	}
	g.writesShortRows = len(g.layout.Specs) == 1 && g.keys.UseShortRows()
	if g.writesShortRows {
		size.Encoded = shortRowBytes
	}
	g.keys.SetEntrySize(size)
}

// appendPackedKey appends key k in its short form if it has one, and otherwise as a []savedKeyedWindow.
func (g *keyedOp) appendPackedKey(dst []byte, k backend.Entry) ([]byte, error) {
	w := g.unpack(k)
	defer g.freeWindow(w)
	if !g.writesShortRows || w.timerState != nil {
		return g.AppendOpenWindow(fields.AppendLen(dst, 1), w.number, true)
	}

	dst = fields.AppendTime(append(dst, 0), w.latestTimestamp)
	at := len(dst)
	dst, err := g.layout.Specs[0].Append(append(dst, 0), g.cellStates(w)[0])
	if err != nil {
		return dst, err
	}
	return fields.WriteBytesLength(dst, at), nil
}

func isShortRow(src []byte) bool { return len(src) > 0 && src[0] == 0 }

// decodeShortRow restores a short row as the window that it stands for.
func (e keyedCodec) decodeShortRow(src []byte, k backend.Entry, from *cellMapping) ([]byte, error) {
	r := fields.Reader{Src: src[1:]}
	s := e.window
	*s = savedKeyedWindow{
		Window: model.GlobalWindow, Slots: s.Slots[:0], Horizon: never,
		Wake: [2]model.Timestamp{never, never}, Expires: [2]model.Timestamp{never, never},
	}
	s.Latest = r.ReadTimestamp()
	s.Slots = append(s.Slots, r.ReadBytes())
	if r.Err == nil {
		r.Err = e.g.restoreKeyWindow(from, s, k)
	}
	s.releaseBuffers()
	return r.Rest(), r.Err
}
