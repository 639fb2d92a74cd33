package backend

import "fmt"

// A frozenRecordWriter writes the compressed entries of the checkpoint in progress to the spill store, after the
// deletions made since the previous checkpoint. It writes small batches, because decompressing all entries at once
// could take several times the task's memory budget.
type frozenRecordWriter struct {
	changes     *Changes // nil if no entries remain to be saved
	writeFailed bool     // the spill store rejected a write
}

// freeze schedules the dirty compressed records to be saved by the checkpoint that is starting. The checkpoint's changes
// must already contain any earlier deletions of the same keys.
func (e *frozenRecordWriter) freeze(d *Store, p *compressedPages) {
	if !p.isEmpty() {
		*e, d.frozenChanges, p.saveCursor = frozenRecordWriter{changes: new(d.frozenChanges)}, Changes{}, recordLocation{}
	}
}

// save calls the write function for the compressed records that belong to the checkpoint in progress. The budget
// argument is the approximate number of records to save.
func (e *frozenRecordWriter) save(d *Store, p *compressedPages, budget int, write func(r compressedRecord, c *Changes)) (spent int) {
	c := e.changes
	if c == nil {
		return 0
	}
	for done := false; !done; {
		if spent >= budget {
			return spent
		}
		batchSize := min(budget-spent, recordsPerSizeCheck)
		n := p.save(d.currentEntryEpoch&^entrySavedBit^3, batchSize, func(r compressedRecord) { write(r, c) })
		if spent, done = spent+n, n < batchSize; d.spillErr != nil {
			d.recordSaveError(fmt.Errorf("saving compressed entries: %w", d.spillErr))
			return spent
		}
		// A write error does not fail the task. The unwritten changes are instead saved with the rest of the checkpoint, so
		// a persistent error fails only the checkpoint.
		if !e.writeFailed && (c.Size() >= d.frozenBatchBytes() || done && c.Len() > 0) {
			if e.writeFailed = d.spillConfig.Store.Write(c) != nil; !e.writeFailed {
				c.clear()
			}
		}
	}
	d.frozenChanges.fullBatches = append(append(d.frozenChanges.fullBatches, c.fullBatches...), c.changeBatch)
	d.frozenChanges.requireFormat(c.format)
	e.changes = nil
	return spent
}

// recordsPerSizeCheck is the number of records saved between checks of the batch size.
const recordsPerSizeCheck = 256

// frozenBatchBytes is the size of the batches that a frozenRecordWriter writes.
func (d *Store) frozenBatchBytes() int { return int(min(batchBytes/8*7, d.spillConfig.Bytes/4)) }
