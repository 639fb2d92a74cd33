package backend

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/model"
)

// This file rebuilds the dueTimeIndex for state saved by another version of the pipeline or of this module.

const (
	indexSchema = `{"index":"when keys are due","version":1}`
	// emptyIndexSchema is that of a table that sweeps. A later version that needs the index therefore rebuilds it.
	emptyIndexSchema = `{"index":"none","version":1}`
)

const indexSuffix = " by time"

// indexStateName returns the name of a state's index.
func indexStateName(cell string) string { return cell + indexSuffix }

// IndexedStateName reports whether the state with the given name and schemas is an index, and returns the name of the state
// that it indexes.
func IndexedStateName(name string, schemas []string) (cell string, ok bool) {
	cell, ok = strings.CutSuffix(name, indexSuffix)
	return cell, ok && len(schemas) == 1 && (schemas[0] == indexSchema || schemas[0] == emptyIndexSchema)
}

// isDueTimeIndexOutdated reports whether the time index ([DueTimes]) of the most recently opened state must be rebuilt.
// That is the case if the index is missing, if it lists timers that the pipeline no longer declares, or if the indexed
// times have changed.
func (d *Store) isDueTimeIndexOutdated(cell string) bool {
	last := len(d.upgrades) - 1
	u := d.upgrades[last]
	if d.storedSchemasOf == nil || u.Fresh || u.Incompatible != nil {
		return false
	}
	if d.dueTimesChanged != nil && d.dueTimesChanged(cell) || !slices.Equal(d.storedSchemasOf(indexStateName(cell)), []string{indexSchema}) {
		return true
	}
	upgraded := len(d.schemas[last]) > len(d.storedSchemasOf(cell)) // the schema has changed since the last checkpoint
	return upgraded && len(u.Dropped) > 0
}

// reindexBytes is the approximate write batch size when rebuilding an index.
const reindexBytes = 8 << 20

// UpdateAll calls change to modify every entry. It must be called right after Load, while no spillable entries are in
// memory, and it reads and rewrites the spilled entries one at a time.
func (t *Table) UpdateAll(change func(i Entry)) {
	p := t.spill
	if p == nil {
		t.Each(func(i Entry) bool {
			t.MarkDirty(i)
			change(i)
			return true
		})
		return
	}
	if err := p.rebuildIndex(change); err != nil {
		p.state.fail(err)
	}
	p.rewindIndex() // discard any read-ahead from the old index
}

// dropIndex removes the task's entries of one kind from the index.
func (p *spillableTable) dropIndex(c *Changes, kind int) {
	c.deleteKeyGroups(func(dst []byte, group int) []byte { return p.appendDueIndexPrefix(dst, kind, group) }, p.state.lo, p.state.hi)
}

// rebuildIndex rebuilds the due-time index of the task's key groups by reading all their entries. If change is not nil,
// it also modifies and rewrites each entry.
func (p *spillableTable) rebuildIndex(change func(i Entry)) error {
	d := p.state.Store
	c := &Changes{}
	for timeKind := range p.dueIndexes {
		p.dropIndex(c, timeKind)
	}
	seq, failed := d.spillConfig.Store.Scan(p.state.appendGroupPrefix(nil, model.Window{}, d.lo), p.state.appendGroupPrefix(nil, model.Window{}, d.hi))
	var err error
	for key, value := range seq {
		if err = p.indexStoredEntry(c, key, value, change); err != nil {
			break
		}
		if c.Size() >= reindexBytes {
			if err = d.spillConfig.Store.Write(c); err != nil {
				break
			}
			c.clear()
		}
	}
	if failure := failed(); err == nil {
		err = failure
	}
	if err == nil {
		err = d.spillConfig.Store.Write(c)
	}
	if err == nil {
		err = d.saveErr
	}
	if err != nil {
		return fmt.Errorf("rebuilding the timer index of %s: %w", p.state.name, err)
	}
	return nil
}

// indexStoredEntry adds a stored entry to the index.
func (p *spillableTable) indexStoredEntry(c *Changes, key, value []byte, change func(i Entry)) error {
	return p.visitStoredEntry(key, value, func(i Entry) {
		if change == nil {
			p.updateDueTimeIndex(i, c)
			return
		}
		change(i)
		p.invalidateJournal(i)
		p.write(i, c)
	})
}

// ScanStored visits the stored entries of the key groups in [first, end), until visit returns false. The table must be
// spillable and have no entries in memory. The visit function must not modify the entry, but may call
// [Table.ReadStored].
func (t *Table) ScanStored(first, end int, visit func(i Entry) bool) error {
	t.spill.mayHaveSpilled = true
	seq, failed := t.state.spillConfig.Store.Scan(t.state.appendGroupPrefix(nil, model.Window{}, first), t.state.appendGroupPrefix(nil, model.Window{}, end))
	more := true
	each := func(i Entry) { more = visit(i) }
	for key, value := range seq {
		if err := t.spill.visitStoredEntry(key, value, each); err != nil || !more {
			return err
		}
	}
	return failed()
}

// visitStoredEntry decodes a stored entry and passes it to visit. The entry is in the table only during the call.
func (p *spillableTable) visitStoredEntry(key, value []byte, visit func(i Entry)) error {
	if isJournalChunk(value) {
		return nil
	}
	hash, owned, err := p.state.decodeStoredKey(key[len(p.state.prefix):], p.Keys)
	if err != nil || !owned {
		return err
	}
	i := p.insertScratch(hash)
	if _, err = p.readEntry(i, value); err == nil {
		visit(i)
	}
	p.entryEpochs[i] = 0
	p.untrack(i)
	p.Values.Free(i)
	p.Keys.remove(i)
	return err
}
