package sqlio

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/io/internal/commitbuffer"
	"github.com/millrace/millrace/transforms"
)

// This file reduces the changes of [Target.MirrorSink] to one for each key. Rows that exist only between two checkpoints
// then never reach the database, whose constraints and triggers would see them.

// A folder returns the net changes of encoded changes, and for each the index of the last change that it includes.
// It returns errTooManyKeys instead of more than maxRows changes.
type folder func(encoded [][]byte, order foldOrder, maxRows int) (net [][]byte, lastIndexes []int, err error)

var errTooManyKeys = errors.New("too many net changes")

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
	return func(encoded [][]byte, order foldOrder, maxRows int) ([][]byte, []int, error) {
		return foldChanges(codec, encoded, order, maxRows)
	}
}

// A foldedChange is the net effect of the changes of one key. It has no decoded rows, which are many times larger.
type foldedChange struct {
	firstIndex, lastIndex int
	isNew, isDeleted      bool
	// isShared is set if several rows have had the key, so that the table may hold a row other than the first one's Old.
	isShared bool
}

// groupByKey returns the net effect for each key, in the order of their last changes.
func groupByKey[T any](codec commitbuffer.Codec[transforms.Change[T]], encoded [][]byte, maxNewKeys int) ([]foldedChange, error) {
	var groups []foldedChange
	byKey := map[any]int{}
	newKeys := 0
	var c transforms.Change[T]
	for i, e := range encoded {
		c = transforms.Change[T]{}
		if err := codec.Decode(e, &c); err != nil {
			return nil, err
		}
		isInsertion, isDeletion := c.Kind == transforms.Insert, c.Kind == transforms.Delete
		row := &c.New
		if isDeletion {
			row = &c.Old
		}

		key := any(row).(keyed).AnyKey()
		if at, isKnown := byKey[key]; isKnown {
			f := &groups[at]
			f.isShared = f.isShared || isInsertion != f.isDeleted
			f.isDeleted = isDeletion
			f.lastIndex = i
			continue
		}
		byKey[key] = len(groups)
		groups = append(groups, foldedChange{firstIndex: i, lastIndex: i, isNew: isInsertion, isDeleted: isDeletion})
		if isInsertion {
			newKeys++
		}
		if newKeys > maxNewKeys {
			return nil, errTooManyKeys
		}
	}
	slices.SortFunc(groups, func(a, b foldedChange) int { return a.lastIndex - b.lastIndex })
	return groups, nil
}

// foldChanges puts the net change of each key in the place of that key's last change, unless it is a deletion.
func foldChanges[T any](codec commitbuffer.Codec[transforms.Change[T]], encoded [][]byte, order foldOrder, maxRows int) (net [][]byte, lastIndexes []int, err error) {
	// Each new key has a net change, so a large snapshot is refused before it is decoded.
	groups, err := groupByKey(codec, encoded, maxRows)
	if err != nil {
		return nil, nil, err
	}

	var early, late []foldedChange
	for _, f := range groups {
		if order == deletionsFirst && !f.isDeleted || order == deletionsLast && f.isDeleted {
			late = append(late, f)
		} else {
			early = append(early, f)
		}
	}

	for _, f := range append(early, late...) {
		e, err := encodeFolded(codec, f, encoded)
		if err != nil {
			return nil, nil, err
		}
		if e != nil {
			net = append(net, e)
			lastIndexes = append(lastIndexes, f.lastIndex)
		}
	}
	if len(net) > maxRows {
		return nil, nil, errTooManyKeys
	}
	return net, lastIndexes, nil
}

// encodeFolded returns the net change, or nil if there is none.
func encodeFolded[T any](codec commitbuffer.Codec[transforms.Change[T]], f foldedChange, encoded [][]byte) ([]byte, error) {
	// A deletion remains also after an insertion, because the table may have had the key before the job.
	if f.firstIndex == f.lastIndex || f.isDeleted {
		return encoded[f.lastIndex], nil
	}

	var first, last transforms.Change[T]
	if err := codec.Decode(encoded[f.lastIndex], &last); err != nil {
		return nil, err
	}
	if f.isNew {
		return codec.Encode(&transforms.Change[T]{Kind: transforms.Insert, New: last.New})
	}
	if err := codec.Decode(encoded[f.firstIndex], &first); err != nil {
		return nil, err
	}
	update, err := codec.Encode(&transforms.Change[T]{Kind: transforms.Update, Old: first.Old, New: last.New})
	if err != nil || f.isShared {
		return update, err
	}

	// A single update with equal rows is meant to write its row again.
	unchanged, err := codec.Encode(&transforms.Change[T]{Kind: transforms.Update, Old: first.Old, New: first.Old})
	if bytes.Equal(update, unchanged) && !bytes.Equal(update, encoded[f.lastIndex]) {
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
	net, _, err := w.sink.fold(w.Elements(), deletionsInPlace, len(w.Elements())/minFoldingFactor)
	if err == nil {
		w.Replace(net)
	} else if !errors.Is(err, errTooManyKeys) {
		return err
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
	rows, lastIndexes, err := d.fold(all, order, maxRows)
	switch {
	case errors.Is(err, errTooManyKeys):
		return d.foldEachChunk(parts, order)
	case err != nil, len(rows) == len(all) && slices.IsSorted(lastIndexes):
		return nil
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
	for i, p := range parts {
		rows, lastIndexes, err := d.fold(p.rows, order, len(p.rows))
		if err != nil {
			return nil
		}
		if len(rows) == len(p.rows) && slices.IsSorted(lastIndexes) {
			continue
		}
		if net == nil {
			net = slices.Clone(parts)
		}
		net[i].ids = idsAt([]batchChunk{p}, lastIndexes)
		net[i].rows = rows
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
