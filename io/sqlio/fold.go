package sqlio

import (
	"bytes"
	"context"
	"slices"

	"github.com/millrace/millrace/io/internal/commitbuffer"
	"github.com/millrace/millrace/transforms"
)

// This file reduces the changes of [Target.MirrorSink] to one for each key. Rows that exist only between two checkpoints
// then never reach the database, whose constraints and triggers would see them.

// A folder returns the net changes of encoded changes, and for each the index of the last change that it includes.
type folder func(encoded [][]byte, order foldOrder) (net [][]byte, lastIndexes []int, err error)

// A foldOrder places the deletions among the net changes. Together, they need few statements.
type foldOrder uint8

const (
	deletionsInPlace foldOrder = iota
	// deletionsFirst releases unique values before other rows take them.
	deletionsFirst
	deletionsLast
)

// newFolder returns the folder for the changelog of [model.KV] rows, or nil for other rows.
func newFolder[T any](codec commitbuffer.Codec[transforms.Change[T]]) folder {
	if _, isKV := any(new(T)).(keyed); !isKV {
		return nil
	}
	return func(encoded [][]byte, order foldOrder) ([][]byte, []int, error) {
		return foldChanges(codec, encoded, order)
	}
}

// A foldedChange is the net effect of the changes of one key.
type foldedChange[T any] struct {
	first, last transforms.Change[T]
	lastIndex   int
	// isShared is set if several rows have had the key, so that the table may hold a row other than the first one's Old.
	isShared bool
	// hasSeveral is set if first and last are different changes.
	hasSeveral bool
}

// foldChanges puts the net change of each key in the place of that key's last change, unless it is a deletion.
func foldChanges[T any](codec commitbuffer.Codec[transforms.Change[T]], encoded [][]byte, order foldOrder) (net [][]byte, lastIndexes []int, err error) {
	byKey := make(map[any]*foldedChange[T], len(encoded))
	byIndex := make([]*foldedChange[T], len(encoded))
	for i, e := range encoded {
		var c transforms.Change[T]
		if err := codec.Decode(e, &c); err != nil {
			return nil, nil, err
		}
		row := &c.New
		if c.Kind == transforms.Delete {
			row = &c.Old
		}
		key := any(row).(keyed).AnyKey()
		f := byKey[key]
		if f == nil {
			f = &foldedChange[T]{first: c}
			byKey[key] = f
		} else {
			f.hasSeveral = true
			f.isShared = f.isShared || (c.Kind == transforms.Insert) != (f.last.Kind == transforms.Delete)
		}
		f.last = c
		f.lastIndex = i
		byIndex[i] = f
	}

	var early, late []*foldedChange[T]
	for i, f := range byIndex {
		isDeletion := f.last.Kind == transforms.Delete
		switch {
		case f.lastIndex != i:
		case order == deletionsFirst && !isDeletion, order == deletionsLast && isDeletion:
			late = append(late, f)
		default:
			early = append(early, f)
		}
	}

	for _, f := range append(early, late...) {
		e, err := f.encode(codec, encoded[f.lastIndex])
		if err != nil {
			return nil, nil, err
		}
		if e != nil {
			net = append(net, e)
			lastIndexes = append(lastIndexes, f.lastIndex)
		}
	}
	return net, lastIndexes, nil
}

// encode returns the net change, or nil if there is none, given the encoding of the last change.
func (f *foldedChange[T]) encode(codec commitbuffer.Codec[transforms.Change[T]], last []byte) ([]byte, error) {
	switch {
	case !f.hasSeveral:
		return last, nil
	case f.last.Kind == transforms.Delete: // also after an insertion, because the table may have had the key before the job
		return last, nil
	case f.first.Kind == transforms.Insert:
		return codec.Encode(&transforms.Change[T]{Kind: transforms.Insert, New: f.last.New})
	}
	update, err := codec.Encode(&transforms.Change[T]{Kind: transforms.Update, Old: f.first.Old, New: f.last.New})
	if err != nil || f.isShared {
		return update, err
	}

	// A single update with equal rows is meant to write its row again.
	unchanged, err := codec.Encode(&transforms.Change[T]{Kind: transforms.Update, Old: f.first.Old, New: f.first.Old})
	if bytes.Equal(update, unchanged) && !bytes.Equal(update, last) {
		return nil, err
	}
	return update, err
}

// minFoldingFactor is how much smaller a writer's buffer must become to be folded. A result with few keys, such as a sum
// during a snapshot, is far above it. A copy of a table keeps the order of its changes, which a second unique index needs.
const minFoldingFactor = 4

// foldIfLarge folds the buffered changes once they no longer fit in one transaction.
func (w *writer[T]) foldIfLarge() error {
	if w.sink.fold == nil || len(w.Elements()) < max(w.nextFold, maxTransactionRows) {
		return nil
	}
	net, _, err := w.sink.fold(w.Elements(), deletionsInPlace)
	if err != nil {
		return err
	}
	if len(net)*minFoldingFactor <= len(w.Elements()) {
		w.Replace(net)
	}
	w.nextFold = 2 * len(w.Elements())
	return nil
}

// foldChunks returns the net changes of the chunks, or nil if there are no others. Writing the original chunks reports any
// error.
//
// A commit has several batches after postponed checkpoints, whose results the source never had. If the net changes of all
// chunks fit in one transaction, the last chunk therefore gets them all.
func (d *database[T]) foldChunks(ctx context.Context, parts []batchChunk, maxRows int, order foldOrder) []batchChunk {
	committed := d.countCommitted(ctx, parts[:len(parts)-1])
	net := slices.Clone(parts)
	var all [][]byte
	for i := committed; i < len(net); i++ {
		all = append(all, net[i].rows...)
		net[i].rows = nil
	}
	rows, lastIndexes, err := d.fold(all, order)
	switch {
	case err != nil, len(rows) == len(all) && slices.IsSorted(lastIndexes):
		return nil
	case len(rows) > maxRows:
		return d.foldEachChunk(parts, order)
	}
	for i := range committed {
		net[i].rows = nil
	}
	last := &net[len(net)-1]
	last.rows = rows
	last.ids = idsAt(parts[committed:], lastIndexes)
	last.includedChunks = len(net) - 1 - committed
	return net
}

// countCommitted returns how many of the first chunks are known to be committed.
func (d *database[T]) countCommitted(ctx context.Context, parts []batchChunk) int {
	if len(parts) == 0 {
		return 0
	}
	tx, end, err := d.traits.Load().beginTransaction(ctx, d.db)
	if err != nil {
		return 0
	}
	defer end()
	defer tx.Rollback()
	for i, p := range parts {
		if known, _ := isCommitted(ctx, tx, p.token); !known { // the transaction that writes the chunks checks again
			return i
		}
	}
	return len(parts)
}

func (d *database[T]) foldEachChunk(parts []batchChunk, order foldOrder) (net []batchChunk) {
	for _, p := range parts {
		rows, lastIndexes, err := d.fold(p.rows, order)
		if err != nil {
			return nil
		}
		p.ids = idsAt([]batchChunk{p}, lastIndexes)
		p.rows = rows
		net = append(net, p)
	}
	return net
}

// idsAt returns the IDs of the rows at the given indexes in the concatenation of the chunks.
func idsAt(parts []batchChunk, indexes []int) []rowID {
	ids := make([]rowID, len(indexes))
	for i, index := range indexes {
		part := 0
		for index >= len(parts[part].rows) {
			index -= len(parts[part].rows)
			part++
		}
		ids[i] = parts[part].idOf(index)
	}
	return ids
}
