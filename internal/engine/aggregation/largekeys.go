package aggregation

import (
	"reflect"

	"github.com/millrace/millrace/internal/engine/internal/keywindows"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/internal/state/schema"
	"github.com/millrace/millrace/model"
)

// This file lets keywindows.Journals checkpoint the state of an aggregation's keys incrementally. The values of a
// GroupByKey are saved as one collection, and so are the values of each side of a CoGroup. A collection is saved in
// chunks, each encoded as an accumulator with a subset of the values. The accumulators of other aggregations are saved
// whole, in the window header.
//
// Collections are accessed by reflection, once per chunk, to avoid instantiating generic code for each aggregation.

func accumulatorValueListCount(acc *aggregator) int {
	switch {
	case !acc.retainsAllValues:
		return 0
	case acc.value.Kind() == reflect.Struct:
		return acc.value.NumField()
	}
	return 1
}

// accumulatorValueList returns the c'th list of values in *acc. A GroupByKey has one list, and a CoGroup one per side.
func accumulatorValueList(acc any, c int) reflect.Value {
	v := reflect.ValueOf(acc).Elem()
	if v.Kind() == reflect.Struct {
		return v.Field(c)
	}
	return v
}

// trackPaneInJournal updates change tracking when window o emits a pane. The window's change logs stay valid only for a
// GroupByKey that retains its values after a pane. They are reset for a CoGroup, because its function receives the
// values as slices and may sort them.
func (g *triggerOp) trackPaneInJournal(o *openWindow) {
	if g.lifetime.Panes != model.Accumulating && g.lifetime.Panes != model.Retracting || g.acc.value.Kind() == reflect.Struct {
		clear(g.windows.Journals.ChangeLogs(o.acc))
	}
}

// trackElementInJournal updates change tracking before an element is added to or retracted from window n of key k. The
// window's change logs are reset for a retraction. They are also reset if a retraction could split the merged window,
// because a split rebuilds its values.
func (g *triggerOp) trackElementInJournal(k, n backend.Entry, retraction bool) {
	if g.windows.Journals.MarkWindowModified(k, n); retraction || g.windows.preMergeAccs != nil {
		clear(g.windows.Journals.ChangeLogs(n))
	}
}

// chunkedAccumulators saves an aggregation's lists of values in chunks. It implements [keywindows.ChunkedStateOwner].
type chunkedAccumulators struct {
	*triggerOp
	codec triggerOpCodec
}

func (g *chunkedAccumulators) AppendOpenWindow(dst []byte, n backend.Entry, columns bool) ([]byte, error) {
	if columns {
		return g.codec.AppendOpenWindow(dst, n, g.accs.Value(n))
	}
	return g.codec.AppendOpenWindow(dst, n, reflect.New(g.acc.value).Interface())
}

func (g *chunkedAccumulators) AppendCollectionChunk(dst []byte, n backend.Entry, c int, p *binding.ChunkRequest) ([]byte, error) {
	g.compactValues(g.windows.At(n))
	return g.codec.appendListChunk(dst, g.accs.Value(n), c, p)
}

// appendListChunk appends the requested part of the c'th list of *acc, as an accumulator with only those values.
func (f accumulatorWithHeaderCodec) appendListChunk(dst []byte, acc any, c int, p *binding.ChunkRequest) ([]byte, error) {
	values := accumulatorValueList(acc, c)
	if p.ReportSizeIfRequested(values.Len(), int64(values.Len())) {
		return dst, nil
	}
	from, to := p.NextIndexRange(values.Len())
	chunk := reflect.New(reflect.TypeOf(acc).Elem()).Interface()
	accumulatorValueList(chunk, c).Set(values.Slice(from, to))
	p.Count = to - from
	return f.value.Append(dst, chunk)
}

func (g *chunkedAccumulators) MoveCollections(to, from backend.Entry) {
	reflect.ValueOf(g.accs.Value(to)).Elem().Set(reflect.ValueOf(g.accs.Value(from)).Elem())
}

func (g *chunkedAccumulators) ClearCollection(n backend.Entry, c int) {
	accumulatorValueList(g.accs.Value(n), c).SetZero()
}

func (g *chunkedAccumulators) DiscardWindow(n backend.Entry) { g.releaseWindow(g.windows.At(n)) }

// JournalDecoderFor implements [backend.JournalCodec]. It returns the decoder for journals saved with the schema history[0].
func (f triggerOpCodec) JournalDecoderFor(history []*schema.Schema) (backend.JournalDecoder, error) {
	r, decodePane, err := f.journalDecoders(history)
	if err != nil {
		return nil, err
	}
	d := keywindows.WindowDecoder{
		DecodeWindow:      func(src []byte) (backend.Entry, []byte, error) { return f.decodeWindow(src, r, decodePane) },
		DecodeChunk:       listChunkDecoder(f.g.accs, r.value),
		CollectionMapping: sameCollections(f.CollectionsPerWindow),
	}
	return f.Decoder(d), nil
}

// listChunkDecoder returns the function that appends a chunk of values to the lists of accumulator n.
func listChunkDecoder(accs backend.AccumulatorSlab, decode backend.ValueDecoder) func(src []byte, n backend.Entry, _ int) ([]byte, error) {
	chunk := accs.Like()
	return func(src []byte, n backend.Entry, _ int) ([]byte, error) {
		chunk.New(0)
		defer chunk.Free(0)
		rest, err := decode(src, chunk.Value(0))
		if err == nil {
			accs.Merge(n, chunk, 0)
		}
		return rest, err
	}
}

// sameCollections is the CollectionMapping of an operator whose collections no upgrade changes.
func sameCollections(count int) (mapping []int) {
	for c := range count {
		mapping = append(mapping, c)
	}
	return mapping
}
