package aggregation

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/engine/internal/fields"
	"github.com/millrace/millrace/internal/engine/internal/keywindows"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/internal/state/schema"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/triggers"
)

// This file saves each key of a tableOp as triggerOp would save a key with the global window.

// tableOpEntrySize is the size of a key without its accumulator and its result. The budget also charges each key for an
// entry in a queue, which a table does not have, so Memory is zero.
var tableOpEntrySize = backend.EntrySize{Encoded: triggerOpEntrySize.Encoded}

// tableTrigger identifies the trigger of a table in saved windows.
var tableTrigger = triggerID(triggers.Always{})

// New implements [backend.Values].
func (t *tableOp) New(k backend.Entry) { t.rows.New(k) }

// Free implements [backend.Values].
func (t *tableOp) Free(k backend.Entry) {
	t.rows.Free(k)
	t.forgetInherited(k)
	t.journals.RecordWindowClosed(windowOfKey(k))
}

// Clear implements [backend.Values].
func (t *tableOp) Clear(keep bool) {
	t.rows.Clear(keep)
	t.inheritedKeys = inheritedKeys{justRestored: t.justRestored}
}

// In journals, the number of a key's window is that of the key plus one, because 0 is not a window.
func windowOfKey(k backend.Entry) backend.Entry { return k + 1 }
func keyOfWindow(n backend.Entry) backend.Entry { return n - 1 }

// trackInJournal must be called before a key changes. Only appended values are saved incrementally, and not those of a
// CoGroup, whose function may sort them.
func (t *tableOp) trackInJournal(k backend.Entry, isRetraction bool) {
	t.journals.MarkWindowModified(k, windowOfKey(k))
	if isRetraction || t.acc.value.Kind() == reflect.Struct && t.acc.join == nil {
		clear(t.journals.ChangeLogs(windowOfKey(k)))
	}
}

// tableCodec implements [backend.ValueCodec] and [backend.JournalCodec].
type tableCodec struct {
	savedWindowCodec
	*keywindows.Journals
	t *tableOp

	// Scratch space.
	emitted []tables.Pane
	windows [1]backend.Entry
}

func (t *tableOp) newCodec() (backend.ValueCodec, error) {
	parts, err := newSavedWindowCodec(&t.acc, true)
	if err != nil {
		return nil, err
	}
	f := &tableCodec{savedWindowCodec: parts, Journals: &t.journals, t: t}
	t.journals = keywindows.NewTableJournals(f, f.windowsOf, accumulatorValueListCount(&t.acc))
	return f, nil
}

func (f *tableCodec) windowsOf(k backend.Entry) []backend.Entry {
	f.windows[0] = windowOfKey(k)
	return f.windows[:]
}

func (f *tableCodec) Append(dst []byte, _ backend.Values, k backend.Entry) ([]byte, error) {
	const windowCount = 1
	return f.AppendOpenWindow(append(dst, windowCount), windowOfKey(k), true)
}

// AppendOpenWindow implements [keywindows.ChunkedStateOwner].
func (f *tableCodec) AppendOpenWindow(dst []byte, n backend.Entry, withLists bool) ([]byte, error) {
	t := f.t
	k := keyOfWindow(n)
	t.rows.Compact(k)
	state := t.rows.State(k, f.emitted[:0])
	w := savedWindow{
		Window: model.GlobalWindow, Live: true, Net: state.Values, Panes: state.PaneCount, Settled: state.NonEarlyPanes, Closed: state.IsClosed,
		Cells: []model.TriggerCell{{}}, Trigger: tableTrigger, At: never, Wake: never, WakeNow: never, Held: model.MaxTimestamp,
	}
	if inherited := t.inherited[k]; inherited != nil {
		inherited.addTo(&w)
	}

	dst, err := f.appendHeader(dst, &w, state.Emitted, nil)
	if len(state.Emitted) == 1 {
		f.emitted = state.Emitted
		clear(f.emitted)
	}
	switch {
	case err != nil:
		return dst, err
	case withLists:
		return f.value.Append(dst, t.rows.Accs.Value(k))
	}
	return f.value.Append(dst, reflect.New(t.acc.value).Interface())
}

func (s *inheritedKey) addTo(w *savedWindow) {
	w.Fresh = s.Count
	w.OnTime = s.IsOnTime
	w.At = s.At
	w.Cells[0].Finished = s.isFinished
	w.Wake = s.due[backend.EventTime]
	w.WakeNow = s.due[backend.ProcessingTime]
	w.Held = min(s.due[backend.WatermarkHold], model.MaxTimestamp)
}

// inheritedKeyOf is the inverse of addTo. A key that was saved under another trigger is due at once.
func inheritedKeyOf(w *savedWindow) inheritedKey {
	s := inheritedKey{Pending: tables.Pending{Count: w.Fresh, At: never, IsOnTime: w.OnTime}, due: backend.DueTimes{w.Wake, w.WakeNow, never}}
	s.isFinished = len(w.Cells) > 0 && w.Cells[0].Finished
	if w.Fresh > 0 {
		s.At = w.At
	}
	if w.Held < model.MaxTimestamp {
		s.due[backend.WatermarkHold] = w.Held
	}
	if w.Trigger != tableTrigger {
		s.due[backend.EventTime] = model.MinTimestamp
		s.due[backend.ProcessingTime] = model.MinTimestamp
	}
	return s
}

func (f *tableCodec) Decode(src []byte, _ backend.Values, k backend.Entry) ([]byte, error) {
	return f.decode(src, k, accumulatorWithHeaderDecoders{f.value.Decode, decodeSavedWindow}, f.decodePane)
}

func (f *tableCodec) From(history []*schema.Schema, u *schema.Upgrade) (backend.Decoder, error) {
	r, decodePane, err := f.decodersFrom(history, u)
	if err != nil {
		return nil, err
	}
	return func(src []byte, _ backend.Values, k backend.Entry) ([]byte, error) {
		return f.decode(src, k, r, decodePane)
	}, nil
}

var errNotATable = errors.New("the key was saved in other windows than the global one; restore the earlier windows, or rename the transform to drop its state")

func (f *tableCodec) decode(src []byte, k backend.Entry, r accumulatorWithHeaderDecoders, decodePane paneDecoder) ([]byte, error) {
	count, size := binary.Uvarint(src)
	switch {
	case size <= 0:
		return src, errors.New("missing window count")
	case count != 1:
		return src, errNotATable
	}
	return f.decodeWindow(src[size:], k, r, decodePane, f.t.rows.Accs.Value(k))
}

// decodeWindow replaces the state of a key. It decodes the accumulator into *acc.
func (f *tableCodec) decodeWindow(src []byte, k backend.Entry, r accumulatorWithHeaderDecoders, decodePane paneDecoder, acc any) (_ []byte, err error) {
	t := f.t
	w := f.window
	defer w.releaseBuffers()
	src, err = r.headerDecoder(src, w)
	switch {
	case err != nil:
		return src, err
	case w.Window != model.GlobalWindow || len(w.Parts) > 0:
		return src, errNotATable
	}

	state := tables.KeyState{Values: w.Net, PaneCount: w.Panes, NonEarlyPanes: w.Settled, IsClosed: w.Closed, Emitted: f.emitted[:0]}
	for _, p := range w.Said {
		contents, err := decodePane(p.What)
		if err != nil {
			return src, err
		}
		state.Emitted = append(state.Emitted, tables.Pane{Meta: p.Meta, Contents: contents})
	}
	t.rows.Restore(k, state)
	t.setInherited(k, inheritedKeyOf(w))

	if !w.Live {
		t.rows.Accs.Start(k)
		return src, nil
	}
	return r.value(src, acc)
}

// BoundsOf implements [keywindows.ChunkedStateOwner].
func (f *tableCodec) BoundsOf(backend.Entry) model.Window { return model.GlobalWindow }

// AppendCollectionChunk implements [keywindows.ChunkedStateOwner].
func (f *tableCodec) AppendCollectionChunk(dst []byte, n backend.Entry, c int, p *binding.ChunkRequest) ([]byte, error) {
	f.t.rows.Compact(keyOfWindow(n))
	return f.appendListChunk(dst, f.t.rows.Accs.Value(keyOfWindow(n)), c, p)
}

// ClearCollection implements [keywindows.ChunkedStateOwner].
func (f *tableCodec) ClearCollection(n backend.Entry, c int) {
	accumulatorValueList(f.t.rows.Accs.Value(keyOfWindow(n)), c).SetZero()
}

// JournalDecoderFor implements [backend.JournalCodec].
func (f *tableCodec) JournalDecoderFor(history []*schema.Schema) (backend.JournalDecoder, error) {
	r, decodePane, err := f.journalDecoders(history)
	if err != nil {
		return nil, err
	}
	decodeChunk := listChunkDecoder(f.t.accs, r.value)
	d := keywindows.WindowDecoder{
		DecodeChunk:       func(src []byte, n backend.Entry, c int) ([]byte, error) { return decodeChunk(src, keyOfWindow(n), c) },
		CollectionMapping: sameCollections(f.CollectionsPerWindow),
	}
	return func(k backend.Entry) backend.JournalChunkReader {
		return &tableJournalReader{JournalReader: f.NewReader(d, k), codec: f, decoders: r, decodePane: decodePane}
	}, nil
}

// A tableJournalReader applies the journal of a key to its only window, which never moves.
type tableJournalReader struct {
	*keywindows.JournalReader
	codec      *tableCodec
	decoders   accumulatorWithHeaderDecoders
	decodePane paneDecoder
}

// Read implements [backend.JournalChunkReader].
func (j *tableJournalReader) Read(src []byte) (err error) {
	for len(src) > 0 && err == nil {
		switch record := src[0]; record {
		case keywindows.RecordRemoved: // the next record has the window again
			r := fields.Reader{Src: src[1:]}
			r.ReadWindow()
			j.forgetLists()
			src, err = r.Rest(), r.Err
		case keywindows.RecordInlineWindow, keywindows.RecordChunkedWindow:
			src, err = j.readWindow(src[1:], record)
		case keywindows.RecordClear, keywindows.RecordChunk:
			src, err = j.ReadCollectionRecord(src[1:], record)
		default:
			err = fmt.Errorf("journal record type %d: %w", record, errNotATable)
		}
	}
	return err
}

func (j *tableJournalReader) forgetLists() {
	j.ForgetWindow(windowOfKey(j.KeyEntry))
	j.codec.t.rows.Accs.New(j.KeyEntry)
}

func (j *tableJournalReader) readWindow(src []byte, record byte) ([]byte, error) {
	t := j.codec.t
	n := windowOfKey(j.KeyEntry)
	if record == keywindows.RecordInlineWindow || !j.IsChunked(n) {
		j.forgetLists()
	}

	// The header of a chunked window has empty lists, which must not replace the earlier chunks.
	acc := t.rows.Accs.Value(j.KeyEntry)
	if record == keywindows.RecordChunkedWindow {
		acc = reflect.New(t.acc.value).Interface()
	}
	rest, err := j.codec.decodeWindow(src, j.KeyEntry, j.decoders, j.decodePane, acc)
	j.CountWindow(n, record, 1+len(src)-len(rest))
	return rest, err
}
