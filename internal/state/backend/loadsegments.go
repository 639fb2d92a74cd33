package backend

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
)

// A segmentLoader loads segments (sorted batches of evicted entries; see segments.go) into windows that cannot spill.
// It wraps an iterator, consumes the segments itself, and returns only the regular entries. A window's segments sort
// after its regular entries but hold older values.
type segmentLoader struct {
	Entries
	ws  *Windows
	err error

	table          *Table // window whose segments are being read, or nil
	mergeTarget    *Table // in-memory table that receives the values read from the segments
	merger         valueMerger
	blocksExpected uint64 // number of blocks still expected
}

// Next implements [Entries].
func (l *segmentLoader) Next() bool { return l.consumeSegments(l.Entries.Next()) }

// Seek implements [Entries]. It never skips segments.
func (l *segmentLoader) Seek(key []byte) bool {
	if at := l.ws.state.windowPrefixLen(); keyGroupAt(key, at) > segmentKeyFlag {
		key = binary.BigEndian.AppendUint16(key[:at:at], segmentKeyFlag)
	}
	return l.consumeSegments(l.Entries.Seek(key))
}

// Close returns the error that ended the reading.
func (l *segmentLoader) Close() error { return errors.Join(l.err, l.Entries.Close()) }

// consumeSegments loads and moves past any segment data at the iterator's position. The argument reports whether the
// iterator is at an entry before the call, and the result whether it is at one afterwards.
func (l *segmentLoader) consumeSegments(positioned bool) bool {
	for ; positioned && l.err == nil; positioned = l.Entries.Next() {
		key := l.Key()
		group := keyGroupAt(key, l.ws.state.windowPrefixLen())
		if group < segmentKeyFlag || group == 1<<16-1 {
			break
		}
		l.consumeEntry(group-segmentKeyFlag, key, l.Value())
	}
	l.mergeLoadedSegments()
	return positioned && l.err == nil
}

// consumeEntry loads one stored entry that holds either a key group's list of segments or one block of a segment.
func (l *segmentLoader) consumeEntry(group int, key, value []byte) {
	c := l.ws.state
	if group = group * c.keyGroupCount / cmp.Or(c.sourceKeyGroups, c.keyGroupCount); group < c.lo || group >= c.hi {
		return
	}
	if w := decodeWindowPrefix(key[stateIDBytes:]); l.table == nil || l.table.window != w {
		l.mergeLoadedSegments()
		l.table, _ = l.ws.Window(w)
		keys, values := l.ws.newTable()
		l.mergeTarget, l.merger.state = OpenTable(nil, Declaration{}, keys, values), c
		if c.sourceKeyGroups == 0 { // a key group conversion writes to a new store, so there is nothing to delete
			c.dropSegments(&c.pendingChanges, w)
		}
	}
	var err error
	if len(key) == c.windowPrefixLen()+keyGroupBytes {
		var list []segment
		list, err = parseSegments(nil, value)
		for _, s := range list {
			l.blocksExpected += s.blocks
		}
	} else {
		l.blocksExpected--
		err = l.loadBlock(value)
	}
	if err != nil {
		l.err = c.segmentReadError(l.table, err)
	}
}

func (l *segmentLoader) loadBlock(rest []byte) (err error) {
	if _, merges := l.mergeTarget.Values.(AccumulatorSlab); !merges {
		return fmt.Errorf("the stored state contains a segment of partial accumulators, but this state's values cannot be merged")
	}
	for len(rest) > 0 {
		var key, value []byte
		if key, value, rest, err = cutEntry(rest); err != nil {
			return err
		}
		hash, err := l.ws.state.decodeKey(key, l.mergeTarget.Keys)
		if err != nil {
			return err
		}
		i, isNew := l.mergeTarget.Keys.findOrInsertScratch(hash)
		if l.merger.targetEntry, l.merger.started = i, true; isNew {
			l.merger.begin(l.mergeTarget, i)
		}
		if err := l.merger.mergeStoredValue(value); err != nil {
			return err
		}
	}
	return nil
}

// mergeLoadedSegments merges the values from a window's segments with the window's newer in-memory values. The next checkpoint saves
// the results as regular entries.
func (l *segmentLoader) mergeLoadedSegments() {
	t := l.table
	if l.table = nil; t == nil || l.err != nil {
		return
	}
	if l.blocksExpected != 0 {
		l.err = t.state.segmentReadError(t, errCorruptSegment)
		return
	}
	own, older := t.Values.(AccumulatorSlab), l.mergeTarget.Values.(AccumulatorSlab)
	l.mergeTarget.Each(func(j Entry) bool {
		setScratch(t.Keys, l.mergeTarget.Keys.Key(j))
		i, isNew := t.Keys.findOrInsertScratch(l.mergeTarget.hash(j))
		if t.PrepareForUpdate(i, isNew) {
			older.Merge(j, own, i)
		}
		own.Start(i)
		own.Merge(i, older, j)
		older.Free(j)
		return true
	})
}
