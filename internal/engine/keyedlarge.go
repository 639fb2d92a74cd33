package engine

import (
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/internal/state/schema"
)

// This file lets largeKeyJournals checkpoint a DoFn's keys incrementally. Each state cell is one collection of
// the window. Value and Combining cells are saved in the window header instead, so their collections are always empty.

// trackCallChanges enables change tracking for a callback in window w. It is needed only while some keys are large.
func (g *keyedOp) trackCallChanges(w *keyedWindow) {
	if g.isStored(w) {
		g.windows.journals.markWindowModified(g.call.k, w.number)
	}
	g.frame.Watch(g.windows.journals.changeLogs(w.number))
}

// Unwatch implements [backend.JournalCodec]. It stops tracking changes to a key.
func (e keyedCodec) Unwatch(k backend.Entry) {
	if e.largeKeyJournals.Unwatch(k); !e.isTracking() {
		e.g.frame.Watch(nil) // trackCallChanges is no longer called
	}
}

// appendPiece implements [columnOwner].
func (g *keyedOp) appendPiece(dst []byte, n backend.Entry, column int, p *binding.Piece) ([]byte, error) {
	spec, slot := g.layout.Specs[column], g.windows.cellsOf(n)[column]
	if slot == nil || !spec.SupportsPieces() {
		return dst, nil
	}
	return spec.AppendPiece(dst, slot, p)
}

func (g *keyedOp) moveColumns(to, from backend.Entry) {
	into, slots := g.windows.cellsOf(to), g.windows.cellsOf(from)
	for i, spec := range g.layout.Specs {
		if spec.SupportsPieces() {
			into[i], slots[i] = slots[i], nil
		}
	}
}

func (g *keyedOp) clearColumn(n backend.Entry, column int) {
	if g.layout.Specs[column].SupportsPieces() {
		g.windows.cellsOf(n)[column] = nil
	}
}

func (g *keyedOp) discardWindow(n backend.Entry) { g.freeWindow(g.windows.at(n)) }

// PartsFrom implements [backend.JournalCodec]. It returns the decoder for journals saved with the schema history[0].
func (e keyedCodec) PartsFrom(history []*schema.Schema) (_ backend.PartsDecoder, err error) {
	g, places := e.g, e.currentMapping
	if history != nil {
		if places, err = e.mappingFrom(history, new(schema.Upgrade)); err != nil { // From has already recorded the schema differences
			return nil, err
		}
	}
	d := windowDecoder{
		window: func(src []byte) (n backend.Entry, rest []byte, err error) {
			r := fieldReader{src: src}
			if e.window.read(&r); r.err == nil {
				n, r.err = g.restoreWindow(places, e.window)
			}
			e.window.releaseBuffers()
			return n, r.rest(), r.err
		},
		piece: func(src []byte, n backend.Entry, column int) ([]byte, error) {
			to, slots := places.cells[column], g.windows.cellsOf(n)
			if !to.spec.SupportsPieces() {
				return src, errCorruptJournal
			}
			if slots[to.index] == nil {
				slots[to.index] = g.newSlot(to.index)
			}
			return to.spec.DecodePiece(src, slots[to.index])
		},
	}
	for _, c := range places.cells {
		if c.spec == nil {
			c.index = -1
		}
		d.columns = append(d.columns, c.index)
	}
	return e.decoder(d), nil
}
