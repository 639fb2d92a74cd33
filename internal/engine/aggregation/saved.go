package aggregation

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"reflect"

	"github.com/millrace/millrace/internal/engine/internal/keywindows"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/schema"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/triggers"
)

// This file encodes the state of aggregations. The engine's own data is encoded as plain structs, and each
// accumulator follows it, encoded by its own coder.

// accumulatorWithHeaderCodec is the shared part of the codecs that encode each accumulator together with a header. The
// header is a struct of engine metadata, and is described by the Frame field of the schema.
type accumulatorWithHeaderCodec struct{ value, headerCodec backend.Value }

func newAccumulatorWithHeaderCodec(acc, frame reflect.Type) (accumulatorWithHeaderCodec, error) {
	value, err := backend.ValueOf(acc)
	f, ferr := backend.ValueOf(frame)
	return accumulatorWithHeaderCodec{value, f}, errors.Join(err, ferr)
}

// Describe implements [backend.ValueCodec].
func (f accumulatorWithHeaderCodec) Describe(s *schema.Schema) {
	s.Value, s.Frame = f.value.Schema(), f.headerCodec.Schema()
}

// accumulatorWithHeaderDecoders decodes a window header and its accumulator.
type accumulatorWithHeaderDecoders struct{ value, headerDecoder backend.ValueDecoder }

func (f accumulatorWithHeaderCodec) currentDecoders() accumulatorWithHeaderDecoders {
	return accumulatorWithHeaderDecoders{f.value.Decode, f.headerCodec.Decode}
}

func (f accumulatorWithHeaderCodec) decodersForHistory(history []*schema.Schema, u *schema.Upgrade) (r accumulatorWithHeaderDecoders, err error) {
	if r.value, err = f.value.From(history, backend.ValueSchemaOf, u, ""); err == nil {
		r.headerDecoder, err = f.headerCodec.From(history, backend.FrameSchemaOf, u, "")
	}
	return r, err
}

// firedWindowCodecOf returns the constructor of the codec for firedWindowValues.
func firedWindowCodecOf(acc reflect.Type) func() (backend.ValueCodec, error) {
	return func() (backend.ValueCodec, error) {
		f, err := newAccumulatorWithHeaderCodec(acc, reflect.TypeFor[closedPanes]())
		if err != nil {
			return nil, err
		}
		return firedWindowCodec{f}, nil
	}
}

type firedWindowCodec struct{ accumulatorWithHeaderCodec }

func (f firedWindowCodec) Append(dst []byte, values backend.Values, i backend.Entry) ([]byte, error) {
	c := values.(*firedWindowValues)
	dst, err := f.headerCodec.Append(dst, &c.panes[i])
	if err != nil || !c.panes[i].Live {
		return dst, err
	}
	return f.value.Append(dst, c.accs.Value(i))
}

func (f firedWindowCodec) Decode(src []byte, values backend.Values, i backend.Entry) ([]byte, error) {
	return f.currentDecoders().decodeFiredWindow(src, values, i)
}

func (f firedWindowCodec) From(history []*schema.Schema, u *schema.Upgrade) (backend.Decoder, error) {
	r, err := f.decodersForHistory(history, u)
	return r.decodeFiredWindow, err
}

func (r accumulatorWithHeaderDecoders) decodeFiredWindow(src []byte, values backend.Values, i backend.Entry) ([]byte, error) {
	c := values.(*firedWindowValues)
	src, err := r.headerDecoder(src, &c.panes[i])
	if err != nil || !c.panes[i].Live {
		return src, err
	}
	return r.value(src, c.accs.Value(i))
}

// rebuildAfterRestore rebuilds the queues from the loaded state, given the checkpoint's watermark.
func (g *alignedWindowOp) rebuildAfterRestore(watermark, _ model.Timestamp) {
	g.watermark = watermark
	g.unfiredSlices.EachCheckpointed(g.scheduleWindowsOf)
	g.firedWindows.EachCheckpointed(func(w model.Window) { g.expiryQueue.Add(g.lifetime.Expiry(w), w) })
}

// savedWindow is the stored form of an openWindow, excluding its accumulator. Its fields are encoded and decoded by
// hand, so appendWindowHeader and the matching decoder must be kept in sync with this struct.
type savedWindow struct {
	Window              model.Window
	Live                bool
	Net, Fresh          int64
	OnTime              bool
	Panes, Settled      int64
	Closed              bool
	Cells               []model.TriggerCell
	Trigger             uint32 // ID of the trigger that wrote Cells
	Said                []savedPane
	At                  model.Timestamp
	Wake, WakeNow, Held model.Timestamp
	Next                model.Timestamp
	Parts               []savedPart
}

// savedPart is the stored form of a pre-merge window, excluding its accumulator.
type savedPart struct {
	Window model.Window
	Net    int64
	At     model.Timestamp
}

// savedPane is the stored form of a [tables.Pane].
type savedPane struct {
	Meta model.Meta
	What []byte
}

// savedWindowCodec has the codecs of the parts of a window. Tables are stored as windows too, so that an upgrade can change
// the trigger of a global window in both directions.
type savedWindowCodec struct {
	accumulatorWithHeaderCodec
	panes          paneCodec
	paneValueCodec backend.Value // codec for panes retained for retraction
	decodePane     paneDecoder   // nil unless panes are retracting
	window         *savedWindow  // scratch
}

func newSavedWindowCodec(acc *aggregator, isRetracting bool) (f savedWindowCodec, err error) {
	f = savedWindowCodec{panes: acc.paneCodec, window: new(savedWindow)}
	f.accumulatorWithHeaderCodec, err = newAccumulatorWithHeaderCodec(acc.value, reflect.TypeFor[savedWindow]())
	if err != nil || !isRetracting { // in other modes, pane elements need no coder
		return f, err
	}
	f.paneValueCodec, err = backend.ValueOf(acc.paneCodec.typ)
	f.decodePane = acc.paneCodec.newDecoder(f.paneValueCodec.Decode)
	return f, err
}

func (f savedWindowCodec) Describe(s *schema.Schema) {
	f.accumulatorWithHeaderCodec.Describe(s)
	if f.decodePane != nil {
		s.EmittedPanes = f.paneValueCodec.Schema()
	}
}

// journalDecoders is like decodersFrom. A nil history selects the current schema.
func (f savedWindowCodec) journalDecoders(history []*schema.Schema) (accumulatorWithHeaderDecoders, paneDecoder, error) {
	if history == nil {
		return accumulatorWithHeaderDecoders{f.value.Decode, decodeSavedWindow}, f.decodePane, nil
	}
	return f.decodersFrom(history, new(schema.Upgrade)) // discard the schema differences, which the From method has already recorded
}

// triggerOpCodec encodes a key's windows: their count, then for each window its header, its accumulator if not empty,
// and the accumulators of its pre-merge windows.
type triggerOpCodec struct {
	savedWindowCodec
	*keywindows.Journals
	g *triggerOp
}

// newCodec returns the codec for a key's windows.
func (g *triggerOp) newCodec() (backend.ValueCodec, error) {
	parts, err := newSavedWindowCodec(&g.acc, g.lifetime.Panes == model.Retracting)
	if err != nil {
		return nil, err
	}
	f := triggerOpCodec{savedWindowCodec: parts, Journals: &g.windows.Journals, g: g}
	g.windows.Journals = keywindows.NewListJournals(&chunkedAccumulators{g, f}, &g.windows.Lists, accumulatorValueListCount(&g.acc))
	return f, nil
}

func (f triggerOpCodec) Append(dst []byte, _ backend.Values, k backend.Entry) (_ []byte, err error) {
	open := f.g.windows.OpenWindows(k)
	dst = binary.AppendUvarint(dst, uint64(len(open)))
	for i := 0; i < len(open) && err == nil; i++ {
		dst, err = f.AppendOpenWindow(dst, open[i], f.g.accs.Value(open[i]))
	}
	return dst, err
}

// AppendOpenWindow appends the encoding of window n. The acc argument points to the window's accumulator.
func (f *triggerOpCodec) AppendOpenWindow(dst []byte, n backend.Entry, acc any) (_ []byte, err error) {
	o := f.g.windows.At(n)
	f.g.compactValues(o)
	var parts []preMergeWindow
	if o.preMerge != nil {
		parts = o.preMerge.list
	}
	if dst, err = f.appendWindowHeader(dst, o, parts); err == nil && o.hasAccumulator {
		dst, err = f.value.Append(dst, acc)
	}
	for i := 0; i < len(parts) && err == nil; i++ {
		dst, err = f.value.Append(dst, f.g.windows.preMergeAccs.Value(parts[i].acc))
	}
	return dst, err
}

func (f triggerOpCodec) Decode(src []byte, _ backend.Values, k backend.Entry) ([]byte, error) {
	return f.decode(src, k, accumulatorWithHeaderDecoders{f.value.Decode, decodeSavedWindow}, f.decodePane)
}

func (f triggerOpCodec) From(history []*schema.Schema, u *schema.Upgrade) (backend.Decoder, error) {
	r, decodePane, err := f.decodersFrom(history, u)
	if err != nil {
		return nil, err
	}
	return func(src []byte, _ backend.Values, k backend.Entry) ([]byte, error) {
		return f.decode(src, k, r, decodePane)
	}, nil
}

// decodersFrom returns the decoders for windows saved with the schema history[0].
func (f savedWindowCodec) decodersFrom(history []*schema.Schema, u *schema.Upgrade) (accumulatorWithHeaderDecoders, paneDecoder, error) {
	r, err := f.decodersForHistory(history, u)
	if err != nil || f.decodePane == nil {
		return r, nil, err
	}
	read, err := f.paneValueCodec.From(history, func(s *schema.Schema) *coder.Schema { return s.EmittedPanes }, u, "the values emitted last: ")
	if err != nil {
		return r, nil, fmt.Errorf("decoding the last emitted values: %w", err)
	}
	return r, f.panes.newDecoder(read), nil
}

func (f triggerOpCodec) decode(src []byte, k backend.Entry, r accumulatorWithHeaderDecoders, decodePane paneDecoder) (_ []byte, err error) {
	count, size := binary.Uvarint(src)
	if size <= 0 {
		return src, errors.New("missing window count")
	}
	src = src[size:]
	for i := uint64(0); i < count && err == nil; i++ {
		var n backend.Entry
		if n, src, err = f.decodeWindow(src, r, decodePane); n != 0 {
			f.g.windows.Insert(k, int(i), n, f.g.BoundsOf(n))
		}
	}
	return src, err
}

// decodeWindow decodes a window without adding it to a key. It returns the window's number, or 0 if its header cannot
// be decoded.
func (f *triggerOpCodec) decodeWindow(src []byte, r accumulatorWithHeaderDecoders, decodePane paneDecoder) (n backend.Entry, rest []byte, err error) {
	w := f.window
	if src, err = r.headerDecoder(src, w); err != nil {
		return 0, src, err
	}
	o := f.g.windows.newWindow(w.Window, f.g.accs)
	if w.Live {
		src, err = r.value(src, f.g.accs.Value(o.acc))
	}
	if err == nil {
		src, err = f.g.restorePreMergeWindows(src, w, o, r.value)
	}
	if err == nil {
		err = f.restoreWindow(w, o, decodePane)
	}
	w.releaseBuffers()
	return o.acc, src, err
}

// restoreWindow fills o from a saved window.
func (f triggerOpCodec) restoreWindow(w *savedWindow, o *openWindow, read paneDecoder) error {
	o.hasAccumulator, o.newElements, o.hasOnTimeElement = w.Live, w.Fresh, w.OnTime
	expiry := f.g.lifetime.Expiry(w.Window) // earlier than the saved wakeup if the allowed lateness was reduced
	o.eventWakeup = w.Wake
	if !f.g.isTableRow(o) {
		o.eventWakeup = min(w.Wake, expiry)
	}
	f.g.setNextEvaluationTime(o, min(w.Next, expiry))
	if w.Panes > 0 {
		f.g.windows.ensureMutableFiringState(o)
		o.finalPaneEmitted = w.Closed
		o.paneCount, o.nonEarlyPanes = w.Panes, w.Settled
	}
	if f.g.windows.needsFiringState {
		o.netCount, o.processingWakeup, o.watermarkHold = w.Net, w.WakeNow, w.Held
		if w.Fresh > 0 {
			o.paneTime = w.At
		}
	}
	f.g.restoreTriggerState(w, o)
	for _, p := range w.Said {
		paneValue, err := read(p.What)
		if err != nil {
			return err
		}
		o.panesToRetract = append(o.panesToRetract, tables.Pane{Meta: p.Meta, Contents: paneValue})
	}
	return nil
}

// triggerID identifies a trigger in saved windows. It is 0 for the default trigger, which is stateless.
func triggerID(t model.Trigger) uint32 {
	if _, isDefault := t.(triggers.Default); isDefault {
		return 0
	}
	h := fnv.New32a()
	h.Write([]byte(t.String()))
	return max(h.Sum32(), 1)
}

// restoreTriggerState restores o's trigger state. If the trigger has changed since the checkpoint, it is reset and
// evaluated when the watermark or processing time next advances. A finished window stays finished.
func (g *triggerOp) restoreTriggerState(w *savedWindow, o *openWindow) {
	g.hasFinishedWindows = g.hasFinishedWindows || len(w.Cells) > 0 && w.Cells[0].Finished
	if w.Trigger == g.triggerHash {
		copy(g.windows.triggerState(o), w.Cells)
		return
	}
	if g.windows.CellsPerWindow > 0 && len(w.Cells) > 0 {
		g.windows.triggerState(o)[0].Finished = w.Cells[0].Finished
	}
	o.eventWakeup = model.MinTimestamp
	g.setNextEvaluationTime(o, model.MinTimestamp)
	if g.windows.needsFiringState {
		o.processingWakeup = model.MinTimestamp
	}
}

// rebuildAfterRestore rebuilds the queues from the loaded state, given the checkpoint's watermark and processing time.
func (g *triggerOp) rebuildAfterRestore(watermark, now model.Timestamp) {
	g.watermark, g.now, g.justRestored = watermark, now, true
	g.keys.Each(func(k backend.Entry) bool {
		g.PageIn(k)
		return true
	})
}

// A paneCodec describes how to save panes that are retained for retraction.
type paneCodec struct {
	// typ is the type in which a pane is checkpointed. Normally paneEmitter.buildPane returns a pointer to this type. If
	// it returns another type, the pack and unpack functions convert to and from typ.
	typ          reflect.Type
	pack, unpack func(any) any
}

func (f paneCodec) storedForm(contents any) any {
	if f.pack == nil {
		return contents
	}
	return f.pack(contents)
}

// equal reports whether the contents of two panes have the same encoding.
func (f paneCodec) equal(c *coder.Untyped, a, b any) bool {
	equal, _ := c.Equal(f.storedForm(a), f.storedForm(b))
	return equal
}

// A paneDecoder decodes a saved pane.
type paneDecoder func(src []byte) (said any, err error)

func (f paneCodec) newDecoder(decode backend.ValueDecoder) paneDecoder {
	return func(src []byte) (any, error) {
		saved := reflect.New(f.typ).Interface()
		rest, err := decode(src, saved)
		if err == nil && len(rest) > 0 {
			err = fmt.Errorf("%d unexpected trailing bytes", len(rest))
		}
		if err != nil || f.unpack == nil {
			return saved, err
		}
		return f.unpack(saved), nil
	}
}
