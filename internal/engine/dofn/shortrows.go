package dofn

import (
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/fields"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
)

// This file has the short form of a key with one cell in the global window, and no timer. It omits about 70 bytes that are
// the same for all such keys:
//
//	0, which would be an empty list of windows; savedKeyedWindow.Latest; the only entry of savedKeyedWindow.Slots
//
// If the cell expires, the key is due at that time. Package internal/state/inspect reads the form too.

const (
	// shortRowBytes is the typical size of a short row without its value, and expiryBytes that of the time in an expiring one.
	shortRowBytes = 12
	expiryBytes   = 8
)

// configurePackedRows selects the stored form of the rows, and their size in the memory budget.
func (g *keyedOp) configurePackedRows(row reflect.Type) {
	size := keyedEntrySize
	if row != nil {
		size = backend.SizeOfPackedRow(row)
		size.Encoded = keyedEntrySize.Encoded
	}
	g.writesShortRows = len(g.layout.Specs) == 1
	if g.writesShortRows {
		size.Encoded = shortRowBytes
	}
	g.keys.SetEntrySize(size)
}

// configureSingleCell selects the short form for a DoFn whose keys can all have it.
func (g *keyedOp) configureSingleCell() {
	isGlobal := engine.IsGlobalWindowFn(engine.WindowingOf(g.op.Node).Strategy.Windows)
	if !isGlobal || len(g.layout.Specs) != 1 || len(g.layout.Timers) > 0 || g.layout.Specs[0].SupportsChunks() {
		return
	}

	cell := g.layout.Specs[0]
	size := backend.EntrySize{Memory: keyedEntrySize.Memory, Encoded: shortRowBytes}
	hasSideInputs := len(g.op.Node.Inputs) > 1 // a due key may then hold the watermark
	switch {
	case !cell.Expires():
		g.writesShortRows = true
	case cell.Kind == binding.KindValue && cell.Clock == binding.EventTime && g.onExpiry == nil && !hasSideInputs:
		// An index of due times lists a key at its wakeup, which only the long form stores.
		g.writesShortRows = !g.keys.IsSpillable() || g.keys.ExpireBySweep(cell.TTL, readExpiryOfShortRow)
		size.Encoded += expiryBytes
	}
	if g.writesShortRows && g.keys.IsSpillable() {
		g.keys.SetEntrySize(size)
		g.maxFreeListLen = backend.InitialHotEntries // so many keys are compressed at once, and a recycled value is empty
	}
}

// appendPackedKey appends key k in its short form if it has one, and otherwise as a []savedKeyedWindow.
func (g *keyedOp) appendPackedKey(dst []byte, k backend.Entry) ([]byte, error) {
	w := g.unpack(k)
	defer g.freeWindow(w)
	if !g.writesShortRows || w.timerState != nil {
		return g.AppendOpenWindow(fields.AppendLen(dst, 1), w.number, true)
	}
	return g.appendShortRow(dst, w)
}

// shortWindowOf returns the only window of a key that is not packed, if the key has the short form.
func (g *keyedOp) shortWindowOf(k backend.Entry) *keyedWindow {
	n := g.windows.SingleWindow(k)
	if !g.writesShortRows || g.packed != nil || n == 0 || g.cellIndexes[n] != nil {
		return nil
	}
	w := g.windows.At(n)
	if w.window != model.GlobalWindow || g.cellStates(w)[0] == nil || w.readTimersAndTTLs().effectiveEnd != never {
		return nil
	}

	// An earlier version may have left a wakeup, which the index of due times then lists.
	isDue := min(w.eventWakeup, w.readTimersAndTTLs().processingWakeup) < never
	if isDue && !g.layout.Specs[0].Expires() {
		return nil
	}
	return w
}

func (g *keyedOp) appendShortRow(dst []byte, w *keyedWindow) ([]byte, error) {
	dst = fields.AppendTime(append(dst, 0), w.latestTimestamp)
	at := len(dst)
	dst, err := g.layout.Specs[0].Append(append(dst, 0), g.cellStates(w)[0])
	if err != nil {
		return dst, err
	}
	return fields.WriteBytesLength(dst, at), nil
}

func isShortRow(src []byte) bool { return len(src) > 0 && src[0] == 0 }

// readExpiryOfShortRow is a [backend.ExpiryReader]. The encoding of an expiring Value starts with its expiry.
func readExpiryOfShortRow(src []byte) (expiry model.Timestamp, ok bool) {
	if !isShortRow(src) {
		return 0, false
	}
	r := fields.Reader{Src: src[1:]}
	r.ReadTimestamp()
	r.ReadLen()
	expiry = r.ReadTimestamp()
	return expiry, r.Err == nil
}

// decodeShortRow restores a short row as the window that it stands for.
func (e keyedCodec) decodeShortRow(src []byte, k backend.Entry, from *cellMapping) ([]byte, error) {
	r := fields.Reader{Src: src[1:]}
	s := e.window
	*s = savedKeyedWindow{
		Window: model.GlobalWindow, Slots: s.Slots[:0], Horizon: never,
		Wake: [2]model.Timestamp{never, never}, Expires: [2]model.Timestamp{never, never},
	}
	if len(from.cells) == 1 && from.cells[0].expires {
		s.Wake[backend.EventTime], _ = readExpiryOfShortRow(src) // the errors recur below
		s.Expires[backend.EventTime] = s.Wake[backend.EventTime]
	}
	s.Latest = r.ReadTimestamp()
	s.Slots = append(s.Slots, r.ReadBytes())
	if r.Err == nil {
		r.Err = e.g.restoreKeyWindow(from, s, k)
	}
	s.releaseBuffers()
	return r.Rest(), r.Err
}
