package engine

import (
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/internal/state/schema"
)

// This file lets largeKeyJournals checkpoint the state of a DoFn's large keys incrementally. largeKeyJournals saves a
// window as a header plus collections of values, and each state cell maps to one collection. Value and Combining cells
// are saved in the header instead, so their collections are always empty.

// trackCallbackStateChanges records the state changes that the next user callback makes in window w. It is needed only
// while some keys are large enough to be checkpointed incrementally.
func (g *keyedOp) trackCallbackStateChanges(w *keyedWindow) {
	if g.isInKeyWindowList(w) {
		g.windows.journals.markWindowModified(g.call.k, w.number)
	}
	g.frame.TrackChanges(g.windows.journals.changeLogs(w.number))
}

// Unwatch implements [backend.JournalCodec]. It stops tracking changes to a key.
func (e keyedCodec) Unwatch(k backend.Entry) {
	if e.largeKeyJournals.Unwatch(k); !e.isTracking() {
		e.g.frame.TrackChanges(nil) // stop recording changes, because trackCallbackStateChanges will no longer collect them
	}
}

// appendCollectionChunk implements [chunkedStateOwner].
func (g *keyedOp) appendCollectionChunk(dst []byte, n backend.Entry, column int, p *binding.ChunkRequest) ([]byte, error) {
	spec, slot := g.layout.Specs[column], g.windows.cellStatesOf(n)[column]
	if slot == nil || !spec.SupportsChunks() {
		return dst, nil
	}
	return spec.AppendChunk(dst, slot, p)
}

func (g *keyedOp) moveCollections(to, from backend.Entry) {
	into, slots := g.windows.cellStatesOf(to), g.windows.cellStatesOf(from)
	for i, spec := range g.layout.Specs {
		if spec.SupportsChunks() {
			into[i], slots[i] = slots[i], nil
		}
	}
}

func (g *keyedOp) clearCollection(n backend.Entry, column int) {
	if g.layout.Specs[column].SupportsChunks() {
		g.windows.cellStatesOf(n)[column] = nil
	}
}

func (g *keyedOp) discardWindow(n backend.Entry) { g.freeWindow(g.windows.at(n)) }

// JournalDecoderFor implements [backend.JournalCodec]. It returns the decoder for change journals that were written
// with the first schema in history.
func (e keyedCodec) JournalDecoderFor(history []*schema.Schema) (_ backend.JournalDecoder, err error) {
	g, mapping := e.g, e.currentMapping
	if history != nil {
		if mapping, err = e.mappingFrom(history, new(schema.Upgrade)); err != nil { // discard the schema differences, which the From method has already recorded
			return nil, err
		}
	}
	d := windowDecoder{
		decodeWindow: func(src []byte) (n backend.Entry, rest []byte, err error) {
			r := fieldReader{src: src}
			if e.window.read(&r); r.err == nil {
				n, r.err = g.restoreWindow(mapping, e.window)
			}
			e.window.releaseBuffers()
			return n, r.rest(), r.err
		},
		decodeChunk: func(src []byte, n backend.Entry, column int) ([]byte, error) {
			to, slots := mapping.cells[column], g.windows.cellStatesOf(n)
			if !to.spec.SupportsChunks() {
				return src, errCorruptJournal
			}
			if slots[to.index] == nil {
				slots[to.index] = g.newCellState(to.index)
			}
			return to.spec.DecodeChunk(src, slots[to.index])
		},
	}
	for _, c := range mapping.cells {
		if c.spec == nil {
			c.index = -1
		}
		d.collectionMapping = append(d.collectionMapping, c.index)
	}
	return e.decoder(d), nil
}
