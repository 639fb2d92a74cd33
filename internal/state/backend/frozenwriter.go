package backend

import "github.com/millrace/millrace/internal/state/bytetable"

// A frozenRecordWriter writes the compressed entries of the checkpoint in progress to the spill store, after the
// deletions made since the previous checkpoint. It writes small batches, because decompressing all entries at once
// could take several times the task's memory budget.
type frozenRecordWriter struct {
	changes     *Changes // nil if no entries remain to be saved
	writeFailed bool     // the spill store rejected a write
	// next and end delimit the records that remain. All older ones have been saved.
	next, end bytetable.Position
}

// freeze schedules the dirty compressed records to be saved by the checkpoint that is starting. The checkpoint's changes
// must already contain any earlier deletions of the same keys.
func (e *frozenRecordWriter) freeze(d *Store, p *recordTable) {
	*e = frozenRecordWriter{next: e.end, end: p.End()}
	if e.next < e.end {
		e.changes = new(d.frozenChanges)
		d.frozenChanges = Changes{}
	}
}

// save calls the write function for the compressed records that belong to the checkpoint in progress. The budget
// argument is the approximate number of records to save.
func (e *frozenRecordWriter) save(d *Store, p *recordTable, budget int, write func(at bytetable.Position, c *Changes)) (spent int) {
	c := e.changes
	if c == nil {
		return 0
	}
	frozen := d.currentEntryEpoch&^entrySavedBit ^ 3
	e.next = p.Seek(e.next, e.end)
	for done := false; !done; spent++ {
		if spent >= budget {
			return spent
		}
		if e.next < e.end {
			if entryEpoch(p.Flags(e.next))&frozen != 0 {
				write(e.next, c)
			}
			e.next = p.Next(e.next, e.end)
		}
		done = e.next == e.end

		// A write error does not fail the task. The unwritten changes are instead saved with the rest of the checkpoint, so
		// a persistent error fails only the checkpoint.
		if !e.writeFailed && (c.Size() >= d.frozenBatchBytes() || done && c.Len() > 0) {
			if e.writeFailed = d.spillConfig.Store.Write(c) != nil; !e.writeFailed {
				c.clear()
			}
		}
	}
	d.frozenChanges.fullBatches = append(append(d.frozenChanges.fullBatches, c.fullBatches...), c.changeBatch)
	e.changes = nil
	return spent
}

// frozenBatchBytes is the size of the batches that a frozenRecordWriter writes.
func (d *Store) frozenBatchBytes() int { return int(min(batchBytes/8*7, d.spillConfig.Bytes/4)) }
